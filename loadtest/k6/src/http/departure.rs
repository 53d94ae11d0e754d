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
