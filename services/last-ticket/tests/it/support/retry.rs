//! The refusals that a stall of the machine can cause, and after which a test repeats its request.

use std::time::{Duration, Instant};

use reqwest::RequestBuilder;
use testkit::{DEADLINE, RETRY_AFTER, Reply, send_with_retries};

/// The shortest time limit behind these refusals: that for a new connection.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Sends a request, and repeats it if it was refused because a server was late.
pub(crate) async fn send(request: RequestBuilder) -> Reply {
    send_with_retries(request, was_a_server_late).await
}

/// Repeats a request while `must_retry` says so. For a test whose short time limits allow further answers.
pub(crate) async fn send_while(request: RequestBuilder, must_retry: fn(&Reply) -> bool) -> Reply {
    let began = Instant::now();
    loop {
        let reply = send(request.try_clone().expect("a body that can be sent again")).await;
        if !must_retry(&reply) || began.elapsed() > DEADLINE {
            return reply;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

fn was_a_server_late(reply: &Reply, took: Duration) -> bool {
    match reply.outcome() {
        (503, "lock-unavailable" | "strategy-unavailable") => {
            took >= TIMEOUT_MIN && reply.body["permanent"] != true
        }
        (503, "lock-cluster-unavailable" | "instances-unavailable") => true,
        // A quicker refusal has another cause, such as a conflict that the service must retry itself.
        (503, "database-busy" | "contended" | "checkout-unavailable" | "inventory-unavailable") => {
            took >= TIMEOUT_MIN
        }
        _ => false,
    }
}
