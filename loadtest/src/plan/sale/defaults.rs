//! [`Defaults`]: the size of a sale, where neither a flag, a variable nor the script sets it.

use crate::cli::SaleArgs;

/// The defaults that `--quick` changes.
pub(super) struct Defaults {
    pub(super) users: usize,
    pub(super) run_time: &'static str,
    pub(super) capacity: u32,
    pub(super) double_clicks: u32,
}

impl Defaults {
    pub(super) fn of(args: &SaleArgs) -> Self {
        if args.quick {
            // About 230 buyers want the 80 seats of 20 events, so even a slow shop sells out.
            Self { users: 20, run_time: "10s", capacity: 4, double_clicks: 20 }
        } else {
            // About 1,600 buyers want the 800 seats of 20 events.
            Self { users: 50, run_time: "30s", capacity: args.capacity, double_clicks: 0 }
        }
    }
}
