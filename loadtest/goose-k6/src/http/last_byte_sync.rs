//! Last-byte synchronization: sends a group of requests at the same moment. `meeting` decides which requests
//! form a group.
//!
//! 1. Each request opens its connection, and waits for the others.
//! 2. Each writes all but the last byte of its body. The server reads the headers, which is slow if it has
//!    just started.
//! 3. Each writes its last byte, or the whole request if it has no body. This takes so little work that the
//!    requests complete almost simultaneously.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use reqwest::header::CONNECTION;
use reqwest::{Client, Request, Url, Version};
use tokio::sync::{oneshot, watch};
use tracing::Dispatch;
use tracing::instrument::WithSubscriber as _;

use super::overlap::{GroupTracker, OverlapStats, RequestTracker};
use super::reply::track_connection;
use crate::limits;

/// The time that a server gets to accept the connections, and again to read the headers. It is a fixed
/// delay, because the client cannot observe either event.
const SERVER_SETTLE_TIME: Duration = Duration::from_millis(20);

/// The gap between a group's new connections, and the limit on the sum of the gaps. A burst would overflow a
/// short accept queue, such as the 5 slots of Python's `http.server`. Linux then resets some connections, and
/// their requests must not be retried.
const CONNECT_GAP: Duration = Duration::from_millis(5);
const CONNECT_GAPS_MAX: Duration = Duration::from_millis(500);

/// One request's handle for synchronizing with its group.
pub(crate) struct SyncHandle {
    /// The delay that staggers the group's new connections. See [`CONNECT_GAP`].
    connect_after: Duration,
    /// Dropped at the end of step 1.
    connecting: watch::Receiver<()>,
    /// Dropped at the end of step 2.
    sending: watch::Receiver<()>,
    /// Its sender is dropped at step 3.
    release_rx: oneshot::Receiver<()>,
    group: Arc<Group>,
}

/// The state that a group's requests share. The `watch` channels carry no values: a step is complete once all
/// its receivers are dropped, so a cancelled request cannot block the group.
struct Group {
    all_connected: watch::Sender<()>,
    all_sent: watch::Sender<()>,
    /// Dropping these senders triggers step 3. The first request past step 1 moves them to the task that does
    /// so.
    release_txs: Mutex<Vec<oneshot::Sender<()>>>,
    tracker: Arc<GroupTracker>,
}

/// A request that counts as in flight from when its headers are written until this is dropped.
pub(crate) struct OpenRequest(Arc<RequestTracker>);

/// A body that holds its last byte back. Its channels come from [`SyncHandle`], and are `None` once used.
struct HeldBody {
    unsent: Bytes,
    sending: Option<watch::Receiver<()>>,
    release_rx: Option<oneshot::Receiver<()>>,
    tracker: Arc<RequestTracker>,
}

impl SyncHandle {
    /// Creates a group, and returns one handle per request, in sending order. `is_complete` is false if the
    /// group timed out waiting for a virtual user.
    pub(crate) fn group(size: usize, is_complete: bool, stats: Arc<Mutex<OverlapStats>>) -> Vec<Self> {
        let all_connected = watch::Sender::new(());
        let all_sent = watch::Sender::new(());
        let (release_txs, receivers): (Vec<_>, Vec<_>) = (0..size).map(|_| oneshot::channel()).unzip();
        let tracker = GroupTracker::new(stats, is_complete);
        let group = Arc::new(Group { all_connected, all_sent, release_txs: release_txs.into(), tracker });

        let gap = CONNECT_GAP.min(CONNECT_GAPS_MAX / size.max(1) as u32);
        let sync_handle = |(release_rx, position): (_, u32)| Self {
            connect_after: gap * position,
            connecting: group.all_connected.subscribe(),
            sending: group.all_sent.subscribe(),
            release_rx,
            group: Arc::clone(&group),
        };
        receivers.into_iter().zip(0..).map(sync_handle).collect()
    }

    /// Opens the connection of a request, and waits until the client may send it. Returns the time to
    /// connect, if the connection is new.
    pub(crate) async fn prepare(
        self,
        client: &Client,
        request: &mut Request,
    ) -> (Option<Duration>, OpenRequest) {
        let Self { connect_after, connecting, sending, release_rx, group } = self;
        // Stagger only requests without keep-alive. Others may already be connected, and waiting would slow
        // every iteration.
        if request.headers().get(CONNECTION).is_some_and(|value| value == "close") {
            tokio::time::sleep(connect_after).await;
        }

        // Step 1: connect, and wait for the rest of the group.
        let start = Instant::now();
        let connect_timeout = request
            .timeout()
            .map_or(limits::MEETING_CONNECT_TIMEOUT, |&timeout| timeout.min(limits::MEETING_CONNECT_TIMEOUT));
        let ((), connected_at) = track_connection(preconnect(client, request.url(), connect_timeout)).await;
        if connected_at.is_some() {
            tokio::time::sleep(SERVER_SETTLE_TIME).await;
        }
        drop(connecting);
        group.all_connected.closed().await;
        group.schedule_release();

        // Steps 2 and 3 happen when the client polls the `HeldBody`.
        let unsent = request.body().and_then(reqwest::Body::as_bytes).map(Bytes::copy_from_slice);
        let unsent = unsent.unwrap_or_default();
        let tracker = group.tracker.request();
        let (sending, release_rx) = if unsent.is_empty() {
            // There is no last byte to hold back, so the whole request waits for step 3.
            drop(sending);
            let _ = release_rx.await;
            (None, None)
        } else {
            *request.timeout_mut() = request.timeout().map(|&timeout| timeout + SERVER_SETTLE_TIME);
            (Some(sending), Some(release_rx))
        };
        let body = HeldBody { unsent, sending, release_rx, tracker: Arc::clone(&tracker) };
        *request.body_mut() = Some(reqwest::Body::wrap(body));
        (connected_at.map(|time| time - start), OpenRequest(tracker))
    }
}

