//! [`Venue`]: the shop of a load test, and the conditions observed on it.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use buyers::{Shop, Verdict};
use kit_output::errln;

use crate::cli::ShopArgs;
use crate::measurements::build_profiles::Profiles;
use crate::measurements::conditions::Conditions;
use crate::report::wrap;
use crate::target::Target;

#[derive(Default)]
pub(super) struct Venue {
    target: Option<Target>,
    pub(super) conditions: Conditions,
    /// The buyers of a sale's current round, for the Ctrl-C handler.
    pub(super) buyers_started: Arc<AtomicU32>,
}

impl Venue {
    /// Starts the shop or connects to it, and warns about its faults while the user can still cancel the run.
    pub(super) async fn open(&mut self, args: &ShopArgs) -> anyhow::Result<Shop> {
        let target = self.target.insert(Target::open(args).await?);
        let conditions = &mut self.conditions;
        conditions.shop.clone_from(&target.name);
        conditions.short_name.clone_from(&target.short_name);
        conditions.profiles = Profiles::with_shop(target.profile().await);

        let earlier_faults = conditions.surroundings.faults.clone();
        conditions.surroundings.probe(target).await;
        for fault in conditions.surroundings.unscoped_faults().filter(|it| !earlier_faults.contains(it)) {
            errln!("{}", wrap(&format!("loadtest: a fault is on: {fault}"), 2).trim_end());
        }
        Ok(target.shop.clone())
    }

    /// Looks for faults and unreachable instances again, after the buyers.
    pub(super) async fn probe(&mut self) {
        if let Some(target) = &self.target {
            self.conditions.surroundings.probe(target).await;
        }
    }

    /// Stops a temporary shop. The `verdict` decides whether its databases are kept.
    pub(super) async fn close(&mut self, verdict: Verdict) {
        if let Some(target) = self.target.take() {
            target.close(verdict).await;
        }
    }
}
