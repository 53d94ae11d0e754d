//! Repeats a request as a client would, with the same id or key.
//!
//! If the machine stalls for two seconds, the lock cluster holds an election, and calls to other servers time
//! out. A correct service then answers 503, and the same id or key makes another try safe. A test repeats
//! only these requests. It still sees all other answers, such as an unknown outcome.

use std::time::{Duration, Instant};

use reqwest::RequestBuilder;

use crate::{Reply, send};

/// How often a request is sent. A stall of the machine costs one try, and a lasting refusal must still show.
const TRIES_MAX: u32 = 5;
/// What the header `Retry-After` says in these refusals.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Sends a request, and repeats it if `was_a_server_late` says so. That function gets the reply, and the time
/// that the reply took.
pub async fn send_with_retries(
    request: RequestBuilder,
    was_a_server_late: fn(&Reply, Duration) -> bool,
) -> Reply {
    for _ in 1..TRIES_MAX {
        let sent = Instant::now();
        let reply = send(request.try_clone().expect("a body that can be sent again")).await;
        if !was_a_server_late(&reply, sent.elapsed()) {
            return reply;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    send(request).await
}
