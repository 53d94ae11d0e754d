//! [`Departure`]: sends a group of requests at the same moment, and collects the [`Evidence`] that it has done so.
//!
//! Each request first opens its connection, and then waits for the others. `meeting` decides which requests form a group.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use reqwest::{Client, Request, Url, Version};
use tokio::sync::watch;
use tracing::Dispatch;
use tracing::instrument::WithSubscriber as _;

use super::reply::watching_connection;
use crate::limits;

/// A connection is open for the client before the server has accepted it, and has started a thread for it.
const ACCEPT_TIME: Duration = Duration::from_millis(20);

/// What the groups of one meeting point have done.
#[derive(Default)]
pub(crate) struct Evidence {
    pub(crate) groups: u64,
    /// The groups that left without a VU, because their wait had reached its limit.
    pub(crate) incomplete_groups: u64,
    pub(crate) requests: u64,
    /// The requests that were written to a connection.
    pub(crate) sent: u64,
    /// The longest time between the first and the last request of a group.
    pub(crate) spread: Duration,
    /// The most requests that were sent and had no response yet.
    pub(crate) most_open: u64,
    open: u64,
}

/// The part of one request in a group.
pub(crate) struct Departure {
    /// The group leaves when all of its receivers are dropped, also those of cancelled requests.
    preparing: watch::Receiver<()>,
    group: Arc<Group>,
}

struct Group {
    all_prepared: watch::Sender<()>,
    first_sent: OnceLock<Instant>,
    evidence: Arc<Mutex<Evidence>>,
}

/// A request of a group. It counts as open from [`Flight::begin`] until [`Flight::end`].
struct Flight {
    group: Arc<Group>,
    stage: Mutex<Stage>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Prepared,
    Open,
    Ended,
}

/// Ends a flight when it is dropped.
pub(crate) struct InFlight(Arc<Flight>);

/// A body that notes when its request is written.
struct WatchedBody(Bytes, Arc<Flight>);

impl Departure {
    /// Returns the departures of a new group.
    pub(crate) fn group(size: usize, is_complete: bool, evidence: Arc<Mutex<Evidence>>) -> Vec<Self> {
        {
            let mut evidence = evidence.lock();
            evidence.groups += 1;
            evidence.incomplete_groups += u64::from(!is_complete);
            evidence.requests += size as u64;
        }
        let (all_prepared, preparing) = watch::channel(());
        let group = Arc::new(Group { all_prepared, first_sent: OnceLock::new(), evidence });
        (0..size).map(|_| Self { preparing: preparing.clone(), group: Arc::clone(&group) }).collect()
    }

    /// Opens the connection of a request, and waits for the rest of the group. Returns the time to connect.
    pub(crate) async fn prepare(self, client: &Client, request: &mut Request) -> (Duration, InFlight) {
        let flight = Arc::new(Flight { group: Arc::clone(&self.group), stage: Mutex::new(Stage::Prepared) });
        let body = request.body().and_then(reqwest::Body::as_bytes).map(Bytes::copy_from_slice);
        let body = WatchedBody(body.unwrap_or_default(), Arc::clone(&flight));
        *request.body_mut() = Some(reqwest::Body::wrap(body));

        let began = Instant::now();
        let limit =
            request.timeout().map_or(limits::MEETING_CONNECT, |&own| own.min(limits::MEETING_CONNECT));
        let ((), connected) = watching_connection(open(client, request.url(), limit)).await;
        if connected.is_some() {
            tokio::time::sleep(ACCEPT_TIME).await;
        }
        drop(self.preparing);
        self.group.all_prepared.closed().await;
        (connected.map_or(Duration::ZERO, |time| time - began), InFlight(flight))
    }
}

/// Opens the connection of a client if it has none, and sends nothing. If that fails, the request itself tries again.
///
/// reqwest has no function for this. But it refuses a request for HTTP/2 only after it has connected, and keeps the connection.
async fn open(client: &Client, url: &Url, limit: Duration) {
    let Ok(root) = url.join("/") else { return };
    let refused = client.head(root).version(Version::HTTP_2).timeout(limit).send();
    // hyper would log the refusal.
    let _ = refused.with_subscriber(Dispatch::none()).await;
}

impl Flight {
    fn begin(&self) {
        let mut stage = self.stage.lock();
        if *stage == Stage::Prepared {
            *stage = Stage::Open;
            let spread = self.group.first_sent.get_or_init(Instant::now).elapsed();
            let mut evidence = self.group.evidence.lock();
            (evidence.sent, evidence.open) = (evidence.sent + 1, evidence.open + 1);
            evidence.most_open = evidence.most_open.max(evidence.open);
            evidence.spread = evidence.spread.max(spread);
        }
    }

    fn end(&self) {
        if std::mem::replace(&mut *self.stage.lock(), Stage::Ended) == Stage::Open {
            self.group.evidence.lock().open -= 1;
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let bytes = std::mem::take(&mut self.0);
        Poll::Ready((!bytes.is_empty()).then(|| Ok(Frame::data(bytes))))
    }

    /// hyper asks this first when it writes the headers, also for an empty body.
    fn is_end_stream(&self) -> bool {
        self.1.begin();
        self.0.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.0.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::http::Connections;

    #[tokio::test]
    async fn a_request_waits_for_its_group_on_an_open_connection_and_is_the_first_thing_written_to_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url =
            format!("http://{}/buy", listener.local_addr().expect("an address")).parse().expect("a URL");
        let client = Connections::default().take(&url, false).expect("a client").client;
        let evidence = Arc::<Mutex<Evidence>>::default();
        let mut group = Departure::group(2, true, Arc::clone(&evidence));
        let departure = group.remove(0);
        let send = tokio::spawn(async move {
            let mut request = Request::new(reqwest::Method::POST, url);
            let _in_flight = departure.prepare(&client, &mut request).await;
            client.execute(request).await
        });

        let accepted = tokio::time::timeout(Duration::from_secs(60), listener.accept()).await;
        let (mut stream, _) =
            accepted.expect("a connection while the group is incomplete").expect("accepted");
        assert_eq!(evidence.lock().sent, 0);
        drop(group);
        let mut first = [0; 9];
        stream.read_exact(&mut first).await.expect("a request on the same connection");
        assert_eq!((&first, evidence.lock().sent), (b"POST /buy", 1));
        send.abort();
    }
}
