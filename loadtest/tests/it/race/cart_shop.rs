//! A mock shop with carts and payments. It forces its race with a barrier, and its records are the ground
//! truth. The *rush* is the final burst of `loadtest race`.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use serde_json::json;
use tokio::sync::Barrier;

/// How the shop decides whether a cart fits.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Stock {
    Correct,
    /// Correct, and a cart gets the seats that are left.
    FillsInPart,
    /// Correct, but it rejects all carts.
    OnePerOrder,
    /// Correct, but it rejects the whole rush.
    Optimistic,
    /// It sells one seat, whatever the quantity.
    IgnoresQuantity,
    /// It rejects the rush, and every cart but the first.
    StopsSellingCarts,
    /// All buyers of the rush check the stock before one of them writes.
    Race,
    /// It sells while `available > 0`.
    WrongRepair,
    /// Like `Race`, but it then also requires `available > 0`. Only concurrent carts show this.
    WrongRepairAfterCheck,
    /// Like `WrongRepair`, but it rejects the whole rush. Only a lone cart shows this.
    OptimisticWrongRepair,
    /// Its stock is correct, but it ignores the idempotency key of a cart.
    SellsRepeatedCarts,
}

/// When the shop takes money.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Money {
    Once,
    /// It charges each buyer first, and refunds the losers this long after `/charges` has shown them.
    RefundsAfter(Duration),
    ChargesRepeats,
    ChargesRepeatedCarts,
    /// One buyer without a ticket stays charged.
    ChargesALoser,
    /// The first purchase is not charged.
    MissesOne,
}

/// What the responses look like.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Style {
    /// JSON with the quantity, the price and the free seats. A 409 names the free seats, or says "sold out".
    Order,
    /// JSON with a list of numbered seats.
    Seats,
    /// Like `Seats`, but each cart's second seat is number 1.
    SharedSeat,
    /// Always 200, with a sentence about the "ticket" or "tickets", or "Sold out".
    Sentence,
    /// Like `Sentence`, but a rejected cart gets some of a sale's words.
    MisleadingSentence,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) seats: usize,
    pub(super) stock: Stock,
    pub(super) money: Money,
    pub(super) style: Style,
}

pub(super) const RIGHT: Spec =
    Spec { seats: 10, stock: Stock::Correct, money: Money::Once, style: Style::Order };
const REPEATERS: usize = 2;

pub(super) struct Shop {
    pub(super) origin: String,
    pub(super) records: Mutex<Records>,
    spec: Spec,
}

#[derive(Default)]
pub(super) struct Records {
    /// By idempotency key.
    pub(super) orders: HashMap<String, Order>,
    pub(super) charges: usize,
    /// The quantity and the free seats of each request, in each round.
    pub(super) rounds: Vec<Vec<(usize, usize)>>,
    refunds_due: usize,
    refunds_shown_at: Option<Instant>,
    has_charged_a_loser: bool,
    crowd: HashSet<usize>,
    rush: Option<Arc<Barrier>>,
}

#[derive(Clone, Copy)]
pub(super) struct Order {
    id: usize,
    first_seat: usize,
    seats: usize,
}

impl Records {
    pub(super) fn sold(&self) -> usize {
        self.orders.values().map(|order| order.seats).sum()
    }

    fn has_cart(&self) -> bool {
        self.orders.values().any(|order| order.seats > 1)
    }
}

