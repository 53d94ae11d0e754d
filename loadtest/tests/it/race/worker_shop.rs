//! A resettable mock shop for `loadtest race`, with a small worker pool. Each worker reads the stock, sleeps,
//! and writes, so only as many purchases can race as there are workers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use tokio::sync::Semaphore;

use crate::{command, run};

/// How a worker writes after it has found a free seat and slept.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Write {
    /// It sells without another check.
    Unchecked,
    /// It checks again, and takes the seat in the same step.
    Atomic,
    /// It rejects the purchase if the stock changed since its read.
    Optimistic,
    /// It checks again, but writes back its stale stock minus one. The last seat is safe.
    LosesUpdates,
    /// It checks again only if its read showed one free seat.
    GuardsLastSeat,
    /// It always reads the full stock, as if from a stale cache, and sells without another check.
    Cached,
}

/// What a request for `/reset` does.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Reset {
    Works,
    DoesNothing,
    /// It adds the full stock to the seats that are still free.
    AddsSeats,
    /// It restores the stock, but deletes no ticket.
    KeepsTickets,
    /// From the second call on, it takes effect only after the final burst has been rejected.
    Late,
    /// The first two calls work. The others do nothing, and return this status.
    Stops(u16),
}

/// The behaviour of a [`Shop`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    pub(super) workers: usize,
    pub(super) seats: usize,
    pub(super) write: Write,
    /// How long a worker sleeps between its read and its write.
    pub(super) race_window: Duration,
    /// Whether each buyer requests a particular seat.
    pub(super) has_named_seats: bool,
    /// It returns 202 at once, and the workers decide later.
    pub(super) has_queue: bool,
    /// A buyer who has a ticket gets the same one again, even with a new idempotency key.
    pub(super) remembers_buyers: bool,
    pub(super) reset: Reset,
}

/// A shop that oversells when purchases overlap.
pub(super) const RACY: Plan = Plan {
    workers: 3,
    seats: 4,
    write: Write::Unchecked,
    race_window: Duration::from_millis(200),
    has_named_seats: false,
    has_queue: false,
    remembers_buyers: false,
    reset: Reset::Works,
};

pub(super) struct Shop {
    pub(super) origin: String,
    pub(super) records: Mutex<Records>,
    plan: Plan,
    workers: Semaphore,
}

#[derive(Default)]
pub(super) struct Records {
    pub(super) tickets: Vec<Ticket>,
    pub(super) resets: usize,
    free: usize,
    /// For [`Reset::Late`]: how many more purchases are rejected before the stock is restored.
    refusals_until_reset: usize,
}

pub(super) struct Ticket {
    /// The idempotency key, or the buyer with [`Plan::remembers_buyers`].
    owner: String,
    seat: usize,
}

