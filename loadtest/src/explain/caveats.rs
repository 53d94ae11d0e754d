//! [`Caveats`]: the unserved buyers, injected faults and untested cases that qualify a run's verdict.
//!
//! A verdict alone does not reveal that half the buyers went unserved, or that a fault was active. So `sale`
//! and `compare` both fill in this record. It provides their explanations' sentences on these topics, and
//! decides which follow-up command can help.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use buyers::{Account, PurchaseResponse, RoundReport};
use kit_text::shell_word;
use service_kit::response_body::TooLarge;
use ticketing_types::{ProblemKind, plural};

use super::suggested_command::SuggestedCommand;
use crate::measurements::conditions::Conditions;
use crate::measurements::surroundings::Surroundings;

/// The name in [`Caveats::untested`] for a sale's test against overselling.
pub(crate) const LAST_SEAT: &str = "the last seat";
/// The name in [`Caveats::untested`] for a sale's test against charging a card twice.
pub(crate) const DOUBLE_CHARGES: &str = "double charges";

/// What a reader must know about a run, besides its verdict.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caveats {
    /// Buyer outcomes over the whole run.
    pub(crate) buyers: Account,
    /// A lower bound on the unserved buyers whose purchase completed without their knowledge.
    pub(crate) completed_later: i64,
    /// Faults and outages that the run did not cause.
    pub(crate) surroundings: Surroundings,
    /// The experiments in which served buyers had to retry.
    pub(crate) retries: Vec<Retries>,
    /// Unintended extra charges from retries with a fresh payment key, per scenario.
    pub(crate) charged_by_retries: Vec<(String, i64)>,
    /// What the run did not test, such as [`LAST_SEAT`].
    pub(crate) untested: Vec<String>,
    /// Says that the load generator sent its buyers too late.
    pub(crate) lateness: Option<String>,
    pub(crate) is_debug_build: bool,
    /// Whether the run itself delays each sale with `--widen-ms`.
    pub(crate) has_injected_delay: bool,
}

/// The served buyers of one experiment who had to retry.
#[derive(Debug, Clone)]
pub(crate) struct Retries {
    /// Their number, by the response to their first failed request.
    pub(crate) by_label: BTreeMap<String, u64>,
    pub(crate) scenario: String,
    /// What the experiment injected, such as "a partition" or "no fault".
    pub(crate) injected: &'static str,
}

impl Retries {
    fn place(&self) -> String {
        format!("\"{}\" (we injected {})", self.scenario, self.injected)
    }
}

/// The apparent reason why a run did not go as planned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disruption {
    /// A fault was active that this run did not inject.
    Fault,
    /// Part of the shop did not respond, so a different load would not help.
    Outage,
    /// The shop was healthy, but could not serve this many buyers.
    Overload,
}

/// Why a request failed, based only on its response.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Busy,
    Unfinished,
    NoQuorum,
    Timeout,
    NoResponse,
    TooLarge,
    /// The status and the slug of any other error.
    Other(String),
}

impl Caveats {
    pub(crate) fn new(conditions: &Conditions) -> Self {
        Self {
            surroundings: conditions.surroundings.clone(),
            lateness: conditions.lateness.describe(),
            is_debug_build: conditions.profiles.is_debug_shop(),
            ..Self::default()
        }
    }

    pub(crate) fn add_buyers_of(&mut self, round: &RoundReport) {
        self.buyers.add(&round.account);
        self.completed_later += round.completed_later();
    }

    /// Diagnoses the run. Returns `None` if the shop was healthy and served every buyer.
    pub(crate) fn disruption(&self) -> Option<Disruption> {
        if self.surroundings.unscoped_faults().next().is_some() {
            return Some(Disruption::Fault);
        }
        if !self.surroundings.is_undisturbed() {
            return Some(Disruption::Outage);
        }

        let causes = count_by_cause(&self.buyers.unserved);
        let most_frequent = causes.first()?;
        let is_slow = |(cause, _): &(Cause, u64)| matches!(cause, Cause::Busy | Cause::Unfinished);
        // An outage also fills the queues. So on a shared shop, which others can disturb, any other kind of
        // error rules out a diagnosis of overload.
        let is_overload =
            is_slow(most_frequent) && (self.surroundings.is_own_shop || causes.iter().all(is_slow));
        Some(if is_overload { Disruption::Overload } else { Disruption::Outage })
    }