impl Shop {
    pub(super) async fn start(spec: Spec) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let records = Mutex::new(Records { rounds: vec![Vec::new()], ..Records::default() });
        let shop = Arc::new(Self { origin, records, spec });
        let count = |read: fn(&Records) -> usize| {
            get(async move |State(shop): State<Arc<Self>>| read(&shop.records.lock().unwrap()).to_string())
        };
        let routes = axum::Router::new()
            .route("/buy/{buyer}/{quantity}", post(handle_purchase))
            .route("/buy", post(handle_json_purchase))
            .route("/seats", count(Records::sold))
            .route("/orders", count(|records| records.orders.len()))
            .route("/charges", get(handle_charges))
            .route("/reset", post(handle_reset));
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        shop
    }

    /// Returns the arguments of `loadtest race`. `quantity` is a number or the placeholder.
    pub(super) fn flags(&self, quantity: &str) -> String {
        let (origin, seats, buyers) = (&self.origin, self.spec.seats, self.buyers());
        format!("{origin}/buy/{{buyer}}/{quantity} --seats {seats} --buyers {buyers} --twice {REPEATERS}")
    }

    fn buyers(&self) -> usize {
        self.spec.seats + 4
    }

    fn free(&self, records: &Records) -> usize {
        self.spec.seats.saturating_sub(records.sold())
    }

    /// Returns the barrier if this buyer is in the rush, which begins when only the last seats are free. A
    /// run with a reset has no forced race.
    fn rush_of(&self, buyer: usize) -> Option<Arc<Barrier>> {
        let mut records = self.records.lock().unwrap();
        if records.rounds.len() > 1 || !(REPEATERS + 1..=REPEATERS + self.buyers()).contains(&buyer) {
            return None;
        }
        if self.free(&records) > if records.has_cart() { 3 } else { 1 } {
            records.crowd.insert(buyer);
            return None;
        }
        let size = self.buyers() - records.crowd.len();
        Some(Arc::clone(records.rush.get_or_insert_with(|| Arc::new(Barrier::new(size)))))
    }

    /// Returns how many seats a new purchase gets.
    fn seats_for(&self, records: &Records, quantity: usize, free_before: usize, is_in_rush: bool) -> usize {
        let free = self.free(records);
        let fits = match self.spec.stock {
            Stock::FillsInPart => return quantity.min(free),
            Stock::IgnoresQuantity => return free.min(1),
            Stock::Correct | Stock::SellsRepeatedCarts => quantity <= free,
            Stock::OnePerOrder => quantity == 1 && free > 0,
            Stock::Optimistic => quantity <= free && !is_in_rush,
            Stock::StopsSellingCarts => free > 0 && !is_in_rush && (quantity == 1 || !records.has_cart()),
            Stock::Race => quantity <= free_before,
            Stock::WrongRepair => free > 0,
            Stock::WrongRepairAfterCheck => quantity <= free_before && free > 0,
            Stock::OptimisticWrongRepair => free > 0 && !is_in_rush,
        };
        if fits { quantity } else { 0 }
    }

    fn sale(&self, order: Order, free: usize) -> Response {
        let Order { id, first_seat, seats } = order;
        let mut numbers: Vec<_> = (first_seat..first_seat + seats).collect();
        if self.spec.style == Style::SharedSeat && seats > 1 {
            numbers[1] = 1;
        }
        let body = match self.spec.style {
            Style::Order => json!({ "id": id, "seats": seats, "total": 49 * seats, "left": free }),
            Style::Seats | Style::SharedSeat => {
                let tickets: Vec<_> = numbers.iter().map(|seat| json!({ "seat": seat })).collect();
                json!({ "order": id, "tickets": tickets })
            }
            Style::Sentence | Style::MisleadingSentence => {
                let ending = if seats > 1 { "s" } else { "" };
                return format!("Booked {seats} ticket{ending}, order {id}").into_response();
            }
        };
        (StatusCode::CREATED, body.to_string()).into_response()
    }

    fn rejection(&self, quantity: usize, free: usize) -> Response {
        let is_too_large = quantity > free && free > 0;
        match self.spec.style {
            Style::MisleadingSentence if is_too_large => "Booked 0 tickets, order fewer".into_response(),
            Style::Sentence | Style::MisleadingSentence => "Sold out".into_response(),
            Style::Order if is_too_large => {
                (StatusCode::CONFLICT, json!({ "error": format!("only {free} left") }).to_string())
                    .into_response()
            }
            _ => (StatusCode::CONFLICT, json!({ "error": "sold out" }).to_string()).into_response(),
        }
    }
}

async fn handle_purchase(
    State(shop): State<Arc<Shop>>,
    Path((buyer, quantity)): Path<(usize, usize)>,
    headers: HeaderMap,
    _body: String,
) -> Response {
    let mut key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let is_repeat = shop.records.lock().unwrap().orders.contains_key(&key);
    if is_repeat && quantity > 1 && shop.spec.stock == Stock::SellsRepeatedCarts {
        key += " again";
    }
    let free_before = shop.free(&shop.records.lock().unwrap());
    let rush = shop.rush_of(buyer);
    if let Some(barrier) = &rush {
        barrier.wait().await;
    }

    let mut records = shop.records.lock().unwrap();
    let free = shop.free(&records);
    records.rounds.last_mut().unwrap().push((quantity, free));
    if let Some(&order) = records.orders.get(&key) {
        let charges_again = match shop.spec.money {
            Money::ChargesRepeatedCarts => quantity > 1,
            money => money == Money::ChargesRepeats,
        };
        records.charges += usize::from(charges_again);
        return shop.sale(order, shop.spec.seats.saturating_sub(order.first_seat + order.seats - 1));
    }

    let seats = shop.seats_for(&records, quantity, free_before, rush.is_some());
    if seats == 0 {
        match shop.spec.money {
            Money::RefundsAfter(_) => {
                records.charges += 1;
                records.refunds_due += 1;
            }
            Money::ChargesALoser if !records.has_charged_a_loser => {
                records.charges += 1;
                records.has_charged_a_loser = true;
            }
            _ => {}
        }
        return shop.rejection(quantity, free);
    }
    records.charges += usize::from(shop.spec.money != Money::MissesOne || !records.orders.is_empty());
    let order = Order { id: 500 + records.orders.len(), first_seat: records.sold() + 1, seats };
    records.orders.insert(key, order);
    shop.sale(order, shop.free(&records))
}

async fn handle_json_purchase(shop: State<Arc<Shop>>, headers: HeaderMap, body: String) -> Response {
    let cart: serde_json::Value = serde_json::from_str(&body).unwrap();
    let [buyer, quantity] = ["user", "quantity"].map(|name| cart[name].as_u64().unwrap() as usize);
    handle_purchase(shop, Path((buyer, quantity)), headers, body).await
}

/// The count starts at 70, as if the table had older rows.
async fn handle_charges(State(shop): State<Arc<Shop>>) -> String {
    let mut records = shop.records.lock().unwrap();
    if let (Money::RefundsAfter(delay), Some(shown_at)) = (shop.spec.money, records.refunds_shown_at)
        && shown_at.elapsed() >= delay
    {
        records.charges -= std::mem::take(&mut records.refunds_due);
    }
    if records.refunds_due > 0 {
        records.refunds_shown_at.get_or_insert_with(Instant::now);
    }
    json!({ "kept": 70 + records.charges }).to_string()
}

async fn handle_reset(State(shop): State<Arc<Shop>>) {
    let mut records = shop.records.lock().unwrap();
    records.orders.clear();
    records.rounds.push(Vec::new());
}
