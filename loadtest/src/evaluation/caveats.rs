//! [`Facts`]: what has happened in a run apart from its damage, and the sentences about it. Pure.
//!
//! A verdict does not say that half of the buyers were turned away, or that a fault was on. So `sale`,
//! `compare` and its experiment `traffic` each fill this one record. Their stories take every sentence about
//! buyers, faults and gaps from it, and ask it whether a further run can be suggested.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use buyers::{Account, RoundReport};
use ticketing_types::{ProblemKind, plural};

use super::suggested_command::Next;
use crate::cli::quoted;
use crate::measurements::surroundings::Surroundings;

/// The two things that a sale can test.
pub(crate) const LAST_SEAT: &str = "the last seat";
pub(crate) const DOUBLE_CHARGES: &str = "double charges";

#[derive(Debug, Clone, Default)]
pub(crate) struct Facts {
    /// The buyers of all sides and rounds.
    pub(crate) buyers: Account,
    /// Unserved buyers who have a ticket that they do not know of. There can be more.
    pub(crate) completed_later: i64,
    pub(crate) surroundings: Surroundings,
    /// The scenarios in which retries with a fresh key have made extra charges by accident, and how many.
    pub(crate) charged_by_retries: Vec<(String, i64)>,
    /// What the run has not tested, such as [`LAST_SEAT`].
    pub(crate) untested: Vec<String>,
    pub(crate) is_debug_build: bool,
    /// Whether the run itself slows each sale down, with `--widen-ms`.
    pub(crate) has_own_delay: bool,
}

/// What has kept a run from going as planned, as far as the facts show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// A fault was on that does not belong to the run.
    Fault,
    /// A part of the shop has not answered. Another load would not help.
    Outage,
    /// The shop has worked, but could not serve so many buyers.
    Overload,
}

/// Why a request failed. It says only what the response proves.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Busy,
    Unfinished,
    LockCluster,
    Timeout,
    NoAnswer,
    /// The status and the slug of any other error.
    Other(String),
}

impl Facts {
    pub(crate) fn add_buyers_of(&mut self, round: &RoundReport) {
        self.buyers.add(&round.account);
        self.completed_later += round.completed_later();
    }

    pub(crate) fn trouble(&self) -> Option<Trouble> {
        if self.surroundings.general_faults().next().is_some() {
            return Some(Trouble::Fault);
        }
        if !self.surroundings.is_calm() {
            return Some(Trouble::Outage);
        }
        let causes = causes(&self.buyers.unserved);
        let is_slow = |(cause, _): &(Cause, u64)| matches!(cause, Cause::Busy | Cause::Unfinished);
        let is_mostly_slow = is_slow(causes.first()?);
        // An outage also fills the queues. So for a shop that others can disturb, one other error is enough
        // to leave the machine unblamed.
        let is_overload = is_mostly_slow && (self.surroundings.is_own_shop || causes.iter().all(is_slow));
        Some(if is_overload { Trouble::Overload } else { Trouble::Outage })
    }

    /// Returns what a reader must know before she trusts the counts. A smooth run has nothing.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.surroundings.in_words();
        if self.buyers.not_served() > 0 {
            warnings.push(self.unserved_in_words());
        }
        if self.buyers.served_after_retry() > 0 {
            warnings.push(self.retries_in_words());
        }
        for (scenario, count) in &self.charged_by_retries {
            warnings.push(format!(
                "In \"{scenario}\", the payment gateway's responses were late or lost. In all columns \
                 together, billing's retries made {}, which no lock can prevent.",
                plural(count, "extra charge")
            ));
        }
        warnings
    }

    /// Accounts for each buyer: `Of 66 buyers, 3 got a ticket, 5 got "sold out" and 58 were not served`.
    pub(crate) fn buyers_in_words(&self) -> String {
        let Account { with_ticket, sold_out, refused, .. } = &self.buyers;
        let mut parts = vec![format!("{with_ticket} got a ticket")];
        if *sold_out > 0 {
            parts.push(format!("{sold_out} got \"sold out\""));
        }
        parts
            .extend(refused.iter().map(|(label, count)| format!("{count} got \"{}\"", label.escape_debug())));
        match self.buyers.not_served() {
            0 => {}
            1 => parts.push("1 was not served".to_owned()),
            count => parts.push(format!("{count} were not served")),
        }
        format!("Of {}, {}", plural(self.buyers.buyers(), "buyer"), list(&parts))
    }

    fn unserved_in_words(&self) -> String {
        let causes = causes_in_words(&self.buyers.unserved);
        let mut text = format!("{}, because {causes}.", self.buyers_in_words());
        if self.completed_later > 0 {
            text +=
                &format!(" The shop completed at least {} of their purchases later.", self.completed_later);
        }
        match self.trouble() {
            Some(Trouble::Overload) => text += &format!(" {}", self.too_slow()),
            Some(Trouble::Outage) if self.surroundings.is_calm() && !self.surroundings.is_own_shop => {
                text += " The shop's log may say why.";
            }
            _ => {}
        }
        text
    }

    fn retries_in_words(&self) -> String {
        let retried = self.buyers.served_after_retry();
        let served = plural(self.buyers.served(), "served buyer");
        format!("Of {served}, {retried} had to retry, because {}.", causes_in_words(&self.buyers.retried))
    }

    /// Says that the machine was too slow, and what to change.
    pub(crate) fn too_slow(&self) -> String {
        match self {
            Self { has_own_delay: true, .. } => {
                "The machine was too slow, or the delay too long: close other programs, or lower --widen-ms."
            }
            Self { is_debug_build: true, .. } => {
                "The machine was too slow for this load: close other programs, or build with --release."
            }
            _ => "The machine was too slow for this load: close other programs, or give the shop more cores.",
        }
        .to_owned()
    }

    /// Returns the next command. After trouble, only one that removes the trouble can keep its promise.
    pub(crate) fn next(&self, with_less_load: Option<Next>, usual: Option<Next>) -> Option<Next> {
        match self.trouble() {
            None => usual,
            Some(Trouble::Overload) => with_less_load,
            Some(Trouble::Fault) => self.surroundings.switch_off(),
            Some(Trouble::Outage) => None,
        }
    }
}