impl Shop {
    pub(super) async fn start(plan: Plan) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let shop = Arc::new(Self {
            origin: format!("http://{}", listener.local_addr().unwrap()),
            records: Mutex::new(Records { free: plan.seats, ..Records::default() }),
            plan,
            workers: Semaphore::new(plan.workers),
        });
        let routes = axum::Router::new()
            .route("/buy/{buyer}/{seat}", post(handle_purchase))
            .route("/redirect/{status}/{*target}", post(handle_redirect))
            .route("/reset", post(handle_reset))
            .route("/count", get(async |State(shop): State<Arc<Self>>| shop.sold().to_string()));
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        shop
    }

    /// Runs `loadtest race` against this shop, in `folder`. In `flags`, `SHOP` stands for the origin. Returns
    /// the exit status, and the output as one line.
    pub(super) async fn race(&self, flags: &[&str], folder: &std::path::Path) -> (i32, String) {
        let seat = if self.plan.has_named_seats { "{seat}" } else { "0" };
        let mut command = command(&format!("race {}/buy/{{buyer}}/{seat}", self.origin), folder);
        command.env("LOADTEST_RACE_SEATS", self.plan.seats.to_string());
        // Each worker gets a buyer in the final burst.
        command.args(["--buyers", &(self.plan.seats + self.plan.workers).to_string()]);
        command.args(flags.iter().map(|flag| flag.replace("SHOP", &self.origin)));

        let (status, output) = run(&mut command).await;
        (status.unwrap(), output.replace('\n', " "))
    }

    pub(super) fn sold(&self) -> usize {
        self.records.lock().unwrap().tickets.len()
    }

    /// Returns the stock, or 0 if `seat` is a named seat that is taken.
    fn stock_for(&self, seat: usize) -> usize {
        let records = self.records.lock().unwrap();
        let is_taken = self.plan.has_named_seats && records.tickets.iter().any(|ticket| ticket.seat == seat);
        if is_taken { 0 } else { records.free }
    }

    fn ticket_id(&self, owner: &str) -> Option<usize> {
        let records = self.records.lock().unwrap();
        let index = records.tickets.iter().position(|ticket| ticket.owner == owner)?;
        Some(index + 1)
    }

    /// Processes a purchase once a worker is free. Returns the id of the owner's ticket, if there is one.
    async fn buy(&self, owner: String, seat: usize) -> Option<usize> {
        let _worker = self.workers.acquire().await.unwrap();
        let stock_read =
            if self.plan.write == Write::Cached { self.plan.seats } else { self.stock_for(seat) };
        if stock_read > 0 {
            // Sleep in parts, so that a machine stall uses up only one, and other workers still get to read.
            const PARTS: u32 = 4;
            for _ in 0..PARTS {
                tokio::time::sleep(self.plan.race_window / PARTS).await;
            }
        }

        // The test has one thread, and nothing below awaits, so the rest is atomic.
        let stock_now = self.stock_for(seat);
        let sells = match self.plan.write {
            Write::Unchecked | Write::Cached => true,
            Write::Atomic | Write::LosesUpdates => stock_now > 0,
            Write::Optimistic => stock_now == stock_read,
            Write::GuardsLastSeat => stock_read > 1 || stock_now > 0,
        };
        if stock_read > 0 && sells && self.ticket_id(&owner).is_none() {
            let mut records = self.records.lock().unwrap();
            let base = if self.plan.write == Write::LosesUpdates { stock_read } else { records.free };
            records.free = base.saturating_sub(1);
            records.tickets.push(Ticket { owner: owner.clone(), seat });
        }
        self.ticket_id(&owner)
    }
}

async fn handle_purchase(
    State(shop): State<Arc<Shop>>,
    Path((buyer, seat)): Path<(String, usize)>,
    headers: HeaderMap,
    _body: String,
) -> Response {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let owner = if shop.plan.remembers_buyers { buyer } else { key };
    if shop.plan.has_queue {
        tokio::spawn(async move { shop.buy(owner, seat).await });
        return StatusCode::ACCEPTED.into_response();
    }

    match shop.buy(owner, seat).await {
        Some(id) => (StatusCode::CREATED, format!(r#"{{"id": {}}}"#, 100 + id)).into_response(),
        None => {
            let mut records = shop.records.lock().unwrap();
            if records.refusals_until_reset == 1 {
                records.free = shop.plan.seats;
            }
            records.refusals_until_reset = records.refusals_until_reset.saturating_sub(1);
            (StatusCode::CONFLICT, "sold out").into_response()
        }
    }
}

/// Like Flask, this encodes the query again.
async fn handle_redirect(Path((status, target)): Path<(u16, String)>, uri: Uri, _body: String) -> Response {
    let query = uri.query().map_or_default(|query| format!("?{}", query.replace('!', "%21")));
    (StatusCode::from_u16(status).unwrap(), [("location", format!("/{target}{query}"))]).into_response()
}

async fn handle_reset(State(shop): State<Arc<Shop>>) -> StatusCode {
    let mut records = shop.records.lock().unwrap();
    records.resets += 1;
    match shop.plan.reset {
        Reset::Stops(status) if records.resets > 2 => return StatusCode::from_u16(status).unwrap(),
        Reset::Late if records.resets > 1 => {
            records.refusals_until_reset = shop.plan.seats + shop.plan.workers
        }
        Reset::Works | Reset::Late | Reset::Stops(_) => {
            records.free = shop.plan.seats;
            records.tickets.clear();
        }
        Reset::DoesNothing => {}
        Reset::AddsSeats => records.free += shop.plan.seats,
        Reset::KeepsTickets => records.free = shop.plan.seats,
    }
    StatusCode::OK
}
