//! The burst: all buyers prepare their purchase, wait for each other, and send it at the same moment.
//!
//! This is the step of a round that provokes the race for the seats. So that the purchases arrive together,
//! the first buyers [open their connections](line_up) in advance.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, join_all};
use service_kit::response_body;
use ticketing_types::{Line, ProblemKind};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::retries::Attempt;
use crate::{Order, Phase, Plan, Progress, PurchaseResponse, Record, Shop};

/// How many connections are opened in advance: enough to start the race, and few enough that a shop with a
/// low connection limit does not evict them.
const WARM_CONNECTIONS_MAX: u32 = 128;
/// How long a buyer waits for its connection. After this time the burst starts anyway.
const LINE_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The response shared by all requests in [`Burst::sold_out()`].
static SOLD_OUT: LazyLock<PurchaseResponse> = LazyLock::new(|| PurchaseResponse {
    status: Some(ProblemKind::SoldOut.status().as_u16()),
    slug: Some(ProblemKind::SoldOut.slug().to_owned()),
    ..PurchaseResponse::default()
});

/// The result of a burst. [`Burst::requests`] returns all its requests.
#[derive(Debug, Clone, Default)]
pub struct Burst {
    /// One record for each request that is not in `sold_out`.
    pub records: Vec<Record>,
    /// The sold-out requests that [`Burst::add_briefly`] stored in compact form.
    sold_out: Vec<SoldOut>,
    /// The distinct carts in `sold_out`, and each one's position in that list.
    carts: Vec<Arc<[Line]>>,
    cart_numbers: HashMap<Arc<[Line]>, u32>,
    /// The wall-clock time from the first request to the last response.
    pub wall: Duration,
}

/// A sold-out request in compact form.
#[derive(Debug, Clone, Copy)]
struct SoldOut {
    index: u32,
    cart_number: u32,
    sent_ms: f64,
    latency_ms: f64,
}

/// The fields of a [`Record`] that statistics need.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "`Record` explains the fields")]
pub struct Request<'a> {
    pub index: u32,
    pub items: &'a [Line],
    pub sent_ms: f64,
    pub latency_ms: f64,
    pub response: &'a PurchaseResponse,
}

impl Burst {
    /// Creates the result of a burst that ended with its last response.
    pub fn of(records: Vec<Record>) -> Self {
        let last_response_ms = records.iter().map(Record::responded_ms).fold(0.0, f64::max);
        Self { records, wall: Duration::from_secs_f64(last_response_ms / 1000.0), ..Self::default() }
    }

    /// Adds a request.
    pub fn add(&mut self, record: Record) {
        self.extend_wall_time(&record);
        self.records.push(record);
    }

    /// Like [`Burst::add`], but keeps only the buyer, cart and timings of a sold-out response, unless it is a
    /// replay. This saves memory, because a long sale gets millions of them.
    pub fn add_briefly(&mut self, record: Record) {
        self.extend_wall_time(&record);
        if record.response.is_sold_out() && !record.response.replayed {
            let Record { index, items, sent_ms, latency_ms, .. } = record;
            let cart_number = *self.cart_numbers.entry(Arc::clone(&items)).or_insert_with(|| {
                self.carts.push(items);
                self.carts.len() as u32 - 1
            });
            self.sold_out.push(SoldOut { index, cart_number, sent_ms, latency_ms });
        } else {
            self.records.push(record);
        }
    }

    fn extend_wall_time(&mut self, record: &Record) {
        self.wall = self.wall.max(Duration::from_secs_f64(record.responded_ms() / 1000.0));
    }

    /// Returns all requests, in no particular order.
    pub fn requests(&self) -> impl Iterator<Item = Request<'_>> + Clone {
        self.records.iter().map(Request::from).chain(self.sold_out())
    }

    /// Returns the requests that [`Burst::add_briefly`] stored in compact form, in the order of their
    /// responses.
    pub fn sold_out(&self) -> impl DoubleEndedIterator<Item = Request<'_>> + Clone {
        self.sold_out.iter().map(|&SoldOut { index, cart_number, sent_ms, latency_ms }| Request {
            index,
            items: &self.carts[cart_number as usize],
            sent_ms,
            latency_ms,
            response: &SOLD_OUT,
        })
    }

    /// Maps each buyer's index to the milliseconds from its first request to a ticket or final rejection. The
    /// value is `None` for an unserved buyer, who got neither.
    pub fn served_after_ms(&self) -> BTreeMap<u32, Option<f64>> {
        let mut buyers = Vec::new();
        self.for_each_buyer(|requests| {
            let first = requests[0];
            let final_requests = requests.iter().filter(|request| request.response.is_final());
            let elapsed_ms = final_requests.map(|request| request.responded_ms() - first.sent_ms);
            buyers.push((first.index, elapsed_ms.reduce(f64::min)));
        });
        buyers.into_iter().collect()
    }

    /// Calls `visit` with the requests of each buyer, in the order in which they were sent.
    pub fn for_each_buyer<'a>(&'a self, visit: impl FnMut(&[Request<'a>])) {
        let mut requests: Vec<_> = self.requests().collect();
        requests.sort_unstable_by(|a, b| a.index.cmp(&b.index).then(a.sent_ms.total_cmp(&b.sent_ms)));
        requests.chunk_by(|a, b| a.index == b.index).for_each(visit);
    }
}

