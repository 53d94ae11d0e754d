//! [`Account`]: counts a burst's buyers by outcome.
//!
//! Retries and double clicks give a buyer several requests, so response counts do not add up to the number of
//! buyers. Here each buyer counts exactly once, by its most conclusive response.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ticketing_types::ProblemKind;
use utoipa::ToSchema;

use crate::{Answer, Burst, Request};

/// The buyers by their outcome. Each one counts once, however many requests it has sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BuyerAccount)]
pub struct Account {
    /// Buyers who got a ticket.
    pub with_ticket: u64,
    /// Buyers who were rejected as sold out.
    pub sold_out: u64,
    /// Buyers who got another final rejection, by status and slug.
    pub refused: BTreeMap<String, u64>,
    /// Buyers who got neither a ticket nor a rejection, by the status and slug of their last response.
    pub unserved: BTreeMap<String, u64>,
    /// Served buyers who had to retry, by the status and slug of their first failed request.
    #[serde(default)]
    pub retried: BTreeMap<String, u64>,
}

/// What a response means for its buyer, ordered from least to most conclusive.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// Another request with the same idempotency key is still running.
    InProgress,
    NotServed,
    Refused,
    SoldOut,
    Ticket,
}

impl Account {
    /// Counts the buyers of a burst.
    pub fn of(burst: &Burst) -> Self {
        let mut account = Self::default();
        burst.for_each_buyer(|requests| {
            // On a tie, `max_by_key` picks the latest request.
            let answer = requests.iter().map(|it| it.answer).max_by_key(|it| Outcome::of(it));
            let answer = answer.expect("a buyer has a request");
            account.count(answer);
            if answer.is_final()
                && let Some(failed) = first_retried(requests)
            {
                *account.retried.entry(failed.label()).or_default() += 1;
            }
        });
        account
    }

    fn count(&mut self, answer: &Answer) {
        let count = match Outcome::of(answer) {
            Outcome::Ticket => &mut self.with_ticket,
            Outcome::SoldOut => &mut self.sold_out,
            Outcome::Refused => self.refused.entry(answer.label()).or_default(),
            Outcome::NotServed | Outcome::InProgress => self.unserved.entry(answer.label()).or_default(),
        };
        *count += 1;
    }

    /// Adds the buyers of another burst.
    pub fn add(&mut self, other: &Self) {
        self.with_ticket += other.with_ticket;
        self.sold_out += other.sold_out;
        for (sums, counts) in [
            (&mut self.refused, &other.refused),
            (&mut self.unserved, &other.unserved),
            (&mut self.retried, &other.retried),
        ] {
            for (label, count) in counts {
                *sums.entry(label.clone()).or_default() += count;
            }
        }
    }

    /// Returns the total number of buyers.
    pub fn buyers(&self) -> u64 {
        self.served() + self.not_served()
    }

    /// Returns how many buyers got a ticket or a final rejection.
    pub fn served(&self) -> u64 {
        self.with_ticket + self.sold_out + self.refused.values().sum::<u64>()
    }

    /// Returns how many buyers got neither a ticket nor a final rejection.
    pub fn not_served(&self) -> u64 {
        self.unserved.values().sum()
    }

    /// Returns how many served buyers had to retry.
    pub fn served_after_retry(&self) -> u64 {
        self.retried.values().sum()
    }
}

/// Returns the first failure after which a buyer sent another request. "In progress" is not a failure: it
/// is the correct response to a double click.
fn first_retried<'a>(requests: &[Request<'a>]) -> Option<&'a Answer> {
    let last_sent_ms = requests.last()?.sent_ms;
    let mut failed = requests.iter().filter(|request| Outcome::of(request.answer) == Outcome::NotServed);
    failed.find(|request| request.answered_ms() <= last_sent_ms).map(|request| request.answer)
}

