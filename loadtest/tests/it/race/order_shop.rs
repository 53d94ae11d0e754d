//! A mock shop whose purchases hold a seat, and whose orders are then confirmed, cancelled or left to expire.
//! It has at most one fault. Barriers force each race, so they mirror how `loadtest race` numbers its buyers.

use std::collections::HashMap;
use std::mem;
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
/// The first and third of the `--buyers`, unless a cart comes before them.
const CONFIRMED_TWICE: usize = TWICE + 1;
const WITH_TABS: usize = TWICE + 3;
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
    /// Like `ConfirmationRace`, but a webhook finishes before a return page has read the status.
    ReturnPageRace,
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
    /// Each confirmation of a paid order charges again.
    ChargesEachConfirmation,
    /// A repeated purchase gets another order, which no confirmation fulfils.
    OrdersAgain,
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
    pub(super) has_carts: bool,
    /// The status of the confirmation that fulfils the first order.
    pub(super) first_fulfilment_status: u16,
    /// Each released seat goes to an earlier buyer who got "sold out".
    pub(super) has_waiting_list: bool,
    /// A released seat comes back only after this many buyers have got "sold out".
    pub(super) release_lag: usize,
    /// A late payment gets a seat that is free.
    pub(super) reseats_late_payment: bool,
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
    has_carts: false,
    first_fulfilment_status: 200,
    has_waiting_list: false,
    release_lag: 0,
    reseats_late_payment: false,
};

pub(super) struct Shop {
    pub(super) origin: String,
    pub(super) records: Mutex<Records>,
    spec: Spec,
    barriers: [Barrier; 4],
}

#[derive(Default)]
pub(super) struct Records {
    orders: Vec<Order>,
    /// Each key's order, and how many requests have had it.
    keys: HashMap<String, (usize, usize)>,
    taken: isize,
    /// The seats that are on their way back, and how many more rejections they wait for.
    lagging: (isize, usize),
    tickets: usize,
    charges: usize,
    /// The path and the headers of each confirmation and cancellation.
    pub(super) follow_ups: Vec<(String, HeaderMap)>,
    pub(super) highest_buyer: usize,
}

