//! The refusals that a stall of the machine can cause, and after which a test repeats its request.

use std::time::Duration;

use reqwest::RequestBuilder;
use testkit::{Reply, send_with_retries};

/// The shortest time limit behind these refusals: that for an idle transaction on PostgreSQL.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Sends a request, and repeats it if it was refused because a server was late.
pub(crate) async fn send(request: RequestBuilder) -> Reply {
    send_with_retries(request, was_a_server_late).await
}

fn was_a_server_late(reply: &Reply, took: Duration) -> bool {
    match reply.outcome() {
        (503, "lock-unavailable" | "strategy-unavailable") => {
            took >= TIMEOUT_MIN && reply.body["permanent"] != true
        }
        // A quicker refusal has another cause, such as a conflict that the service must retry itself.
        (503, "database-busy" | "contended") => took >= TIMEOUT_MIN,
        _ => false,
    }
}
