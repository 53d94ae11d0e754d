//! [`Advice`]: another size for a sale whose buyers have not competed, or were too many. Pure.

use buyers::{Plan, RoundReport};
use ticketing_types::plural;

use crate::cli::CommandLine;
use crate::evaluation::threshold::Threshold;

/// The users of a suggested load. It has as many events, because each last seat is one more chance for a
/// short race.
const USERS: u64 = 20;

/// The load that a sale has sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) users_max: u64,
    /// In percent of the buyers.
    pub(super) double_clicks: u32,
    pub(super) is_throttled: bool,
}

/// Why a sale has tested nothing, and which flags would change that.
pub(super) struct Advice {
    pub(super) why: String,
    flags: Vec<(&'static str, String)>,
    /// The load that these flags replace, unless they change only the seats.
    replaces: Option<Load>,
}

impl Advice {
    /// Returns the advice for a sale in which no buyers have competed for a last seat.
    pub(super) fn for_contest(load: Load, report: &RoundReport) -> Self {
        let buyers = &report.account;
        let served = buyers.served();
        let had_enough = buyers.sold_out == 0 && report.oversold == 0;
        let Some(advice) = Self::fewer_seats(load, served).filter(|_| had_enough) else {
            return Self::more_rivals(load);
        };
        let whom = match buyers.not_served() {
            0 => format!("all {served} buyers"),
            _ => format!("the {served} buyers who were served"),
        };
        Self { why: format!("{} were enough for {whom}", plural(report.capacity, "seat")), ..advice }
    }

    /// Returns seats for half of the buyers, or `None` if this load is too light for buyers to compete. The
    /// caller adds the reason.
    pub(super) fn fewer_seats(load: Load, buyers: u64) -> Option<Self> {
        if buyers < 4 || load.users_max <= 1 || load.is_throttled {
            return None;
        }
        let events = (buyers / 4).min(USERS);
        let capacity = (buyers / 2 / events).min(1_000_000);
        Some(Self {
            why: String::new(),
            flags: vec![("events", events.to_string()), ("capacity", capacity.to_string())],
            replaces: None,
        })
    }

    /// Returns a load with many last seats, and enough buyers for each.
    pub(super) fn more_rivals(load: Load) -> Self {
        Self::with_users(USERS, "5s", load)
    }

    /// Returns a load that needs half of the speed with which the shop has sold, if that is less than before.
    pub(super) fn fewer_users(load: Load, report: &RoundReport) -> Option<Self> {
        // Each user buys about once a second.
        let tickets_per_s = report.account.with_ticket as f64 / (report.wall_ms / 1000.0);
        let users = ((tickets_per_s / 2.0) as u64).clamp(2, USERS);
        (users < load.users_max).then(|| Self::with_users(users, "10s", load))
    }

    fn with_users(users: u64, run_time: &str, load: Load) -> Self {
        let users = users.to_string();
        let flags =
            [("users", users.as_str()), ("run-time", run_time), ("events", &users), ("capacity", "2")];
        Self {
            why: "no two of the served buyers wanted a last seat at the same moment".to_owned(),
            flags: flags.map(|(flag, value)| (flag, value.to_owned())).into(),
            replaces: Some(load),
        }
    }

    /// Returns the command of a sale that follows this advice. `line` is that of the sale with this plan.
    pub(super) fn apply(&self, plan: &Plan, thresholds: &[Threshold], mut line: CommandLine) -> CommandLine {
        if let Some(load) = self.replaces {
            // These may have come from the script, which is left out.
            line = line.for_same_shop_with(&["timeout", "strict"]).with_each("threshold", thresholds);
            line = line.with("strategy", plan.strategy);
            if let Some(strategy) = plan.charge_strategy {
                line = line.with("charge-strategy", strategy);
            }
            if load.double_clicks > 0 {
                line = line.with("double-clicks", load.double_clicks);
            }
        }
        for (flag, value) in &self.flags {
            line = line.with(flag, value);
        }
        line
    }

    /// Returns the reason and the flags in one text, for the check of the audit.
    pub(super) fn text(&self) -> String {
        let change = match self.replaces {
            None => "offer fewer seats",
            Some(Load { is_throttled: false, .. }) => "use this load instead",
            Some(Load { is_throttled: true, .. }) => {
                "leave out --throttle-requests, and use this load instead"
            }
        };
        let flags: Vec<_> = self.flags.iter().map(|(flag, value)| format!("--{flag} {value}")).collect();
        format!("{}. To test the protection, {change}: {}", self.why, flags.join(" "))
    }
}
