//! [`AcceptQueue`]: opens connections no faster than the shop accepts them.
//!
//! A new connection waits in the kernel's accept queue (the listen backlog) until the server accepts it. On
//! macOS the queue holds 128 connections, and further ones may be reset. A buyer cannot simply retry then:
//! the reset can arrive after the purchase was written, and a duplicate would change the experiment.
//!
//! A client cannot see when its connection is accepted, but the queue is FIFO. So after each group of
//! connections, we send a health check on a new one. Its response proves that the whole group has left the
//! queue.

use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use reqwest::{Client, Url};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The backlog size on macOS, also assumed for any other system that does not report it.
const DEFAULT_BACKLOG_LEN: usize = 128;
/// Backlog slots reserved for the health checks and for other clients, such as the page.
const RESERVED_SLOTS: usize = 16;
/// One group connects while the other one waits for its health check.
const GROUPS: usize = 2;

/// The connections of one client that the shop may not have accepted yet.
pub(super) struct AcceptQueue {
    /// One permit for each backlog slot that this client may still fill.
    slots: Arc<Semaphore>,
    /// The slots of the connections opened since the last health check began.
    group: Mutex<Vec<OwnedSemaphorePermit>>,
    /// How many connections share one health check.
    group_len: usize,
    /// The client for the health checks. It has no pool, so each check passes through the accept queue.
    http: Client,
    health_url: String,
}

impl AcceptQueue {
    /// Returns the shop's backlog size, or `None` for a remote host or a TLS proxy.
    pub(super) fn backlog_len(base: &str) -> Option<usize> {
        let url = Url::parse(base).ok().filter(|url| url.scheme() == "http")?;
        let host = url.host_str()?.trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if !is_local {
            return None;
        }

        // Only Linux has this file.
        let somaxconn = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
        Some(somaxconn.trim().parse().unwrap_or(DEFAULT_BACKLOG_LEN))
    }

    pub(super) fn new(base: &str, backlog_len: usize) -> reqwest::Result<Arc<Self>> {
        let group_len = (backlog_len.saturating_sub(RESERVED_SLOTS) / GROUPS).max(1);
        // Plain HTTP needs no CA certificates, which are slow to load.
        let http = service_kit::client::http_client_builder()
            .tls_certs_only([])
            .pool_max_idle_per_host(0)
            .redirect(reqwest::redirect::Policy::none())
            .timeout(super::REQUEST_TIMEOUT)
            .build()?;

        Ok(Arc::new(Self {
            slots: Arc::new(Semaphore::new(group_len * GROUPS)),
            group: Mutex::default(),
            group_len,
            http,
            health_url: format!("{base}/healthz"),
        }))
    }

    /// Waits for a backlog slot, and then connects. The connection that completes a group starts the health
    /// check that frees the group's slots.
    pub(super) async fn throttle<C, E>(
        self: Arc<Self>,
        connect: impl Future<Output = Result<C, E>>,
    ) -> Result<C, E> {
        let slot = Arc::clone(&self.slots).acquire_owned().await.expect("the semaphore is never closed");
        let connection = connect.await?;

        let mut group = self.group.lock();
        group.push(slot);
        if group.len() == self.group_len {
            let slots = std::mem::take(&mut *group);
            let health_check = self.http.head(&self.health_url);
            tokio::spawn(async move {
                // Errors are ignored: if the shop is broken, the purchases will show it.
                let _ = health_check.send().await;
                drop(slots);
            });
        }
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::future::join_all;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::Shop;

    const BACKLOG_LEN: usize = 24;
    const BUYERS: usize = 60;

    /// Simulates a short backlog by closing excess connections. Responds to purchases only once all have
    /// arrived, so the test fails if buyers wait for each other's responses.
    async fn serve(listener: TcpListener) {
        let mut purchases = Vec::new();
        let mut lost = 0;
        while purchases.len() + lost < BUYERS {
            // Wait for one connection, then take all others that are already pending.
            let mut queue = vec![listener.accept().await];
            queue.extend(std::iter::from_fn(|| listener.accept().now_or_never()));
            lost += queue.len().saturating_sub(BACKLOG_LEN);

            for accepted in queue.into_iter().take(BACKLOG_LEN) {
                let (mut stream, _) = accepted.unwrap();
                let mut request_line = String::new();
                BufReader::new(&mut stream).read_line(&mut request_line).await.unwrap();
                if request_line.starts_with("POST") {
                    purchases.push(stream);
                } else {
                    respond(stream).await;
                }
            }
        }
        join_all(purchases.into_iter().map(respond)).await;
    }

    async fn respond(mut stream: TcpStream) {
        stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").await.unwrap();
    }

    /// Runs the server and the buyers in one task, so that connections pile up before the server accepts.
    async fn count_lost_buyers(known_backlog_len: Option<usize>) -> usize {
        service_kit::limits::raise_nofile();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let shop = Shop::with_backlog(&base, known_backlog_len).unwrap();

        let buyers = (0..BUYERS).map(|_| shop.http().post(shop.base()).send());
        let round = async { tokio::join!(join_all(buyers), serve(listener)) };
        let (responses, ()) = tokio::time::timeout(std::time::Duration::from_secs(60), round).await.unwrap();
        responses.iter().filter(|response| response.is_err()).count()
    }

    #[tokio::test]
    async fn a_short_queue_loses_no_buyer_and_all_purchases_overlap() {
        assert_eq!(count_lost_buyers(Some(BACKLOG_LEN)).await, 0);
        assert!(count_lost_buyers(None).await > 0, "without throttling, the backlog must overflow");
    }

    #[test]
    fn only_the_queue_of_this_machine_is_known() {
        for base in ["http://127.0.0.1:8080", "http://localhost", "http://[::1]:8080"] {
            assert!(AcceptQueue::backlog_len(base).is_some(), "{base}");
        }
        for base in ["http://shop.example", "https://localhost"] {
            assert_eq!(AcceptQueue::backlog_len(base), None, "{base}");
        }
    }
}