    /// Returns the warnings to read before trusting the counts. An undisturbed run has none.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.surroundings.describe();
        warnings.extend(self.lateness.iter().map(|why| {
            format!("The times are unreliable, because {why}. Lower --rate, or close other programs.")
        }));
        if self.buyers.not_served() > 0 {
            warnings.push(self.describe_unserved());
        }
        if self.buyers.served_after_retry() > 0 {
            warnings.push(self.describe_retries());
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

    /// Summarizes buyer outcomes: `Of 66 buyers, 3 got a ticket, 5 got "sold out" and 58 were not served`.
    pub(crate) fn describe_buyers(&self) -> String {
        let Account { with_ticket, sold_out, refused, .. } = &self.buyers;
        let mut parts = vec![format!("{with_ticket} got a ticket")];
        if *sold_out > 0 {
            parts.push(format!("{sold_out} got \"sold out\""));
        }
        for (label, count) in refused {
            parts.push(format!("{count} got \"{}\"", label.escape_debug()));
        }
        match self.buyers.not_served() {
            0 => {}
            1 => parts.push("1 was not served".to_owned()),
            count => parts.push(format!("{count} were not served")),
        }
        format!("Of {}, {}", plural(self.buyers.buyers(), "buyer"), list(&parts))
    }

    /// Says how many buyers were not served and why, with advice if there is any.
    fn describe_unserved(&self) -> String {
        let causes = describe_causes(&self.buyers.unserved);
        let mut text = format!("{}, because {causes}.", self.describe_buyers());
        if self.completed_later > 0 {
            text +=
                &format!(" The shop completed at least {} of their purchases later.", self.completed_later);
        }
        match self.disruption() {
            Some(Disruption::Overload) => text += &format!(" {}", self.overload_advice()),
            Some(Disruption::Outage)
                if self.surroundings.is_undisturbed() && !self.surroundings.is_own_shop =>
            {
                text += " The shop's log may say why.";
            }
            _ => {}
        }
        text
    }

    fn describe_retries(&self) -> String {
        let retried = self.buyers.served_after_retry();
        let served = plural(self.buyers.served(), "served buyer");
        let causes = describe_causes(&self.buyers.retried);
        let place = match &self.retries[..] {
            [only] => format!(", in {}", only.place()),
            _ => String::new(),
        };
        format!("Of {served}, {retried} had to retry, because {causes}{place}.")
    }

    /// Returns a sentence for each experiment with retries, unless the warning names the only one.
    pub(crate) fn retries_by_experiment(&self) -> Vec<String> {
        if self.retries.len() == 1 {
            return Vec::new();
        }
        let describe = |retries: &Retries| {
            let buyers: u64 = retries.by_label.values().sum();
            format!(
                "In {}, {buyers} retried, because {}.",
                retries.place(),
                describe_causes(&retries.by_label)
            )
        };
        self.retries.iter().map(describe).collect()
    }

    /// Says that the machine was too slow, and what to change.
    pub(crate) fn overload_advice(&self) -> String {
        let advice = if self.has_injected_delay {
            "The machine was too slow, or the delay too long: close other programs, or lower --widen-ms."
        } else if self.is_debug_build {
            "The machine was too slow for this load: close other programs, or build with --release."
        } else {
            "The machine was too slow for this load: close other programs, or give the shop more cores."
        };
        advice.to_owned()
    }

    /// Chooses the follow-up command. After a disruption, only a command that removes its cause is useful.
    pub(crate) fn choose_suggestion(
        &self,
        with_less_load: Option<SuggestedCommand>,
        usual: Option<SuggestedCommand>,
    ) -> Option<SuggestedCommand> {
        match self.disruption() {
            None => usual,
            Some(Disruption::Overload) => with_less_load,
            Some(Disruption::Fault) => self.surroundings.suggest_removing_faults(),
            Some(Disruption::Outage) => None,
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

/// Sums the buyer counts by cause, most frequent first.
fn count_by_cause(by_label: &BTreeMap<String, u64>) -> Vec<(Cause, u64)> {
    let mut counts = BTreeMap::new();
    for (label, count) in by_label {
        *counts.entry(Cause::from_label(label)).or_default() += count;
    }
    let mut causes: Vec<(Cause, u64)> = counts.into_iter().collect();
    causes.sort_by_key(|(_, count)| Reverse(*count));
    causes
}

/// Lists the causes as a clause that follows "because", with their counts if there are several.
fn describe_causes(by_label: &BTreeMap<String, u64>) -> String {
    let causes = match &count_by_cause(by_label)[..] {
        [(only, _)] => vec![only.describe()],
        several => several.iter().map(|(cause, count)| format!("{} ({count})", cause.describe())).collect(),
    };
    causes.join(", or ")
}

impl Cause {
    /// Classifies a response label such as `503 overloaded`.
    fn from_label(label: &str) -> Self {
        use ProblemKind::{
            Busy, Contended, LockUnavailable, LockWaitTimeout, Overloaded, PurchaseInProgress,
        };
        let kind = label.split(' ').nth(1).and_then(ProblemKind::from_slug);
        match (label, kind) {
            (_, Some(Overloaded | Busy | Contended | LockWaitTimeout)) => Self::Busy,
            ("202", _) | (_, Some(PurchaseInProgress)) => Self::Unfinished,
            (_, Some(LockUnavailable)) => Self::NoQuorum,
            ("timeout", _) => Self::Timeout,
            ("connection-refused" | "connection-lost", _) => Self::NoResponse,
            (PurchaseResponse::TOO_LARGE, _) => Self::TooLarge,
            _ => Self::Other(label.to_owned()),
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Busy => "the shop was too busy".to_owned(),
            Self::Unfinished => "their purchase was still in progress".to_owned(),
            Self::NoQuorum => "the shop did not reach a lock quorum in time".to_owned(),
            Self::Timeout => "their request timed out".to_owned(),
            Self::NoResponse => "the shop did not respond".to_owned(),
            Self::TooLarge => TooLarge(PurchaseResponse::LEN_MAX).to_string(),
            Self::Other(label) => format!("the shop returned \"{}\"", label.escape_debug()),
        }
    }
}

impl Surroundings {
    /// Returns up to two sentences: one on the active faults, and one on the unreachable instances.
    pub(crate) fn describe(&self) -> Vec<String> {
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

    /// Returns a curl command that removes the shop-wide faults, unless it would need credentials.
    fn suggest_removing_faults(&self) -> Option<SuggestedCommand> {
        let shop = self.url_if_unauthenticated.as_ref()?;
        let mut urls: Vec<_> = self
            .unscoped_faults()
            .map(|fault| shell_word(&format!("{shop}/v1/faults/{}", fault.point)))
            .collect();
        urls.dedup();
        let faults = if urls.len() == 1 { "fault" } else { "faults" };
        Some(SuggestedCommand {
            purpose: format!("To switch the {faults} off, before you repeat the run"),
            command: format!("curl -X DELETE {}", urls.join(" ")),
        })
    }
}

#[cfg(test)]
pub(crate) mod test_support;
