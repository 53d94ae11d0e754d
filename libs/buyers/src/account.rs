//! [`Account`]: counts the buyers of a [`Burst`] by outcome, for a round's report.
//!
//! Retries and double clicks give a buyer several requests, so response counts do not add up to the number of
//! buyers. Here each buyer counts exactly once, by its most conclusive response ([`PurchaseResponse`]).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ticketing_types::ProblemKind;
use utoipa::ToSchema;

use crate::{Burst, PurchaseResponse, Request};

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
    /// No final response, for example 202, 503 or a timeout.
    NotServed,
    /// A final rejection other than "sold out", such as a declined card.
    Rejected,
    SoldOut,
    Ticket,
}

impl Account {
    /// Counts the buyers of a burst.
    pub fn of(burst: &Burst) -> Self {
        let mut account = Self::default();
        burst.for_each_buyer(|requests| {
            let responses = requests.iter().map(|request| request.response);
            // On a tie, `max_by_key` picks the latest request.
            let response =
                responses.max_by_key(|response| Outcome::of(response)).expect("a buyer has a request");
            account.count(response);

            if response.is_final()
                && let Some(failure) = first_retried_failure(requests)
            {
                *account.retried.entry(failure.label()).or_default() += 1;
            }
        });
        account
    }

    /// Counts one buyer, whose most conclusive response is `response`.
    fn count(&mut self, response: &PurchaseResponse) {
        let count = match Outcome::of(response) {
            Outcome::Ticket => &mut self.with_ticket,
            Outcome::SoldOut => &mut self.sold_out,
            Outcome::Rejected => self.refused.entry(response.label()).or_default(),
            Outcome::NotServed | Outcome::InProgress => self.unserved.entry(response.label()).or_default(),
        };
        *count += 1;
    }

    /// Adds the buyers of another burst.
    pub fn add(&mut self, other: &Self) {
        self.with_ticket += other.with_ticket;
        self.sold_out += other.sold_out;
        add_counts(&mut self.refused, &other.refused);
        add_counts(&mut self.unserved, &other.unserved);
        add_counts(&mut self.retried, &other.retried);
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

fn add_counts(totals: &mut BTreeMap<String, u64>, counts: &BTreeMap<String, u64>) {
    for (label, count) in counts {
        *totals.entry(label.clone()).or_default() += count;
    }
}

/// Returns the first failure after which a buyer sent another request. "In progress" is not a failure: it
/// is the correct response to a double click.
fn first_retried_failure<'a>(requests: &[Request<'a>]) -> Option<&'a PurchaseResponse> {
    let last_sent_ms = requests.last()?.sent_ms;
    let mut failures = requests.iter().filter(|request| Outcome::of(request.response) == Outcome::NotServed);
    let retried = failures.find(|request| request.responded_ms() <= last_sent_ms)?;
    Some(retried.response)
}

impl Outcome {
    fn of(response: &PurchaseResponse) -> Self {
        if response.is_completed() {
            return Self::Ticket;
        }
        match response.problem_kind() {
            Some(ProblemKind::SoldOut) => Self::SoldOut,
            Some(ProblemKind::PurchaseInProgress) => Self::InProgress,
            _ if response.is_final() => Self::Rejected,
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
    const CASES: [(&[&str], &str, Option<&str>); 11] = [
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

    /// Returns the response that has this label, such as `409 sold-out`.
    fn parse_label(label: &str) -> PurchaseResponse {
        let mut words = label.split(' ');
        let status = words.next().unwrap().parse().ok();
        let slug = words.next().map(str::to_owned);
        PurchaseResponse { status, slug, ..PurchaseResponse::default() }
    }

    #[test]
    fn the_second_click_of_a_double_click_is_not_a_retry() {
        let order = Plan::new(RunId::named("a"), Strategy::Raft).burst_order(0);
        let click = |sent_ms, status| {
            let response = PurchaseResponse { status: Some(status), ..PurchaseResponse::default() };
            Record::new(&order, 0, Duration::from_millis(sent_ms), Duration::from_millis(5), response)
        };

        // The second click is sent 4 ms before the first one fails.
        let account = Account::of(&Burst::of(vec![click(0, 503), click(1, 201)]));
        assert_eq!(account, Account { with_ticket: 1, ..Account::default() });
    }

    #[test]
    fn each_buyer_counts_once_with_full_or_compact_records() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        for seed in 0..200 {
            let mut rng = StdRng::seed_from_u64(seed);
            let buyers = rng.random_range(0..40);

            // Give each buyer a random case, and tally the expected labels.
            let mut outcomes = BTreeMap::new();
            let mut retried = BTreeMap::new();
            let mut records = Vec::new();
            for buyer in 0..buyers {
                let (responses, outcome, retry_cause) = CASES.choose(&mut rng).unwrap();
                if let Some(label) = retry_cause {
                    *retried.entry(label.to_string()).or_insert(0) += 1;
                }
                *outcomes.entry(outcome.to_string()).or_insert(0) += 1;

                let order = plan.burst_order(buyer);
                for (attempt, label) in (0..).zip(*responses) {
                    let sent = Duration::from_millis(u64::from(attempt));
                    let latency = Duration::from_millis(1);
                    records.push(Record::new(&order, attempt, sent, latency, parse_label(label)));
                }
            }
            records.shuffle(&mut rng);
            let expected = Account {
                with_ticket: outcomes.remove("201").unwrap_or(0),
                sold_out: outcomes.remove("409 sold-out").unwrap_or(0),
                refused: outcomes.remove_entry("409 hold-expired").into_iter().collect(),
                unserved: outcomes,
                retried,
            };

            let full = Burst::of(records.clone());
            let mut compact = Burst::default();
            for record in records {
                compact.add_briefly(record);
            }

            assert_eq!(Account::of(&full), expected, "seed {seed}");
            assert_eq!(Account::of(&compact), expected, "seed {seed}");
            assert_eq!(expected.buyers(), u64::from(buyers));
            assert_eq!(compact.served_after_ms(), full.served_after_ms());
            assert_eq!(compact.wall, full.wall);
            assert!(!compact.records.iter().any(|record| record.response.is_sold_out()));
        }
    }
}