impl Outcome {
    fn of(answer: &Answer) -> Self {
        match answer.problem_kind() {
            _ if answer.is_completed() => Self::Ticket,
            Some(ProblemKind::SoldOut) => Self::SoldOut,
            Some(ProblemKind::PurchaseInProgress) => Self::InProgress,
            _ if answer.is_final() => Self::Refused,
            _ => Self::NotServed,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::rngs::StdRng;
    use rand::seq::{IndexedRandom as _, SliceRandom as _};
    use rand::{RngExt as _, SeedableRng as _};
    use ticketing_types::Strategy;

    use super::*;
    use crate::{Plan, Record, RunId};

    /// Each case has a buyer's responses in order, the one that counts, and why a served buyer had to retry.
    const BUYERS: [(&[&str], &str, Option<&str>); 11] = [
        (&["201"], "201", None),
        (&["201", "201"], "201", None),
        (&["409 purchase-in-progress", "201"], "201", None),
        (&["503 overloaded", "201", "409 sold-out"], "201", Some("503 overloaded")),
        (&["503 busy", "503 overloaded", "409 sold-out"], "409 sold-out", Some("503 busy")),
        (&["409 sold-out", "409 sold-out"], "409 sold-out", None),
        (&["409 sold-out", "503 busy"], "409 sold-out", None),
        (&["202", "409 hold-expired"], "409 hold-expired", Some("202")),
        (&["503 overloaded", "503 lock-unavailable"], "503 lock-unavailable", None),
        (&["202", "409 purchase-in-progress"], "202", None),
        (&["409 purchase-in-progress"], "409 purchase-in-progress", None),
    ];

    #[test]
    fn the_second_click_of_a_double_click_is_not_a_retry() {
        let order = Plan::new(RunId::named("a"), Strategy::Raft).burst_order(0);
        let click = |sent_ms, status| {
            let answer = Answer { status: Some(status), ..Answer::default() };
            Record::new(&order, 0, Duration::from_millis(sent_ms), Duration::from_millis(5), answer)
        };
        let account = Account::of(&Burst::of(vec![click(0, 503), click(1, 201)]));
        assert_eq!(account, Account { with_ticket: 1, ..Account::default() });
    }

    #[test]
    fn each_buyer_counts_once_with_full_or_compact_records() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        for seed in 0..200 {
            let mut random = StdRng::seed_from_u64(seed);
            let buyers = random.random_range(0..40);
            let mut expected = BTreeMap::new();
            let mut retried = BTreeMap::new();
            let mut records = Vec::new();
            for buyer in 0..buyers {
                let (answers, counted, failed) = BUYERS.choose(&mut random).unwrap();
                if let Some(label) = failed {
                    *retried.entry(label.to_string()).or_insert(0) += 1;
                }
                *expected.entry(counted.to_string()).or_insert(0) += 1;
                for (attempt, label) in (0..).zip(*answers) {
                    let slug = label.get(4..).map(str::to_owned);
                    let answer = Answer { status: label[..3].parse().ok(), slug, ..Answer::default() };
                    let [sent, latency] = [attempt.into(), 1].map(Duration::from_millis);
                    records.push(Record::new(&plan.burst_order(buyer), attempt, sent, latency, answer));
                }
            }
            records.shuffle(&mut random);
            let expected = Account {
                with_ticket: expected.remove("201").unwrap_or(0),
                sold_out: expected.remove("409 sold-out").unwrap_or(0),
                refused: expected.remove_entry("409 hold-expired").into_iter().collect(),
                unserved: expected,
                retried,
            };
            let whole = Burst::of(records.clone());
            let mut brief = Burst::default();
            for record in records {
                brief.add_briefly(record);
            }
            assert_eq!(Account::of(&whole), expected, "seed {seed}");
            assert_eq!(Account::of(&brief), expected, "seed {seed}");
            assert_eq!(expected.buyers(), u64::from(buyers));
            assert_eq!(brief.served_after_ms(), whole.served_after_ms());
            assert_eq!(brief.wall, whole.wall);
            assert!(!brief.records.iter().any(|record| record.answer.is_sold_out()));
        }
    }
}
