//! Repeats a request as a client would, with the same id.
//!
//! If the machine stalls for two seconds, the lock cluster holds an election, and calls to other servers time
//! out. A correct service then answers 503, and has done nothing. [`send`] repeats only these requests, so a
//! test still sees each other answer, such as an unknown outcome or a wait for a lock that has timed out.

use std::time::{Duration, Instant};

use reqwest::RequestBuilder;
use testkit::{Reply, send as send_once};

/// How often a request is sent. A stall of the machine costs one try, and a lasting refusal must still show.
const TRIES_MAX: u32 = 5;
/// What `Retry-After` says in these refusals.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The shortest time limit behind these refusals: that for an idle transaction on PostgreSQL.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Sends a request, and repeats it if it was refused because a server was late.
pub(crate) async fn send(request: RequestBuilder) -> Reply {
    for _ in 1..TRIES_MAX {
        let sent = Instant::now();
        let reply = send_once(request.try_clone().expect("a body that can be sent again")).await;
        if !was_a_server_late(&reply, sent.elapsed()) {
            return reply;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    send_once(request).await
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
