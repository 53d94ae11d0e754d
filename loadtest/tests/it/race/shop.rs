//! A configurable mock shop. It forces its races with barriers, and its records are the ground truth.
//!
//! `loadtest race` sends two concurrent groups of buyers: the *crowd* buys all but the last seat, and the
//! *rush* is the final burst, which competes for the rest. Before both groups, some buyers
//! *double-click*: they send two copies of a purchase with the same idempotency key.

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

/// With `--reset`, this round comes first. It checks the reset, and its buyers come one at a time.
const RESET_CHECK_ROUND: usize = 0;
/// In this round, the crowd's buyers join the rush.
const ROUND_WITHOUT_CROWD: usize = 2;

/// How the shop keeps track of its free seats.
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
    /// Never sells its last seat.
    OneTooFew,
    /// Rejects every purchase.
    Empty,
}

/// How the shop treats a purchase whose idempotency key already has a ticket.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Keys {
    /// Returns the same ticket.
    Replays,
    /// Returns the same ticket, with 200 instead of the usual status.
    ReplaysWith200,
    /// Returns the same ticket only while a seat is free.
    ChecksStockFirst,
    /// Returns 409.
    RefusesRepeats,
    /// Both copies of a double click look up the key before either one stores it.
    Race,
    /// Treats it as a new purchase.
    Ignores,
}

/// How a sale's response identifies the ticket.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Ids {
    /// A top-level `id` field.
    Plain,
    /// An order id, beside a product id that all sales share.
    BesideProduct,
    /// An integer too large for a JavaScript number to hold exactly.
    Huge,
    /// A code in a list of tickets.
    List,
    /// A field whose name does not suggest an id.
    UnusualName,
    /// The `Location` header.
    Location,
    /// A number in a plain-text sentence.
    Text,
    /// A redirect to the order's page.
    Page,
    /// No id: the body repeats the buyer and the key.
    OnlyTheBuyer,
    /// No id: the response has no body.
    Nothing,
    /// No id: the body has the number of free seats.
    SeatsLeft,
    /// An id nested in a GraphQL result.
    GraphQl,
    /// A sentence, and a booking code without a digit.
    Letters,
}

/// How the shop says "sold out".
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Refusal {
    /// The body has only a numeric error code.
    Code,
    /// A JSON message with this status.
    Status(u16),
    /// An HTML page with status 403, whose title contains a terminal escape sequence.
    Page,
    /// A redirect to the basket.
    Redirect,
    /// JSON with status 200.
    OkInOtherWords,
    /// A GraphQL error with status 200.
    GraphQl,
    /// Plain text with status 200.
    Sentence,
}

/// A behaviour of the shop that makes its responses harder to judge.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Trouble {
    None,
    /// It rejects concurrent purchases: first attempts in the crowd and the rush, and a second click.
    Optimistic,
    /// It rejects each purchase's first attempt with 429.
    LimitsRate,
    /// It processes each purchase's first attempt, but returns 503.
    LosesResponses,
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

/// The behaviour of a [`Shop`]. Tests usually change a few fields of [`CORRECT`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShopSpec {
    pub(crate) seats: usize,
    /// How many more buyers than seats the run has.
    pub(crate) extra_buyers: usize,
    /// Whether each buyer requests a particular seat.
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
    pub(crate) word_seed: u64,
}

/// A shop without defects.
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
    word_seed: 0,
};

impl ShopSpec {
    pub(crate) fn buyers(self) -> usize {
        self.seats + self.extra_buyers
    }

    /// Returns this shop's "sold out" message: three random words.
    pub(crate) fn refusal_text(self) -> String {
        [1, 2, 3].map(|index| random_word(self.word_seed * 4 + index)).join(" ")
    }

    /// Whether this buyer double-clicks. This mirrors how `loadtest race` numbers its buyers: with 2 to 4
    /// seats, the run begins with the double click, whose buyer has a number above those of the rush.
    fn clicks_twice(self, buyer: usize) -> bool {
        match self.seats {
            2..=4 => buyer == self.buyers() + 2,
            5 => buyer == 1,
            _ => buyer < self.default_twice(),
        }
    }

    /// The default of `--twice`. The buyers of the crowd and the rush are numbered after this many others.
    fn default_twice(self) -> usize {
        if self.seats < 6 { (self.seats - 1).min(1) } else { (self.seats - 1) / 2 }
    }
}