impl Request<'_> {
    /// Returns when the response arrived, in milliseconds after the first request.
    pub fn responded_ms(&self) -> f64 {
        self.sent_ms + self.latency_ms
    }
}

impl<'a> From<&'a Record> for Request<'a> {
    fn from(record: &'a Record) -> Self {
        let Record { index, sent_ms, latency_ms, ref items, ref response, .. } = *record;
        Self { index, items, sent_ms, latency_ms, response }
    }
}

/// Warms up the connection pool for the plan's first buyers. A proxy such as Docker's accepts new connections
/// in groups, and purchases that arrive far apart rarely overlap (decision 0029).
pub async fn line_up(shop: &Shop, plan: &Plan) {
    // The box office serves this route itself. A proxied request would make it keep an upstream connection
    // open as well.
    let url = format!("{}/healthz", shop.base());
    let connections = (plan.buyers * plan.clicks).min(WARM_CONNECTIONS_MAX);
    let requests = (0..connections).map(async |_| {
        // A connection returns to the pool only after the response body has been read.
        let response = shop.http().get(&url).timeout(LINE_UP_TIMEOUT).send().await?;
        response_body::read(response, PurchaseResponse::LEN_MAX).await
    });
    // Errors are ignored: if the shop is broken, the purchases will show it.
    join_all(requests).await;
}

/// Releases the buyers of the plan at the same moment. They do not retry.
pub async fn release(shop: &Shop, plan: &Plan, progress: &Progress) -> Burst {
    line_up(shop, plan).await;

    let orders = plan.burst_orders();
    progress.enter(Phase::Burst, orders.len() as u64);
    let buyers = orders.into_iter().map(|order| single_request_buyer(shop, order, 0, plan.request_timeout));
    Burst::of(run_simultaneously(buyers.collect(), progress).await)
}

/// A request with its timing and response. It becomes a [`Record`] once the earliest send time is known.
pub(crate) struct FinishedRequest {
    pub(crate) order: Order,
    /// Which of the buyer's requests this is, from 0.
    pub(crate) number: u32,
    pub(crate) attempt: Attempt,
}

/// Runs one buyer's requests, and reports each response to the [`Progress`].
pub(crate) type BuyerTask = Box<dyn FnOnce(Progress) -> BoxFuture<'static, Vec<FinishedRequest>> + Send>;

/// Returns a buyer who sends an order once. The request is built now, so that it is ready at the start.
pub(crate) fn single_request_buyer(shop: &Shop, order: Order, number: u32, timeout: Duration) -> BuyerTask {
    let request = shop.purchase(&order, timeout);
    Box::new(move |progress| {
        Box::pin(async move {
            let attempt = Attempt::of(async { PurchaseResponse::read(request.send().await).await }).await;
            progress.count_response(&attempt.response);
            vec![FinishedRequest { order, number, attempt }]
        })
    })
}

/// Starts all buyers at the same moment, and returns a record of each request. Dropping the future aborts the
/// buyers.
pub(crate) async fn run_simultaneously(buyers: Vec<BuyerTask>, progress: &Progress) -> Vec<Record> {
    let barrier = Arc::new(Barrier::new(buyers.len()));
    let mut tasks = JoinSet::new();
    for buyer in buyers {
        let barrier = barrier.clone();
        let progress = progress.clone();
        tasks.spawn(async move {
            barrier.wait().await;
            buyer(progress).await
        });
    }
    let requests: Vec<FinishedRequest> = tasks.join_all().await.into_iter().flatten().collect();

    // The times in a record are relative to the earliest request.
    let first_sent_at =
        requests.iter().map(|request| request.attempt.sent_at).min().unwrap_or_else(Instant::now);
    let mut records = Vec::with_capacity(requests.len());
    for FinishedRequest { order, number, attempt: Attempt { sent_at, latency, response } } in requests {
        records.push(Record::new(&order, number, sent_at - first_sent_at, latency, response));
    }
    records.sort_by_key(|record| (record.group, record.index, record.attempt));
    records
}