struct Order {
    buyer: usize,
    quantity: usize,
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
        let barriers = [4, 4, LIMIT + 2, 2].map(Barrier::new);
        let shop = Arc::new(Self { origin, records: Mutex::default(), spec, barriers });
        type Shared = State<Arc<Shop>>;
        let webhook = async |State(shop): Shared, headers, body: String| {
            let id = serde_json::from_str::<Value>(&body).unwrap()["order"].as_str().unwrap().to_owned();
            shop.confirm("/webhook", &id, headers).await
        };
        let routes = axum::Router::new()
            .route(
                "/orders/{buyer}",
                post(async |State(shop): Shared, Path(buyer), headers, body: String| {
                    shop.buy(buyer, body.parse().unwrap_or(1), headers).await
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

    async fn buy(&self, buyer: usize, quantity: usize, headers: HeaderMap) -> Reply {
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
        if self.has(Fault::LimitRace) && buyer == WITH_TABS + usize::from(self.spec.has_carts) {
            self.barriers[2].wait().await;
        } else {
            holds = holds_of_buyer();
        }

        let (id, copy) = match self.place(buyer, quantity, key, holds) {
            Ok(placed) => placed,
            Err(why) => return reply(self.spec.refusal, json!({ "error": why })),
        };
        if copy == 1 && (self.has(Fault::SellsToThirdClick) || self.has(Fault::ChargesThirdClick)) {
            tokio::time::sleep(PURCHASE_TIME).await;
        }
        // The id needs escaping, both in a URL and in JSON.
        reply(200, json!({ "order": { "id": format!("o/\"{}", 700 + id), "quantity": quantity } }))
    }

    /// Returns the order, and the number of this request among those with its key.
    fn place(
        &self,
        buyer: usize,
        quantity: usize,
        key: &str,
        holds: usize,
    ) -> Result<(usize, usize), &'static str> {
        let records = &mut *self.records.lock().unwrap();
        records.highest_buyer = records.highest_buyer.max(buyer);
        for id in 0..records.orders.len() {
            let order = &records.orders[id];
            if self.spec.expires && order.status == Status::Held && order.placed_at.elapsed() >= HOLD {
                (0..if self.has(Fault::ExpiresTwice) { 2 } else { 1 })
                    .for_each(|_| self.release(records, id));
            }
        }

        let mut copy = 1;
        if let Some((id, copies)) = records.keys.get_mut(key) {
            *copies += 1;
            copy = *copies;
            let is_in_gap = copy == 3 && records.orders[*id].confirmations == 0;
            records.charges += usize::from(is_in_gap && self.has(Fault::ChargesThirdClick));
            if self.has(Fault::OrdersAgain) && records.taken < self.spec.seats as isize {
                records.orders.push(Order { status: Status::Released, ..records.orders[*id] });
                return Ok((records.orders.len() - 1, copy));
            }
            if !(is_in_gap && self.has(Fault::SellsToThirdClick)) {
                return Ok((*id, copy));
            }
        }
        if holds >= LIMIT {
            return Err("you have reached the limit");
        }
        if !self.has_seats(records, quantity) {
            records.lagging.1 = records.lagging.1.saturating_sub(1);
            if records.lagging.1 == 0 {
                records.taken -= mem::take(&mut records.lagging.0);
            }
            return Err("sold out");
        }
        records.taken += quantity as isize;
        let placed_at = Instant::now();
        records.orders.push(Order {
            buyer,
            quantity,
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

    fn has_seats(&self, records: &Records, quantity: usize) -> bool {
        records.taken + quantity as isize <= self.spec.seats as isize
    }

    fn release(&self, records: &mut Records, id: usize) {
        let order = &mut records.orders[id];
        order.status = Status::Released;
        match (self.spec.release_lag, records.lagging) {
            _ if self.spec.has_waiting_list => records.tickets += order.quantity,
            (0, _) => records.taken -= order.quantity as isize,
            (lag, (0, _)) => records.lagging = (order.quantity as isize, lag),
            _ => records.lagging.0 += order.quantity as isize,
        }
    }

    /// Logs a request, and returns its order's index.
    fn receive(&self, path: &str, id: &str, headers: HeaderMap) -> usize {
        self.records.lock().unwrap().follow_ups.push((path.to_owned(), headers));
        id.strip_prefix("o/\"").unwrap().parse::<usize>().unwrap() - 700
    }

    async fn confirm(&self, path: &str, id: &str, headers: HeaderMap) -> Reply {
        let id = self.receive(path, id, headers);
        let (status, earlier_buyers, number) = {
            let order = &mut self.records.lock().unwrap().orders[id];
            order.confirmations += 1;
            let first = CONFIRMED_TWICE + usize::from(self.spec.has_carts);
            (order.status, order.buyer.checked_sub(first), order.confirmations)
        };
        match (self.spec.fault, earlier_buyers, number, path) {
            (Some(Fault::ConfirmationRace), Some(0), ..=4, _) => _ = self.barriers[0].wait().await,
            (Some(Fault::ReturnPageRace), Some(1), ..=2, "/thanks") => _ = self.barriers[3].wait().await,
            _ => {}
        }

        let records = &mut *self.records.lock().unwrap();
        let Order { quantity, was_fulfilled, .. } = records.orders[id];
        let is_reseated = self.spec.reseats_late_payment
            && status == Status::Released
            && !was_fulfilled
            && self.has_seats(records, quantity);
        records.taken += if is_reseated { quantity as isize } else { 0 };
        records.charges += usize::from(status == Status::Paid && self.has(Fault::ChargesEachConfirmation));
        let order = &mut records.orders[id];
        let fulfils = match self.spec.fault {
            Some(Fault::ReturnPageFulfils) if path == "/thanks" => status != Status::Released,
            Some(Fault::FulfilsLatePayment) => !order.was_fulfilled,
            Some(Fault::RevivesCancelledOrder) => status != Status::Paid,
            _ => status == Status::Held || is_reseated,
        };
        if !fulfils {
            return reply(self.spec.repeat_status, json!({ "ignored": true }));
        }
        records.tickets += quantity;
        records.charges += usize::from(!order.was_fulfilled);
        (order.status, order.was_fulfilled) = (Status::Paid, true);
        reply(if id == 0 { self.spec.first_fulfilment_status } else { 200 }, json!({ "received": true }))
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
        order.status = Status::Released;
        if self.spec.resells_cancelled {
            self.release(records, id);
        }
        reply(200, json!({ "cancelled": true }))
    }
}
