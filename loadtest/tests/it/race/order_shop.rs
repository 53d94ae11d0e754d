//! A mock shop whose purchases hold a seat, and whose orders are then confirmed, cancelled or left to expire.
//! It has at most one fault. Barriers force each race, so they mirror how `loadtest race` numbers its buyers.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use serde_json::{Value, json};
use tokio::sync::Barrier;

pub(super) const HOLD: Duration = Duration::from_secs(3);
pub(super) const LIMIT: usize = 2;
pub(super) const TWICE: usize = 3;
/// The first two of the `--buyers`.
const CONFIRMED_TWICE: usize = TWICE + 1;
const WITH_TABS: usize = TWICE + 2;
const PURCHASE_TIME: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    /// It stops a double click and a retry, but not a third copy while the purchase is in progress.
    SellsToThirdClick,
    ChargesThirdClick,
    /// It checks an order's status, and then fulfils it.
    ConfirmationRace,
    /// The return page fulfils an order, whatever its status.
    ReturnPageFulfils,
    CancellationRace,
    /// Each cancellation releases the seat.
    CancelsAgain,
    /// Two processes release each expired hold.
    ExpiresTwice,
    /// It fulfils each order that it has not fulfilled before.
    FulfilsLatePayment,
    /// It fulfils each order that is not paid at the moment.
    RevivesCancelledOrder,
    LimitRace,
}

/// The ways in which correct shops differ.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) seats: usize,
    pub(super) fault: Option<Fault>,
    /// The status of "sold out", and of "limit reached".
    pub(super) refusal: u16,
    /// The status for a repeated or late request.
    pub(super) repeat_status: u16,
    pub(super) counts_cancelled: bool,
    pub(super) resells_cancelled: bool,
    pub(super) cancels_unpaid: bool,
    pub(super) expires: bool,
    pub(super) counts_holds: bool,
}

pub(super) const RIGHT: Spec = Spec {
    seats: 20,
    fault: None,
    refusal: 409,
    repeat_status: 200,
    counts_cancelled: false,
    resells_cancelled: true,
    cancels_unpaid: true,
    expires: true,
    counts_holds: false,
};

pub(super) struct Shop {
    pub(super) origin: String,
    pub(super) records: Mutex<Records>,
    spec: Spec,
    barriers: [Barrier; 3],
}

#[derive(Default)]
pub(super) struct Records {
    orders: Vec<Order>,
    /// Each key's order, and how many requests have had it.
    keys: HashMap<String, (usize, usize)>,
    taken: isize,
    tickets: usize,
    charges: usize,
    /// The path and the headers of each confirmation and cancellation.
    pub(super) follow_ups: Vec<(String, HeaderMap)>,
    pub(super) highest_buyer: usize,
}

struct Order {
    buyer: usize,
    status: Status,
    was_fulfilled: bool,
    placed_at: Instant,
    confirmations: usize,
    cancellations: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Status {
    Held,
    Paid,
    Released,
}

type Reply = (StatusCode, String);

fn reply(status: u16, body: Value) -> Reply {
    (StatusCode::from_u16(status).unwrap(), body.to_string())
}

impl Shop {
    pub(super) async fn start(spec: Spec) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let barriers = [4, 4, LIMIT + 2].map(Barrier::new);
        let shop = Arc::new(Self { origin, records: Mutex::default(), spec, barriers });
        type Shared = State<Arc<Shop>>;
        let webhook = async |State(shop): Shared, headers, body: String| {
            let id = serde_json::from_str::<Value>(&body).unwrap()["order"].as_str().unwrap().to_owned();
            shop.confirm("/webhook", &id, headers).await
        };
        let routes = axum::Router::new()
            .route(
                "/orders/{buyer}",
                post(async |State(shop): Shared, Path(buyer), headers, _: String| {
                    shop.buy(buyer, headers).await
                }),
            )
            .route("/webhook", post(webhook))
            .route(
                "/thanks/{id}",
                get(async |State(shop): Shared, Path(id): Path<String>, headers| {
                    shop.confirm("/thanks", &id, headers).await
                }),
            )
            .route(
                "/cancel/{id}",
                post(async |State(shop): Shared, Path(id): Path<String>, headers| {
                    shop.cancel(&id, headers).await
                }),
            )
            .route("/stats", get(async |State(shop): Shared| shop.stats()))
            .route(
                "/reset",
                post(async |State(shop): Shared| *shop.records.lock().unwrap() = Records::default()),
            );
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        shop
    }

    fn has(&self, fault: Fault) -> bool {
        self.spec.fault == Some(fault)
    }

    fn stats(&self) -> String {
        let records = self.records.lock().unwrap();
        let tickets = if self.spec.counts_holds { records.taken as usize } else { records.tickets };
        json!({ "tickets": tickets, "charges": records.charges }).to_string()
    }

