//! Every purchase ends, and its stored answer is complete.
//!
//! | file | what it tests |
//! |---|---|
//! | [`accurate_responses`] | the answers when one write or call fails, in the shop of [`harness`] |
//! | [`manual_intervention`] | a purchase that cannot end without a person |
//! | [`fault_matrix`] | each fault point with each test card and each mishap |
//! | [`restarts`] | a restart with other flags, with another clock, or with the data of an earlier release |

mod accurate_responses;
mod manual_intervention;
mod fault_matrix;
mod restarts;
mod harness;

use std::time::Duration;

use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;
use tokio::sync::Semaphore;

use crate::support::client::{Door, Reply, assert_kept, cart, try_send};

/// How long a purchase may take to end after its fault is over. ARCHITECTURE.md promises this time.
const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// Each test of [`fault_matrix`] takes one permit, and each of [`accurate_responses`] takes both. All at once, they would
/// leave the shops of these and other tests too little processor time to keep their lock sessions.
static PROCESSORS: Semaphore = Semaphore::const_new(2);

/// Whether this answer promises that its request has had no effect.
fn says_nothing_was_done(reply: &Reply) -> bool {
    let is_unknown = reply.slug().ends_with("-unknown") || reply.body["outcome"] == "unknown";
    reply.status == 503 && reply.header("retry-after").is_some() && !is_unknown
}

/// The purchase of the only seat of an event. Its buyer, its key and its event have the same name.
struct Purchase {
    name: String,
    card: &'static str,
}

impl Purchase {
    async fn prepare(door: &Door, name: &str, card: &'static str) -> Self {
        let name = format!("{name}-{card}").replace(['.', '_'], "-").to_lowercase();
        door.event(&name, 1).await;
        Self { name, card }
    }

    fn request(&self, door: &Door) -> reqwest::RequestBuilder {
        door.purchase(&self.name, &cart(&self.name, self.card, &[&self.name]))
    }

    /// Sends the purchase until it has its final answer, and waits for its end. Checks that answer and the
    /// audit. Returns the purchase.
    async fn end(&self, door: &Door) -> Value {
        let (name, event) = (&self.name, EventId::parse(&self.name).unwrap());
        let is_final = |reply: &Reply| {
            reply.status < 500 && reply.status != 202 && reply.slug() != "purchase-in-progress"
        };
        let end = async {
            let answer =
                eventually(DEADLINE, name, async || try_send(self.request(door)).await.filter(is_final));
            let answer = answer.await;
            // The front door waits with longer pauses than a test does, which matters with many purchases at
            // once.
            door.get(&format!("/v1/audit/{name}?wait=30s")).await;
            (answer, door.at_rest_within(&event, ENDS_WITHIN).await)
        };
        let (answer, audit) =
            tokio::time::timeout(ENDS_WITHIN, end).await.unwrap_or_else(|_| panic!("{name} has not ended"));
        assert_kept(&audit);

        let purchase = door.purchase_of(name).await.unwrap();
        if purchase["status"] == "rejected" {
            assert_eq!(answer.body["purchase_id"], purchase["id"], "{name}: {}", answer.body);
            assert_eq!((audit.available, audit.charged), (1, 0), "{name}");
        } else {
            let price = json!({ "amount_minor": 4900, "currency": "EUR" });
            assert_eq!(
                (answer.status, &answer.body["amount"], &purchase["amount"]),
                (201, &price, &price),
                "{name}"
            );
            assert_eq!(answer.body["tickets"].as_array().unwrap().len(), 1, "{name}");
            assert!(answer.body["timings"]["total_ms"].as_f64().unwrap() >= 0.0, "{name}");
        }
        purchase
    }
}