impl Group {
    /// Spawns the task that triggers step 3 after step 2. Only the first call has an effect.
    fn schedule_release(&self) {
        let release_txs = std::mem::take(&mut *self.release_txs.lock());
        let all_sent = self.all_sent.clone();
        if !release_txs.is_empty() {
            tokio::spawn(async move {
                let _ = tokio::time::timeout(limits::MEETING_SEND_TIMEOUT, all_sent.closed()).await;
                tokio::time::sleep(SERVER_SETTLE_TIME).await;
                drop(release_txs);
            });
        }
    }
}

/// Pre-connects the client if necessary, without sending a request. If that fails, the real request connects
/// again.
///
/// reqwest has no API for this. But an HTTP/1 client rejects an HTTP/2 request only after connecting, and
/// keeps the connection.
async fn preconnect(client: &Client, url: &Url, connect_timeout: Duration) {
    let Ok(root) = url.join("/") else { return };
    let probe = client.head(root).version(Version::HTTP_2).timeout(connect_timeout).send();
    // Suppress hyper's log message about the rejected version.
    let _ = probe.with_subscriber(Dispatch::none()).await;
}

impl OpenRequest {
    /// Ends the request. Returns the time since its last byte, or `None` if that was never written.
    pub(crate) fn end(self) -> Option<Duration> {
        self.0.end()
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl Body for HeldBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        // The first frame has everything but the last byte.
        let mut size = self.unsent.len().saturating_sub(1);
        if size == 0 {
            // At most the last byte is left: end step 2, and wait for step 3.
            self.sending = None;
            if let Some(release_rx) = &mut self.release_rx {
                let _ = ready!(release_rx.poll_unpin(cx));
            }
            self.release_rx = None;
            size = self.unsent.len();
            self.tracker.record_last_byte();
        }
        if size == 0 {
            return Poll::Ready(None);
        }
        let frame = Frame::data(self.unsent.split_to(size));
        Poll::Ready(Some(Ok(frame)))
    }

    /// hyper first calls this when it writes the headers, even for an empty body.
    fn is_end_stream(&self) -> bool {
        self.tracker.record_headers();
        if self.unsent.is_empty() {
            self.tracker.record_last_byte();
        }
        self.unsent.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.unsent.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::http::Connections;

    #[tokio::test]
    async fn a_request_waits_for_its_group_on_an_open_connection_and_again_before_its_last_byte() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url =
            format!("http://{}/buy", listener.local_addr().expect("an address")).parse().expect("a URL");
        let client = Connections::default().take(&url, false).expect("a client").client;

        let stats = Arc::<Mutex<OverlapStats>>::default();
        let is_complete = true;
        let mut group = SyncHandle::group(2, is_complete, Arc::clone(&stats));
        let sync_handle = group.remove(0);
        let other = group.remove(0);
        // Take the senders, so that the test triggers step 3 instead of `schedule_release`.
        let release_txs = std::mem::take(&mut *other.group.release_txs.lock());
        let send = tokio::spawn(async move {
            let mut request = client.post(url).body("seat!").build()?;
            let _open = sync_handle.prepare(&client, &mut request).await;
            client.execute(request).await
        });

        // Step 1: the request connects, but sends nothing while it waits for the other one.
        let accepted = tokio::time::timeout(Duration::from_secs(60), listener.accept()).await;
        let (mut stream, _) =
            accepted.expect("a connection while the group is incomplete").expect("accepted");
        assert_eq!(stats.lock().sent, 0);

        // Step 2: once the other request is cancelled, all but the last byte arrive.
        drop(other);
        let mut received = Vec::new();
        while !received.windows(4).any(|bytes| bytes == b"seat") {
            assert_ne!(stream.read_buf(&mut received).await.expect("a request on the same connection"), 0);
        }
        assert!(received.starts_with(b"POST /buy"), "{received:?}");
        assert!(received.ends_with(b"\r\n\r\nseat"), "{received:?}");

        // Step 3: the last byte follows the release.
        drop(release_txs);
        assert_eq!(stream.read_u8().await.expect("the last byte"), b'!');
        send.abort();
    }
}