    async fn buy(&self, buyer: usize, headers: HeaderMap) -> Reply {
        let key = headers["idempotency-key"].to_str().unwrap();
        let holds_of_buyer = || {
            let records = self.records.lock().unwrap();
            records
                .orders
                .iter()
                .filter(|order| order.buyer == buyer && order.status != Status::Released)
                .count()
        };
        let mut holds = holds_of_buyer();
        if self.has(Fault::LimitRace) && buyer == WITH_TABS {
            self.barriers[2].wait().await;
        } else {
            holds = holds_of_buyer();
        }

        let (id, copy) = match self.place(buyer, key, holds) {
            Ok(placed) => placed,
            Err(why) => return reply(self.spec.refusal, json!({ "error": why })),
        };
        if copy == 1 && (self.has(Fault::SellsToThirdClick) || self.has(Fault::ChargesThirdClick)) {
            tokio::time::sleep(PURCHASE_TIME).await;
        }
        // The id needs escaping, both in a URL and in JSON.
        reply(200, json!({ "order": { "id": format!("o/\"{}", 700 + id) } }))
    }

    /// Returns the order, and the number of this request among those with its key.
    fn place(&self, buyer: usize, key: &str, holds: usize) -> Result<(usize, usize), &'static str> {
        let records = &mut *self.records.lock().unwrap();
        records.highest_buyer = records.highest_buyer.max(buyer);
        for order in &mut records.orders {
            if self.spec.expires && order.status == Status::Held && order.placed_at.elapsed() >= HOLD {
                order.status = Status::Released;
                records.taken -= if self.has(Fault::ExpiresTwice) { 2 } else { 1 };
            }
        }

        let mut copy = 1;
        if let Some((id, copies)) = records.keys.get_mut(key) {
            *copies += 1;
            copy = *copies;
            let is_in_gap = copy == 3 && records.orders[*id].confirmations == 0;
            records.charges += usize::from(is_in_gap && self.has(Fault::ChargesThirdClick));
            if !(is_in_gap && self.has(Fault::SellsToThirdClick)) {
                return Ok((*id, copy));
            }
        }
        if holds >= LIMIT {
            return Err("you have reached the limit");
        }
        if records.taken >= self.spec.seats as isize {
            return Err("sold out");
        }
        records.taken += 1;
        let placed_at = Instant::now();
        records.orders.push(Order {
            buyer,
            status: Status::Held,
            was_fulfilled: false,
            placed_at,
            confirmations: 0,
            cancellations: 0,
        });
        let id = records.orders.len() - 1;
        records.keys.entry(key.to_owned()).or_insert((id, 1));
        Ok((id, copy))
    }

    /// Logs a request, and returns its order's index.
    fn receive(&self, path: &str, id: &str, headers: HeaderMap) -> usize {
        self.records.lock().unwrap().follow_ups.push((path.to_owned(), headers));
        id.strip_prefix("o/\"").unwrap().parse::<usize>().unwrap() - 700
    }

    async fn confirm(&self, path: &str, id: &str, headers: HeaderMap) -> Reply {
        let id = self.receive(path, id, headers);
        let (status, is_racing) = {
            let order = &mut self.records.lock().unwrap().orders[id];
            order.confirmations += 1;
            (order.status, order.buyer == CONFIRMED_TWICE && order.confirmations <= 4)
        };
        if is_racing && self.has(Fault::ConfirmationRace) {
            self.barriers[0].wait().await;
        }

        let records = &mut *self.records.lock().unwrap();
        let order = &mut records.orders[id];
        let fulfils = match self.spec.fault {
            Some(Fault::ReturnPageFulfils) if path == "/thanks" => status != Status::Released,
            Some(Fault::FulfilsLatePayment) => !order.was_fulfilled,
            Some(Fault::RevivesCancelledOrder) => status != Status::Paid,
            _ => status == Status::Held,
        };
        if !fulfils {
            return reply(self.spec.repeat_status, json!({ "ignored": true }));
        }
        records.tickets += 1;
        records.charges += usize::from(!order.was_fulfilled);
        (order.status, order.was_fulfilled) = (Status::Paid, true);
        reply(200, json!({ "received": true }))
    }

    async fn cancel(&self, id: &str, headers: HeaderMap) -> Reply {
        let id = self.receive("/cancel", id, headers);
        let (status, is_racing) = {
            let order = &mut self.records.lock().unwrap().orders[id];
            order.cancellations += 1;
            (order.status, id == 0 && order.cancellations <= 4)
        };
        if is_racing && self.has(Fault::CancellationRace) {
            self.barriers[1].wait().await;
        }

        let records = &mut *self.records.lock().unwrap();
        match status {
            Status::Held if !self.spec.cancels_unpaid => return reply(409, json!({ "error": "not paid" })),
            Status::Released if !self.has(Fault::CancelsAgain) => {
                return reply(self.spec.repeat_status, json!({ "ignored": true }));
            }
            _ => {}
        }
        let order = &mut records.orders[id];
        records.tickets -= usize::from(order.status == Status::Paid && !self.spec.counts_cancelled);
        records.taken -= isize::from(self.spec.resells_cancelled);
        order.status = Status::Released;
        reply(200, json!({ "cancelled": true }))
    }
}