/// A purchase request, as the shop received it.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) buyer: usize,
    /// The requested seat, or 0 without named seats.
    pub(crate) seat: usize,
    pub(crate) key: String,
    pub(crate) method: Method,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

pub(crate) struct Shop {
    pub(crate) origin: String,
    /// The purchase URL, with the placeholders that `loadtest race` fills in.
    pub(crate) url: String,
    /// The headers of the latest request for `/stock`.
    pub(crate) stock_request_headers: Mutex<HeaderMap>,
    /// All purchase requests since the last reset.
    pub(crate) requests: Mutex<Vec<Request>>,
    spec: ShopSpec,
    /// The requests that got a ticket. A ticket's id is its position, from 1.
    tickets: Mutex<Vec<Request>>,
    has_confirmed: AtomicBool,
    has_denied_ticket: AtomicBool,
    /// The ticket count at the previous read, for [`Trouble::Queues`].
    previous_rows: AtomicUsize,
    /// Makes the two copies of a double click overlap.
    double_click_barrier: Barrier,
    groups: Mutex<Option<Arc<Groups>>>,
    resets: AtomicUsize,
    last_troubled_round: AtomicUsize,
}

/// How the buyers of a round divide into the crowd and the rush.
struct Groups {
    crowd_size: usize,
    /// Holds each buyer of the rush until all have arrived.
    rush_barrier: Barrier,
}

enum Outcome {
    /// The buyer got a new ticket with this id.
    Sold(usize),
    /// The key already has the ticket with this id.
    Repeated(usize),
    Refused,
}

impl Shop {
    pub(crate) async fn start(spec: ShopSpec) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let seat = if spec.has_named_seats { "{seat}" } else { "0" };
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let url = format!("{origin}/buy/{{buyer}}/{seat}");
        let shop = Arc::new(Self {
            origin,
            url,
            stock_request_headers: Mutex::default(),
            requests: Mutex::default(),
            spec,
            tickets: Mutex::default(),
            has_confirmed: AtomicBool::new(false),
            has_denied_ticket: AtomicBool::new(false),
            previous_rows: AtomicUsize::new(0),
            double_click_barrier: Barrier::new(2),
            groups: Mutex::default(),
            resets: AtomicUsize::new(0),
            last_troubled_round: AtomicUsize::new(usize::MAX),
        });

