//! [`Advice`]: suggests a better size for a sale that had no contention, or that overloaded the shop.

use buyers::{Plan, RoundReport};
use ticketing_types::plural;

use crate::cli::{Carts, CommandLine};
use crate::measurements::threshold::Threshold;

/// The number of users in a suggested load. It is also the number of events, because each last seat is
/// another chance to hit a narrow race window.
const SUGGESTED_USERS: u64 = 20;
/// A suggested sale has seats for half its buyers, so each event gets at least two seats.
const BUYERS_PER_EVENT_MIN: u64 = 4;
/// The limit of `--capacity`.
const CAPACITY_MAX: u64 = 1_000_000;

/// A sale's load settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) users_max: u64,
    /// Buyers per second, in an open-loop sale.
    pub(crate) rate: Option<u32>,
    /// Percentage of buyers who send their purchase twice.
    pub(crate) double_clicks: u32,
    /// Whether `--throttle-requests` limits the request rate.
    pub(crate) is_throttled: bool,
    pub(crate) carts: Carts,
}

/// Flags for a better-sized sale, and the reason for suggesting them.
pub(crate) struct Advice {
    pub(crate) reason: String,
    /// The long name and the value of each suggested flag.
    flags: Vec<(&'static str, String)>,
    /// The load that the flags replace, unless they change only the events and seats.
    replaced_load: Option<Load>,
}

impl Advice {
    /// Returns the advice for a sale in which no buyers competed for a last seat.
    pub(crate) fn for_contention(load: Load, report: &RoundReport) -> Self {
        let buyers = &report.account;
        let served = buyers.served();
        let had_enough_seats = buyers.sold_out == 0 && report.oversold == 0;
        if !had_enough_seats {
            return Self::more_rivals(load);
        }
        let Some(advice) = Self::fewer_seats(load, served) else {
            return Self::more_rivals(load);
        };

        let served_buyers = match buyers.not_served() {
            0 => format!("all {served} buyers"),
            _ => format!("the {served} buyers who were served"),
        };
        Self {
            reason: format!("{} were enough for {served_buyers}", plural(report.capacity, "seat")),
            ..advice
        }
    }

    /// Suggests enough seats for half the buyers, or `None` if the load is too light for contention. The
    /// caller fills in `reason`.
    pub(crate) fn fewer_seats(load: Load, buyers: u64) -> Option<Self> {
        if buyers < BUYERS_PER_EVENT_MIN || load.users_max <= 1 || load.is_throttled {
            return None;
        }

        let events = (buyers / BUYERS_PER_EVENT_MIN).min(SUGGESTED_USERS);
        let capacity = (buyers / 2 / events * u64::from(load.carts.min)).min(CAPACITY_MAX);
        Some(Self {
            reason: String::new(),
            flags: vec![("events", events.to_string()), ("capacity", capacity.to_string())],
            replaced_load: None,
        })
    }

    /// Suggests many small events, with enough buyers to compete for each last seat.
    pub(crate) fn more_rivals(load: Load) -> Self {
        Self::with_users(load.rate.map_or(0, u64::from).max(SUGGESTED_USERS), "5s", load)
    }

    /// Suggests a load of about half the measured ticket rate, or `None` if that would not mean fewer users.
    pub(crate) fn fewer_users(load: Load, report: &RoundReport) -> Option<Self> {
        // Each user buys about once a second.
        let tickets_per_s = report.account.with_ticket as f64 / (report.wall_ms / 1000.0);
        let users = ((tickets_per_s / 2.0) as u64).clamp(2, SUGGESTED_USERS);
        (users < load.rate.map_or(load.users_max, u64::from)).then(|| Self::with_users(users, "10s", load))
    }

    /// Suggests replacing `load` with this many users, or buyers per second. Each event has room for two.
    fn with_users(users: u64, run_time: &str, load: Load) -> Self {
        let reason = "no two of the served buyers wanted a last seat at the same moment".to_owned();
        let flags = [
            (if load.rate.is_some() { "rate" } else { "users" }, users.to_string()),
            ("run-time", run_time.to_owned()),
            ("events", users.min(SUGGESTED_USERS).to_string()),
            ("capacity", (2 * load.carts.min).to_string()),
        ];
        Self { reason, flags: flags.into(), replaced_load: Some(load) }
    }

    /// Applies the advice to `line`, the command line that produced `plan`.
    pub(crate) fn apply(&self, plan: &Plan, thresholds: &[Threshold], mut line: CommandLine) -> CommandLine {
        if let Some(load) = self.replaced_load {
            // `--script` is dropped, so settings that may have come from it become explicit flags.
            line = line.for_same_shop_with(&["timeout", "strict"]).with_each("threshold", thresholds);
            line = line.with("strategy", plan.strategy);
            if let Some(strategy) = plan.charge_strategy {
                line = line.with("charge-strategy", strategy);
            }
            if load.carts != Carts::ONE_SEAT {
                line = line.with("quantity", format!("{}-{}", load.carts.min, load.carts.max));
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

    /// Formats the reason and the suggested flags as one message.
    pub(crate) fn text(&self) -> String {
        format!("{} {}", self.introduction(), self.flags())
    }

    /// Returns the reason, and the words that lead to the flags.
    pub(crate) fn introduction(&self) -> String {
        let change = match self.replaced_load {
            None => "offer fewer seats",
            Some(Load { is_throttled: false, .. }) => "use this load instead",
            Some(_) => "leave out --throttle-requests, and use this load instead",
        };
        format!("{}. To test the protection, {change}:", self.reason)
    }

    /// Formats the suggested flags, such as `--events 20 --capacity 2`.
    pub(crate) fn flags(&self) -> String {
        let flags: Vec<_> = self.flags.iter().map(|(flag, value)| format!("--{flag} {value}")).collect();
        flags.join(" ")
    }
}
