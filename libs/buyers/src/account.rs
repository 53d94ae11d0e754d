//! [`Account`]: what has become of each buyer of a burst.
//!
//! A buyer can send several requests, by a retry or a double click. So the counts of the answers do not add
//! up to the buyers. Here each buyer counts exactly once, with the answer that says the most.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ticketing_types::ProblemKind;
use utoipa::ToSchema;

use crate::{Answer, Burst};

/// The buyers by their outcome. Each one counts once, however many requests it has sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BuyerAccount)]
pub struct Account {
    /// Buyers who got a ticket.
    pub with_ticket: u64,
    /// Buyers who got the answer "sold out".
    pub sold_out: u64,
    /// Buyers who got another final refusal, by its status and slug.
    pub refused: BTreeMap<String, u64>,
    /// Buyers who got neither a ticket nor a refusal, by the status and slug of their last answer.
    pub unserved: BTreeMap<String, u64>,
}

/// How much an answer says about its buyer, the least first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// It only points to the buyer's other request.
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
            // Of equal answers, this takes the last one.
            let answer = requests.iter().map(|it| it.answer).max_by_key(|it| Outcome::of(it));
            account.count(answer.expect("a buyer has a request"));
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
        for (sums, counts) in [(&mut self.refused, &other.refused), (&mut self.unserved, &other.unserved)] {
            for (label, count) in counts {
                *sums.entry(label.clone()).or_default() += count;
            }
        }
    }

    /// Returns the number of all buyers.
    pub fn buyers(&self) -> u64 {
        self.served() + self.not_served()
    }

    /// Returns the number of the buyers who got a ticket or a refusal.
    pub fn served(&self) -> u64 {
        self.with_ticket + self.sold_out + self.refused.values().sum::<u64>()
    }

    /// Returns the number of the other buyers.
    pub fn not_served(&self) -> u64 {
        self.unserved.values().sum()
    }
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

    /// The answers of a buyer in their order, and the one that counts.
    const BUYERS: [(&[&str], &str); 9] = [
        (&["201"], "201"),
        (&["201", "201"], "201"),
        (&["503 overloaded", "201", "409 sold-out"], "201"),
        (&["409 sold-out", "409 sold-out"], "409 sold-out"),
        (&["409 sold-out", "503 busy"], "409 sold-out"),
        (&["202", "409 hold-expired"], "409 hold-expired"),
        (&["503 overloaded", "503 lock-unavailable"], "503 lock-unavailable"),
        (&["202", "409 purchase-in-progress"], "202"),
        (&["409 purchase-in-progress"], "409 purchase-in-progress"),
    ];

    #[test]
    fn each_buyer_counts_once_whether_or_not_the_details_of_sold_out_are_kept() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        for seed in 0..200 {
            let mut random = StdRng::seed_from_u64(seed);
            let buyers = random.random_range(0..40);
            let mut expected = BTreeMap::new();
            let mut records = Vec::new();
            for buyer in 0..buyers {
                let (answers, counted) = BUYERS.choose(&mut random).unwrap();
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