        let login = async |Path(user): Path<String>| [("set-cookie", format!("user{user}=1; Path=/"))];
        let routes = axum::Router::new()
            .route("/buy/{buyer}/{seat}", any(handle_purchase))
            .route("/login/{user}", any(login))
            // The count starts at 100, as if the table had older rows.
            .route("/count", get(async |State(shop): State<Arc<Self>>| (100 + shop.rows()).to_string()))
            .route("/reset", any(async |State(shop): State<Arc<Self>>| shop.reset()))
            .route("/stock", get(handle_stock))
            .route("/orders/{id}", get(async || page("Thank you")))
            .route("/basket", get(async move || page(&spec.refusal_text())));
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        shop
    }

    /// Returns the arguments that point `loadtest race` at this shop.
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

    /// Whether a buyer who has a ticket got "sold out".
    pub(crate) fn has_denied_ticket(&self) -> bool {
        self.has_denied_ticket.load(Ordering::Relaxed)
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

    /// Each reset begins a round, numbered from 0. A run without a reset behaves like round 1.
    fn round(&self) -> usize {
        self.resets.load(Ordering::Relaxed).checked_sub(1).unwrap_or(1)
    }

    /// Returns the number of rows that the run has added to `/count`.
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
        let allowed = if self.spec.has_named_seats { seats.len() } else { self.spec.seats };
        self.sold() > allowed
    }

    /// Returns the number of tickets sold for a key that already had one.
    pub(crate) fn second_tickets(&self) -> usize {
        let keys: HashSet<_> = self.tickets.lock().unwrap().iter().map(|ticket| ticket.key.clone()).collect();
        self.sold() - keys.len()
    }

    /// Returns how many tickets the shop believes it has sold for `seat`. Without named seats, all tickets
    /// are for seat 0.
    fn taken(&self, seat: usize) -> usize {
        let tickets = self.tickets.lock().unwrap();
        let mut buyers: Vec<_> =
            tickets.iter().filter(|ticket| ticket.seat == seat).map(|ticket| ticket.buyer).collect();
        if self.spec.stock == Stock::LosesUpdates {
            buyers.dedup_by(|one, other| one == other && self.spec.clicks_twice(*one));
        }
        buyers.len()
    }

    /// Whether the shop would sell `seat` now.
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
    fn rush_position(&self, buyer: usize) -> Option<usize> {
        let number = buyer.saturating_sub(self.spec.default_twice());
        let is_in_group = self.round() != RESET_CHECK_ROUND && (1..=self.spec.buyers()).contains(&number);
        is_in_group.then(|| number.saturating_sub(self.groups().crowd_size))
    }

    /// Returns this round's groups. The first request of the crowd or the rush computes them, because the
    /// earlier buyers are known by then.
    fn groups(&self) -> Arc<Groups> {
        let mut groups = self.groups.lock().unwrap();
        let requests = self.requests.lock().unwrap();
        let with_crowd = |crowd_size| {
            Arc::new(Groups { crowd_size, rush_barrier: Barrier::new(self.spec.buyers() - crowd_size) })
        };
        let groups = groups.get_or_insert_with(|| {
            let buyers: HashSet<_> = requests.iter().map(|request| request.buyer).collect();
            let has_crowd = self.round() != ROUND_WITHOUT_CROWD;
            with_crowd(if has_crowd { self.spec.seats.saturating_sub(buyers.len()) } else { 0 })
        });

        // With named seats, the crowd can have extra buyers. Only the rush requests seat 1.
        for request in requests.iter().filter(|request| self.spec.has_named_seats && request.seat > 1) {
            let number = request.buyer.saturating_sub(self.spec.default_twice());
            if number > groups.crowd_size && number <= self.spec.buyers() {
                *groups = with_crowd(number);
            }
        }
        Arc::clone(groups)
    }

    fn is_rush_buyer(&self, buyer: usize) -> bool {
        self.rush_position(buyer) > Some(0)
    }

    /// Decides a purchase. `attempt` counts the requests with its key, from 1.
    async fn buy(&self, request: &Request, attempt: usize) -> Outcome {
        let ShopSpec { stock, keys, .. } = self.spec;
        let rush_position = self.rush_position(request.buyer);
        let trouble = self.trouble();

        // Read first, and then wait for the concurrent requests, so that these values can become stale.
        let find_ticket = || self.tickets.lock().unwrap().iter().position(|ticket| ticket.key == request.key);
        let found_before = find_ticket();
        let had_seat = self.has_seat(request.seat);
        let is_in_rush = attempt == 1 && self.is_rush_buyer(request.buyer);
        let is_double_click =
            self.round() != RESET_CHECK_ROUND && attempt <= 2 && self.spec.clicks_twice(request.buyer);
        if is_in_rush && !matches!(trouble, Trouble::StopsBots(_)) {
            self.groups().rush_barrier.wait().await;
        } else if is_double_click && trouble != Trouble::LimitsRate {
            self.double_click_barrier.wait().await;
        }

        let is_in_crowd = attempt == 1 && rush_position == Some(0) && self.groups().crowd_size > 1;
        let has_conflict = is_in_rush || is_in_crowd || (is_double_click && attempt == 2);
        if trouble == Trouble::Optimistic && has_conflict {
            return Outcome::Refused;
        }

        // The test has one thread, and nothing below awaits, so the rest is atomic.
        let is_stale =
            stock == Stock::Race || (stock == Stock::SmallRace && is_in_rush && rush_position <= Some(2));
        let has_seat = if is_stale { had_seat } else { self.has_seat(request.seat) };
        let found = match keys {
            Keys::Ignores => None,
            Keys::Race => found_before,
            Keys::ChecksStockFirst => find_ticket().filter(|_| has_seat),
            _ => find_ticket(),
        };
        match found {
            Some(index) => Outcome::Repeated(index + 1),
            None if has_seat => {
                self.tickets.lock().unwrap().push(request.clone());
                Outcome::Sold(self.sold())
            }
            None => {
                self.has_denied_ticket.fetch_or(find_ticket().is_some(), Ordering::Relaxed);
                Outcome::Refused
            }
        }
    }

    /// Returns the response that confirms the ticket `id`.
    fn sale_response(&self, status: u16, id: usize, request: &Request) -> Response {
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
                let message = random_word(self.spec.word_seed * 4);
                json!({ "message": message, "code": random_word(u64::MAX - id as u64) })
            }
            Ids::Location => {
                return (status_code(status), [("location", format!("/t/{}", 50 + id))]).into_response();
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

    fn refusal_response(&self) -> Response {
        let message = self.spec.refusal_text();
        match self.spec.refusal {
            Refusal::GraphQl => {
                self.json(200, json!({ "data": { "buy": null }, "errors": [{ "message": message }] }))
            }
            Refusal::Sentence => message.into_response(),
            Refusal::Code => self.json(400, json!({ "code": 2 })),
            Refusal::Status(status) => self.json(status, json!({ "message": message })),
            Refusal::Page => (StatusCode::FORBIDDEN, page("No \x1b[2Jentry")).into_response(),
            Refusal::Redirect => Redirect::to("/basket").into_response(),
            Refusal::OkInOtherWords => self.json(200, json!({ "result": message })),
        }
    }

    /// Returns a JSON response, with the [`ShopSpec::noise`] field added.
    fn json(&self, status: u16, mut body: serde_json::Value) -> Response {
        if let Some(name) = self.spec.noise {
            body[name] = format!("0{:x}", rand::random::<u64>()).into();
        }
        (status_code(status), body.to_string()).into_response()
    }
}

