//! A configurable mock shop. It forces its races with barriers, and its records are the ground truth.
//!
//! `loadtest race` sends two concurrent groups of buyers: the *crowd* buys all but the last seat, and the
//! *rush* is the final burst, which competes for the rest.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::extract::{Path, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{any, get};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tokio::sync::Barrier;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Stock {
    Correct,
    /// All buyers of the rush read the stock before one of them writes.
    Race,
    /// Like `Race`, but for two buyers. With named seats, only one seat is then sold twice.
    SmallRace,
    /// Allows one ticket too many (per seat, with named seats). The number of successful purchases can still
    /// be right, if one has two tickets.
    OneTooMany,
    /// The two copies of a double click take one seat, even if each gets a ticket.
    LosesUpdates,
    OneTooFew,
    Empty,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Keys {
    Replays,
    ReplaysWith200,
    ChecksStockFirst,
    RefusesRepeats,
    Race,
    Ignores,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Ids {
    Plain,
    BesideProduct,
    Huge,
    List,
    UnusualName,
    Location,
    Text,
    Page,
    OnlyTheBuyer,
    Nothing,
    SeatsLeft,
    GraphQl,
    /// A sentence, and a booking code without a digit.
    Letters,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Refusal {
    /// The body has only a numeric error code.
    Code,
    Status(u16),
    Page,
    Redirect,
    OkInOtherWords,
    GraphQl,
    Sentence,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Trouble {
    None,
    /// It rejects each purchase that overlaps another one.
    Optimistic,
    /// It rejects each purchase's first attempt with 429.
    LimitsRate,
    /// It processes each purchase's first attempt, but returns 503.
    LosesAnswers,
    /// In the rush, it sells and then closes the connection.
    Crashes,
    /// It returns 500 for exactly the oversold tickets.
    HidesOversell,
    /// It confirms every order in the rush, and later drops those without a seat. `/count` lags by one read.
    Queues,
    /// It returns 500 after each sale.
    FailsAfterSale,
    /// Like `FailsAfterSale`, but only in the rush.
    FailsAfterSaleInRush,
    /// Only one buyer of the rush gets past its protection against bots. The others get this status.
    StopsBots(u16),
}

/// What `/count` counts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Rows {
    Tickets,
    /// A second buyer of a seat overwrites the first.
    OnePerSeat,
    /// Rejected buyers also have a row.
    WithWaitingList,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ShopSpec {
    pub(crate) seats: usize,
    /// How many more buyers than seats the run has.
    pub(crate) extra_buyers: usize,
    pub(crate) has_named_seats: bool,
    pub(crate) stock: Stock,
    pub(crate) keys: Keys,
    pub(crate) ids: Ids,
    /// The name of a field that gets a random value in each JSON response.
    pub(crate) noise: Option<&'static str>,
    /// Whether a sale in JSON names its own seat, and a row, a price and a quantity that all sales share.
    pub(crate) has_details: bool,
    pub(crate) refusal: Refusal,
    pub(crate) trouble: Trouble,
    pub(crate) rows: Rows,
    pub(crate) sale_status: u16,
    /// The seed of the random words in its responses.
    pub(crate) language: u64,
}

pub(crate) const CORRECT: ShopSpec = ShopSpec {
    seats: 5,
    extra_buyers: 3,
    has_named_seats: false,
    stock: Stock::Correct,
    keys: Keys::Replays,
    ids: Ids::Plain,
    noise: None,
    has_details: false,
    refusal: Refusal::Status(409),
    trouble: Trouble::None,
    rows: Rows::Tickets,
    sale_status: 201,
    language: 0,
};

impl ShopSpec {
    pub(crate) fn buyers(self) -> usize {
        self.seats + self.extra_buyers
    }

    pub(crate) fn words_of_refusal(self) -> String {
        [1, 2, 3].map(|at| word(self.language * 4 + at)).join(" ")
    }

    /// Whether this buyer sends a duplicate. With fewer than five seats, there is no lone purchase, and the
    /// first buyer is numbered after the rush.
    fn clicks_twice(self, buyer: usize) -> bool {
        match self.seats {
            2..=4 => buyer == self.buyers() + 2,
            5 => buyer == 1,
            _ => buyer < self.twice(),
        }
    }

    /// The default of `--twice`.
    fn twice(self) -> usize {
        if self.seats < 6 { (self.seats - 1).min(1) } else { (self.seats - 1) / 2 }
    }
}

#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) buyer: usize,
    pub(crate) seat: usize,
    pub(crate) key: String,
    pub(crate) method: Method,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

pub(crate) struct Shop {
    pub(crate) origin: String,
    pub(crate) url: String,
    pub(crate) headers_of_count: Mutex<HeaderMap>,
    pub(crate) requests: Mutex<Vec<Request>>,
    spec: ShopSpec,
    tickets: Mutex<Vec<Request>>,
    has_confirmed: AtomicBool,
    previous_rows: AtomicUsize,
    pair: Barrier,
    /// The size of the crowd, and the barrier for the other buyers.
    groups: Mutex<Option<Arc<(usize, Barrier)>>>,
    resets: AtomicUsize,
    last_troubled_round: AtomicUsize,
}

enum Outcome {
    Sold(usize),
    Repeated(usize),
    Refused,
}

impl Shop {
    pub(crate) async fn start(spec: ShopSpec) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let seat = if spec.has_named_seats { "{seat}" } else { "0" };
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let url = format!("{origin}/buy/{{buyer}}/{seat}");
        let (requests, tickets, headers_of_count, has_confirmed, previous_rows, groups) = Default::default();
        let shop = Arc::new(Self {
            origin,
            url,
            headers_of_count,
            requests,
            spec,
            tickets,
            has_confirmed,
            previous_rows,
            pair: Barrier::new(2),
            groups,
            resets: AtomicUsize::new(0),
            last_troubled_round: AtomicUsize::new(usize::MAX),
        });
        let login = async |Path(user): Path<String>| [("set-cookie", format!("user{user}=1; Path=/"))];
        let routes = axum::Router::new()
            .route("/buy/{buyer}/{seat}", any(answer))
            .route("/login/{user}", any(login))
            .route("/count", get(async |State(shop): State<Arc<Self>>| (100 + shop.rows()).to_string()))
            .route("/reset", any(async |State(shop): State<Arc<Self>>| shop.reset()))
            .route("/stock", get(stock))
            .route("/orders/{id}", get(async || page("Thank you")))
            .route("/basket", get(async move || page(&spec.words_of_refusal())));
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        shop
    }

    pub(crate) fn flags(&self) -> String {
        format!("{} --seats {} --buyers {}", self.url, self.spec.seats, self.spec.buyers())
    }

    pub(crate) fn sold(&self) -> usize {
        self.tickets.lock().unwrap().len()
    }

    /// Whether any buyer has received a sale confirmation.
    pub(crate) fn has_confirmed(&self) -> bool {
        self.has_confirmed.load(Ordering::Relaxed)
    }

    pub(crate) fn end_trouble_after(&self, round: usize) {
        self.last_troubled_round.store(round, Ordering::Relaxed);
    }

    fn trouble(&self) -> Trouble {
        let has_ended = self.round() > self.last_troubled_round.load(Ordering::Relaxed);
        if has_ended { Trouble::None } else { self.spec.trouble }
    }

    fn reset(&self) {
        self.requests.lock().unwrap().clear();
        self.tickets.lock().unwrap().clear();
        *self.groups.lock().unwrap() = None;
        self.previous_rows.store(0, Ordering::Relaxed);
        self.resets.fetch_add(1, Ordering::Relaxed);
    }

    /// In round 0, all buyers come one by one. Round 2 has no crowd. A run without a reset is like round 1.
    fn round(&self) -> usize {
        self.resets.load(Ordering::Relaxed).checked_sub(1).unwrap_or(1)
    }

    fn rows(&self) -> usize {
        let ShopSpec { rows, seats, has_named_seats, .. } = self.spec;
        match rows {
            Rows::Tickets if self.spec.trouble == Trouble::Queues => {
                self.previous_rows.swap(self.sold(), Ordering::Relaxed)
            }
            Rows::Tickets => self.sold(),
            Rows::OnePerSeat if has_named_seats => (1..=seats).filter(|&seat| self.taken(seat) > 0).count(),
            Rows::OnePerSeat => self.sold().min(seats),
            Rows::WithWaitingList => {
                let buyers: HashSet<_> =
                    self.requests.lock().unwrap().iter().map(|request| request.buyer).collect();
                buyers.len() + self.second_tickets()
            }
        }
    }

    pub(crate) fn is_oversold(&self) -> bool {
        let seats: HashSet<_> = self.tickets.lock().unwrap().iter().map(|ticket| ticket.seat).collect();
        self.sold() > if self.spec.has_named_seats { seats.len() } else { self.spec.seats }
    }

    pub(crate) fn second_tickets(&self) -> usize {
        let keys: HashSet<_> = self.tickets.lock().unwrap().iter().map(|ticket| ticket.key.clone()).collect();
        self.sold() - keys.len()
    }

    /// The seats that the shop believes to be taken.
    fn taken(&self, seat: usize) -> usize {
        let tickets = self.tickets.lock().unwrap();
        let mut buyers: Vec<_> =
            tickets.iter().filter(|ticket| ticket.seat == seat).map(|ticket| ticket.buyer).collect();
        if self.spec.stock == Stock::LosesUpdates {
            buyers.dedup_by(|one, other| one == other && self.spec.clicks_twice(*one));
        }
        buyers.len()
    }

    fn has_seat(&self, seat: usize) -> bool {
        let ShopSpec { seats, stock, has_named_seats, .. } = self.spec;
        let capacity = if has_named_seats { 1 } else { seats };
        let taken = self.taken(seat);
        match stock {
            Stock::Empty => false,
            Stock::OneTooMany => taken <= capacity,
            Stock::OneTooFew => taken < capacity && self.sold() + 1 < seats,
            _ => taken < capacity,
        }
    }

    /// Returns a buyer's position in the rush, from 1. It is 0 in the crowd, and `None` for a buyer in
    /// neither group.
    fn place(&self, buyer: usize) -> Option<usize> {
        let number = buyer.saturating_sub(self.spec.twice());
        let is_in_group = self.round() > 0 && (1..=self.spec.buyers()).contains(&number);
        is_in_group.then(|| number.saturating_sub(self.groups().0))
    }

    /// Computed lazily by the first request of the crowd or the rush, when the earlier buyers are known.
    fn groups(&self) -> Arc<(usize, Barrier)> {
        let mut groups = self.groups.lock().unwrap();
        let requests = self.requests.lock().unwrap();
        let with_crowd = |crowd| Arc::new((crowd, Barrier::new(self.spec.buyers() - crowd)));
        let groups = groups.get_or_insert_with(|| {
            let buyers: HashSet<_> = requests.iter().map(|request| request.buyer).collect();
            with_crowd(if self.round() == 2 { 0 } else { self.spec.seats.saturating_sub(buyers.len()) })
        });
        // With named seats, the crowd can have extra buyers. Only the rush requests seat 1.
        for request in requests.iter().filter(|request| self.spec.has_named_seats && request.seat > 1) {
            let number = request.buyer.saturating_sub(self.spec.twice());
            if number > groups.0 && number <= self.spec.buyers() {
                *groups = with_crowd(number);
            }
        }
        Arc::clone(groups)
    }

    fn is_in_rush(&self, buyer: usize, attempt: usize) -> bool {
        attempt == 1 && self.place(buyer) > Some(0)
    }

    async fn buy(&self, request: &Request, attempt: usize) -> Outcome {
        let (ShopSpec { stock, keys, .. }, place) = (self.spec, self.place(request.buyer));
        let trouble = self.trouble();
        let find = || self.tickets.lock().unwrap().iter().position(|ticket| ticket.key == request.key);
        let (found_before, had_seat) = (find(), self.has_seat(request.seat));
        let is_in_rush = self.is_in_rush(request.buyer, attempt);
        let is_in_pair = self.round() > 0 && attempt <= 2 && self.spec.clicks_twice(request.buyer);
        if is_in_rush && !matches!(trouble, Trouble::StopsBots(_)) {
            self.groups().1.wait().await;
        } else if is_in_pair && trouble != Trouble::LimitsRate {
            self.pair.wait().await;
        }
        let is_in_crowd = attempt == 1 && place == Some(0) && self.groups().0 > 1;
        if trouble == Trouble::Optimistic && (is_in_rush || is_in_crowd || (is_in_pair && attempt == 2)) {
            return Outcome::Refused;
        }
        // The test has one thread, so the rest is atomic.
        let is_stale = stock == Stock::Race || (stock == Stock::SmallRace && is_in_rush && place <= Some(2));
        let has_seat = if is_stale { had_seat } else { self.has_seat(request.seat) };
        let found = match keys {
            Keys::Ignores => None,
            Keys::Race => found_before,
            Keys::ChecksStockFirst => find().filter(|_| has_seat),
            _ => find(),
        };
        match found {
            Some(at) => Outcome::Repeated(at + 1),
            None if has_seat => {
                self.tickets.lock().unwrap().push(request.clone());
                Outcome::Sold(self.sold())
            }
            None => Outcome::Refused,
        }
    }

    fn sale(&self, status: u16, id: usize, request: &Request) -> Response {
        self.has_confirmed.store(true, Ordering::Relaxed);
        let mut body = match self.spec.ids {
            Ids::Plain => json!({ "id": id, "sold_out": false }),
            Ids::BesideProduct => json!({ "product": { "id": "p1" }, "order": { "id": id } }),
            Ids::Huge => json!({ "ticketId": (1_u64 << 60) + id as u64 }),
            Ids::List => json!({ "tickets": [{ "code": format!("T-{id}"), "price": 49 }] }),
            Ids::UnusualName => json!({ "localizador": format!("ZX{}", 7919 * id), "event_id": 12 }),
            Ids::OnlyTheBuyer => json!({ "user_id": request.buyer, "key": request.key }),
            Ids::SeatsLeft => json!({ "left": self.spec.seats.saturating_sub(self.taken(request.seat)) }),
            Ids::GraphQl => json!({ "data": { "buy": { "id": id.to_string() } } }),
            Ids::Letters => {
                json!({ "message": word(self.spec.language * 4), "code": word(u64::MAX - id as u64) })
            }
            Ids::Location => {
                return (code(status), [("location", format!("/t/{}", 50 + id))]).into_response();
            }
            Ids::Text => return format!("You have ticket #{id}.").into_response(),
            Ids::Page => return Redirect::to(&format!("/orders/{id}")).into_response(),
            Ids::Nothing => return StatusCode::NO_CONTENT.into_response(),
        };
        if self.spec.has_details {
            let seat = if self.spec.has_named_seats { request.seat } else { id };
            body["details"] = json!({ "seat": seat, "row": 3, "price_per_seat": 49, "seats": 1 });
        }
        self.json(status, body)
    }

    fn refusal(&self) -> Response {
        let words = self.spec.words_of_refusal();
        match self.spec.refusal {
            Refusal::GraphQl => {
                self.json(200, json!({ "data": { "buy": null }, "errors": [{ "message": words }] }))
            }
            Refusal::Sentence => words.into_response(),
            Refusal::Code => self.json(400, json!({ "code": 2 })),
            Refusal::Status(status) => self.json(status, json!({ "message": words })),
            Refusal::Page => (StatusCode::FORBIDDEN, page("No \x1b[2Jentry")).into_response(),
            Refusal::Redirect => Redirect::to("/basket").into_response(),
            Refusal::OkInOtherWords => self.json(200, json!({ "result": words })),
        }
    }

    fn json(&self, status: u16, mut body: serde_json::Value) -> Response {
        if let Some(name) = self.spec.noise {
            body[name] = format!("0{:x}", rand::random::<u64>()).into();
        }
        (code(status), body.to_string()).into_response()
    }
}

async fn answer(
    State(shop): State<Arc<Shop>>,
    Path((buyer, seat)): Path<(usize, usize)>,
    method: Method,
    headers: HeaderMap,
    body: String,
) -> Response {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let request = Request { buyer, seat, key, method, headers, body };
    shop.requests.lock().unwrap().push(request.clone());
    let place = shop.place(buyer);
    let attempt = shop.requests.lock().unwrap().iter().filter(|other| other.key == request.key).count();
    let ShopSpec { keys, sale_status, .. } = shop.spec;
    let trouble = shop.trouble();
    if trouble == Trouble::LimitsRate && attempt == 1 {
        return code(429).into_response();
    }
    if let Trouble::StopsBots(status) = trouble
        && shop.is_in_rush(buyer, 1)
    {
        if attempt == 1 {
            shop.groups().1.wait().await;
        }
        if place > Some(1) {
            let has_codes = matches!(shop.spec.refusal, Refusal::Code);
            return shop
                .json(status, if has_codes { json!({ "code": 1 }) } else { json!({ "captcha": "needed" }) });
        }
    }
    let fails = trouble == Trouble::FailsAfterSale
        || (trouble == Trouble::FailsAfterSaleInRush && shop.is_in_rush(buyer, 1));
    match shop.buy(&request, attempt).await {
        Outcome::Sold(_) | Outcome::Repeated(_) if fails => code(500).into_response(),
        _ if trouble == Trouble::LosesAnswers && attempt == 1 => code(503).into_response(),
        // Kills the connection's task without printing a panic message.
        Outcome::Sold(_) if trouble == Trouble::Crashes && shop.is_in_rush(buyer, attempt) => {
            std::panic::resume_unwind(Box::new(()))
        }
        Outcome::Sold(_) if trouble == Trouble::HidesOversell && shop.is_oversold() => {
            code(500).into_response()
        }
        Outcome::Repeated(_) if keys == Keys::RefusesRepeats => {
            shop.json(409, json!({ "error": "duplicate" }))
        }
        Outcome::Repeated(id) if keys == Keys::ReplaysWith200 => shop.sale(200, id, &request),
        Outcome::Sold(id) | Outcome::Repeated(id) => shop.sale(sale_status, id, &request),
        Outcome::Refused if trouble == Trouble::Queues && shop.is_in_rush(buyer, attempt) => {
            shop.sale(sale_status, 1000 + buyer, &request)
        }
        Outcome::Refused => shop.refusal(),
    }
}

async fn stock(State(shop): State<Arc<Shop>>, headers: HeaderMap) -> String {
    *shop.headers_of_count.lock().unwrap() = headers;
    json!({ "seats": shop.spec.seats, "sold": shop.sold() }).to_string()
}

fn word(seed: u64) -> String {
    let mut random = SmallRng::seed_from_u64(seed);
    (0..7).map(|_| random.random_range('a'..='z')).collect()
}

fn page(title: &str) -> Html<String> {
    Html(format!("<!DOCTYPE html><title>\n{title}</title><input name=csrf value={}>", rand::random::<u64>()))
}

fn code(status: u16) -> StatusCode {
    StatusCode::from_u16(status).unwrap()
}
