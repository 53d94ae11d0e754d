//! Last-byte synchronization: sends a group of requests at the same moment. `meeting` decides which requests
//! form a group.
//!
//! 1. Each request opens its connection, and waits for the others.
//! 2. Each writes all but the last byte of its body. The server reads the headers, which is slow if it has
//!    just started.
//! 3. All last bytes are written, and the requests without a body. That is little work for both sides, so it
//!    is quick.

use std::convert::Infallible;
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
use super::reply::watching_connection;
use crate::limits;

/// The time that a server gets to accept the connections, and again to read the headers. The client cannot
/// see either.
const SERVER_TIME: Duration = Duration::from_millis(20);

/// The gap between a group's new connections, and the limit on the sum of the gaps. A burst would overflow a
/// short accept queue, such as the 5 slots of Python's `http.server`. Linux then resets some connections, and
/// their requests must not be retried.
const CONNECT_GAP: Duration = Duration::from_millis(5);
const CONNECT_GAPS_MAX: Duration = Duration::from_millis(500);

/// One request's handle for synchronizing with its group.
pub(crate) struct SyncHandle {
    connect_after: Duration,
    /// Dropped at the end of step 1, as `beginning` is after step 2. A step is complete once all its
    /// receivers are dropped, so a cancelled request cannot block the group.
    connecting: watch::Receiver<()>,
    beginning: watch::Receiver<()>,
    /// Its sender is dropped at step 3.
    last_step: oneshot::Receiver<()>,
    group: Arc<Group>,
}

struct Group {
    all_connected: watch::Sender<()>,
    all_begun: watch::Sender<()>,
    /// Dropping these senders triggers step 3. The first request past step 1 moves them to the task that does
    /// so.
    last_steps: Mutex<Vec<oneshot::Sender<()>>>,
    tracker: Arc<GroupTracker>,
}

/// A request that counts as open until this is dropped.
pub(crate) struct OpenRequest(Arc<RequestTracker>);

/// A body that holds its last byte back.
struct HeldBody {
    rest: Bytes,
    beginning: Option<watch::Receiver<()>>,
    last_step: Option<oneshot::Receiver<()>>,
    tracker: Arc<RequestTracker>,
}

impl SyncHandle {
    /// Creates a group, and returns one handle per request, in sending order.
    pub(crate) fn group(size: usize, is_complete: bool, stats: Arc<Mutex<OverlapStats>>) -> Vec<Self> {
        let all_connected = watch::Sender::new(());
        let all_begun = watch::Sender::new(());
        let (last_steps, receivers): (Vec<_>, Vec<_>) = (0..size).map(|_| oneshot::channel()).unzip();
        let tracker = GroupTracker::new(stats, is_complete);
        let group = Arc::new(Group { all_connected, all_begun, last_steps: last_steps.into(), tracker });
        let gap = CONNECT_GAP.min(CONNECT_GAPS_MAX / size.max(1) as u32);
        let sync_handle = |(last_step, turn): (_, u32)| Self {
            connect_after: gap * turn,
            connecting: group.all_connected.subscribe(),
            beginning: group.all_begun.subscribe(),
            last_step,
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
        let Self { connect_after, connecting, beginning, last_step, group } = self;
        // Stagger only requests without keep-alive. Others may already be connected, and waiting would slow
        // every iteration.
        if request.headers().get(CONNECTION).is_some_and(|value| value == "close") {
            tokio::time::sleep(connect_after).await;
        }
        let began = Instant::now();
        let limit =
            request.timeout().map_or(limits::MEETING_CONNECT, |&own| own.min(limits::MEETING_CONNECT));
        let ((), connected) = watching_connection(open(client, request.url(), limit)).await;
        if connected.is_some() {
            tokio::time::sleep(SERVER_TIME).await;
        }
        drop(connecting);
        group.all_connected.closed().await;
        group.start_last_step();

        let rest = request.body().and_then(reqwest::Body::as_bytes).map(Bytes::copy_from_slice);
        let rest = rest.unwrap_or_default();
        let tracker = group.tracker.request();
        let (beginning, last_step) = if rest.is_empty() {
            drop(beginning);
            let _ = last_step.await;
            (None, None)
        } else {
            *request.timeout_mut() = request.timeout().map(|&own| own + SERVER_TIME);
            (Some(beginning), Some(last_step))
        };
        let body = HeldBody { rest, beginning, last_step, tracker: Arc::clone(&tracker) };
        *request.body_mut() = Some(reqwest::Body::wrap(body));
        (connected.map(|time| time - began), OpenRequest(tracker))
    }
}

impl Group {
    fn start_last_step(&self) {
        let last_steps = std::mem::take(&mut *self.last_steps.lock());
        let all_begun = self.all_begun.clone();
        if !last_steps.is_empty() {
            tokio::spawn(async move {
                let _ = tokio::time::timeout(limits::MEETING_BEGIN, all_begun.closed()).await;
                tokio::time::sleep(SERVER_TIME).await;
                drop(last_steps);
            });
        }
    }
}

/// Pre-connects the client if necessary, without sending a request. If that fails, the real request connects
/// again.
///
/// reqwest has no API for this. But an HTTP/1 client rejects an HTTP/2 request only after connecting, and
/// keeps the connection.
async fn open(client: &Client, url: &Url, limit: Duration) {
    let Ok(root) = url.join("/") else { return };
    let refused = client.head(root).version(Version::HTTP_2).timeout(limit).send();
    // Suppress hyper's log message about the rejected version.
    let _ = refused.with_subscriber(Dispatch::none()).await;
}

impl OpenRequest {
    /// Returns the time since its last byte was written, if it was.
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
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let mut size = self.rest.len().saturating_sub(1);
        if size == 0 {
            self.beginning = None;
            if let Some(last_step) = &mut self.last_step {
                let _ = ready!(last_step.poll_unpin(cx));
            }
            self.last_step = None;
            size = self.rest.len();
            self.tracker.complete();
        }
        if size == 0 {
            return Poll::Ready(None);
        }
        let frame = Frame::data(self.rest.split_to(size));
        Poll::Ready(Some(Ok(frame)))
    }

    /// hyper first calls this when it writes the headers, even for an empty body.
    fn is_end_stream(&self) -> bool {
        self.tracker.begin();
        if self.rest.is_empty() {
            self.tracker.complete();
        }
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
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
        let mut group = SyncHandle::group(2, true, Arc::clone(&stats));
        let (sync_handle, other) = (group.remove(0), group.remove(0));
        // The test takes the place of the group's task.
        let last_steps = std::mem::take(&mut *other.group.last_steps.lock());
        let send = tokio::spawn(async move {
            let mut request = client.post(url).body("seat!").build()?;
            let _open = sync_handle.prepare(&client, &mut request).await;
            client.execute(request).await
        });

        let accepted = tokio::time::timeout(Duration::from_secs(60), listener.accept()).await;
        let (mut stream, _) =
            accepted.expect("a connection while the group is incomplete").expect("accepted");
        assert_eq!(stats.lock().sent, 0);
        drop(other);
        let mut read = Vec::new();
        while !read.windows(4).any(|bytes| bytes == b"seat") {
            assert_ne!(stream.read_buf(&mut read).await.expect("a request on the same connection"), 0);
        }
        assert!(read.starts_with(b"POST /buy"), "{read:?}");
        assert!(read.ends_with(b"\r\n\r\nseat"), "{read:?}");
        drop(last_steps);
        assert_eq!(stream.read_u8().await.expect("the last byte"), b'!');
        send.abort();
    }
}