/// Returns "a, b and c".
pub(crate) fn list(parts: &[String]) -> String {
    match parts {
        [] => String::new(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Groups the numbers of buyers by cause, the most frequent first.
fn causes(by_label: &BTreeMap<String, u64>) -> Vec<(Cause, u64)> {
    let mut counts = BTreeMap::new();
    for (label, count) in by_label {
        *counts.entry(Cause::of(label)).or_default() += count;
    }
    let mut causes: Vec<(Cause, u64)> = counts.into_iter().collect();
    causes.sort_by_key(|(_, count)| Reverse(*count));
    causes
}

fn causes_in_words(by_label: &BTreeMap<String, u64>) -> String {
    let causes = match &causes(by_label)[..] {
        [(only, _)] => vec![only.in_words()],
        several => several.iter().map(|(cause, n)| format!("{} ({n})", cause.in_words())).collect(),
    };
    causes.join(", or ")
}

impl Cause {
    /// Reads a label such as `503 overloaded`.
    fn of(label: &str) -> Self {
        use ProblemKind::{
            Busy, Contended, LockUnavailable, LockWaitTimeout, Overloaded, PurchaseInProgress,
        };
        let kind = label.split(' ').nth(1).and_then(ProblemKind::from_slug);
        match (label, kind) {
            (_, Some(Overloaded | Busy | Contended | LockWaitTimeout)) => Self::Busy,
            ("202", _) | (_, Some(PurchaseInProgress)) => Self::Unfinished,
            (_, Some(LockUnavailable)) => Self::LockCluster,
            ("timeout", _) => Self::Timeout,
            ("connection-refused" | "connection-lost", _) => Self::NoAnswer,
            _ => Self::Other(label.to_owned()),
        }
    }

    fn in_words(&self) -> String {
        match self {
            Self::Busy => "the shop was too busy".to_owned(),
            Self::Unfinished => "their purchase was still in progress".to_owned(),
            Self::LockCluster => "the lock cluster did not reach a quorum in time".to_owned(),
            Self::Timeout => "their request timed out".to_owned(),
            Self::NoAnswer => "the shop did not respond".to_owned(),
            Self::Other(label) => format!("the shop returned \"{}\"", label.escape_debug()),
        }
    }
}

impl Surroundings {
    pub(crate) fn in_words(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        let faults: Vec<_> = self.faults.iter().map(ToString::to_string).collect();
        if !faults.is_empty() {
            let count = plural(faults.len(), "fault");
            sentences.push(format!("The shop had {count} switched on, not by this run: {}.", list(&faults)));
        }
        let parts: Vec<_> = self.unreachable.iter().map(|part| part.escape_debug().to_string()).collect();
        if !parts.is_empty() {
            sentences.push(format!(
                "{} of the shop did not respond: {}.",
                plural(parts.len(), "part"),
                list(&parts)
            ));
        }
        sentences
    }

    fn switch_off(&self) -> Option<Next> {
        let shop = self.open_url.as_ref()?;
        let mut urls: Vec<_> =
            self.general_faults().map(|it| quoted(&format!("{shop}/v1/faults/{}", it.point))).collect();
        urls.dedup();
        let faults = if urls.len() == 1 { "fault" } else { "faults" };
        Some(Next {
            purpose: format!("To switch the {faults} off, before you repeat the run"),
            command: format!("curl -X DELETE {}", urls.join(" ")),
        })
    }
}

#[cfg(test)]
pub(crate) mod test_support;