/// Records a purchase request, and responds as the shop's [`Trouble`] dictates.
async fn handle_purchase(
    State(shop): State<Arc<Shop>>,
    Path((buyer, seat)): Path<(usize, usize)>,
    method: Method,
    headers: HeaderMap,
    body: String,
) -> Response {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let request = Request { buyer, seat, key, method, headers, body };
    shop.requests.lock().unwrap().push(request.clone());
    let rush_position = shop.rush_position(buyer);
    let attempt = shop.requests.lock().unwrap().iter().filter(|other| other.key == request.key).count();
    let ShopSpec { keys, sale_status, .. } = shop.spec;
    let trouble = shop.trouble();

    // Some requests are rejected before they reach the stock.
    if trouble == Trouble::LimitsRate && attempt == 1 {
        return status_code(429).into_response();
    }
    if let Trouble::StopsBots(status) = trouble
        && shop.is_rush_buyer(buyer)
    {
        if attempt == 1 {
            shop.groups().rush_barrier.wait().await;
        }
        if rush_position > Some(1) {
            let has_codes = matches!(shop.spec.refusal, Refusal::Code);
            let body = if has_codes { json!({ "code": 1 }) } else { json!({ "captcha": "needed" }) };
            return shop.json(status, body);
        }
    }

    let fails_after_sale = trouble == Trouble::FailsAfterSale
        || (trouble == Trouble::FailsAfterSaleInRush && shop.is_rush_buyer(buyer));
    match shop.buy(&request, attempt).await {
        Outcome::Sold(_) | Outcome::Repeated(_) if fails_after_sale => status_code(500).into_response(),
        _ if trouble == Trouble::LosesResponses && attempt == 1 => status_code(503).into_response(),
        // Kills the connection's task without printing a panic message.
        Outcome::Sold(_) if trouble == Trouble::Crashes && attempt == 1 && shop.is_rush_buyer(buyer) => {
            std::panic::resume_unwind(Box::new(()))
        }
        Outcome::Sold(_) if trouble == Trouble::HidesOversell && shop.is_oversold() => {
            status_code(500).into_response()
        }
        Outcome::Repeated(_) if keys == Keys::RefusesRepeats => {
            shop.json(409, json!({ "error": "duplicate" }))
        }
        Outcome::Repeated(id) if keys == Keys::ReplaysWith200 => shop.sale_response(200, id, &request),
        Outcome::Sold(id) | Outcome::Repeated(id) => shop.sale_response(sale_status, id, &request),
        Outcome::Refused if trouble == Trouble::Queues && attempt == 1 && shop.is_rush_buyer(buyer) => {
            // This id belongs to no ticket.
            shop.sale_response(sale_status, 1000 + buyer, &request)
        }
        Outcome::Refused => shop.refusal_response(),
    }
}

async fn handle_stock(State(shop): State<Arc<Shop>>, headers: HeaderMap) -> String {
    *shop.stock_request_headers.lock().unwrap() = headers;
    json!({ "seats": shop.spec.seats, "sold": shop.sold() }).to_string()
}

fn random_word(seed: u64) -> String {
    let mut rng = SmallRng::seed_from_u64(seed);
    (0..7).map(|_| rng.random_range('a'..='z')).collect()
}

/// Returns an HTML page with a random CSRF token, so that no two pages are equal.
fn page(title: &str) -> Html<String> {
    Html(format!("<!DOCTYPE html><title>\n{title}</title><input name=csrf value={}>", rand::random::<u64>()))
}

fn status_code(status: u16) -> StatusCode {
    StatusCode::from_u16(status).unwrap()
}
