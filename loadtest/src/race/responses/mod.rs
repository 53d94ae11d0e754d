//! [`Response`]: what a buyer has received, as plain data that can be compared and printed.
//!
//! A response alone rarely says whether it is a sale. [`Readings`] decides that by comparing all of them.

mod json;
mod readings;
pub(super) mod seats;
mod shapes;
mod sold_out;
mod text;
mod tickets;

use std::collections::{BTreeSet, HashMap};
use std::time::SystemTime;

use goose_k6::session::Exchange;
use percent_encoding::percent_decode_str;
use regex::regex;

pub(super) use self::json::Json;
pub(super) use self::readings::{Kind, Reading, Readings};
pub(super) use self::sold_out::SoldOut;
pub(super) use self::text::{describe, one_line};
use super::plan::Plan;

/// What a buyer asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Order {
    pub(super) buyer: i64,
    pub(super) seat: i64,
    pub(super) quantity: i64,
}

/// The part of a round that has sent a purchase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The first purchase, and the double clicks.
    First,
    Repeat,
    LostReply,
    CartRepeat,
    /// Asks for a named seat that is taken.
    Probe,
    /// The first burst, and the single buyers who complete it.
    FirstBurst,
    FinalBurst,
    LateCart,
    LateBuyer,
    /// A retry after the sell-out.
    LateRetry,
    /// The first buyer returns with a new key.
    Return,
    /// Asks for a seat that an order has released.
    Resale,
}

/// What the user's script says about a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ScriptSays {
    Nothing,
    Sale,
    NoSale,
    /// `prepare` has returned it, so it belongs to another request than the purchase.
    EarlierStepRejected,
}

/// Why the shop rejects a purchase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    SoldOut,
    Login,
    RateLimit,
}

/// Where the shop sent a request instead of handling it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Move {
    pub(super) status: u16,
    pub(super) url: String,
}

#[derive(Debug, Clone)]
pub(super) struct Response {
    pub(super) order: Order,
    pub(super) step: Step,
    /// 0 for the purchase, 1 for its first retry.
    pub(super) retry: usize,
    /// Equal for purchases that may have been in flight together.
    pub(super) batch: usize,
    /// 0 if there was no response.
    pub(super) status: u16,
    /// `Sale` or `Refusal`, if the user or the status says so.
    pub(super) stated: Option<Kind>,
    /// Whether the user says so.
    pub(super) is_named: bool,
    is_earlier_step: bool,
    pub(super) has_sold_text: bool,
    pub(super) has_refused_text: bool,
    pub(super) reason: Option<Reason>,
    /// Equal for rejections with the same RFC 9457 problem.
    problem: Option<String>,
    pub(super) moved: Option<Move>,
    /// The status, the names of the JSON fields, and which of them are true, false or null.
    pub(super) form: String,
    /// Its words by their *place*, which is the JSON field and the word before.
    words: HashMap<String, String>,
    /// The ways to read the seat that the shop has assigned.
    pub(super) seats: Vec<seats::Seat>,
    /// A description for people.
    pub(super) text: String,
    /// The words of `text` that the request also has.
    pub(super) echoes: String,
}

impl Response {
    /// `key` is the purchase's idempotency key.
    pub(super) fn new(
        plan: &Plan,
        exchange: &Exchange,
        order: Order,
        key: &str,
        step: Step,
        script: ScriptSays,
    ) -> Self {
        let status = exchange.status;
        let target = text::target(exchange);
        let body = String::from_utf8_lossy(&exchange.body);
        let (has_sold_text, has_refused_text) =
            text::find_user_texts(exchange, &plan.sold_text, &plan.refused_text);
        let named = match script {
            _ if has_sold_text && status < 500 => Some(Kind::Sale),
            _ if has_refused_text => Some(Kind::Refusal),
            ScriptSays::Sale => Some(Kind::Sale),
            ScriptSays::NoSale | ScriptSays::EarlierStepRejected => Some(Kind::Refusal),
            ScriptSays::Nothing => None,
        };
        // After a redirect, the status is that of another page.
        let stated = named.or(((400..500).contains(&status) && target.is_empty()).then_some(Kind::Refusal));
        let cause = if has_refused_text { Some(Reason::SoldOut) } else { obstacle(status, &target, &body) };

        let json = Json::parse(&body);
        let content = json.clone().unwrap_or_else(|| Json::Text(text::content(exchange)));
        let leaves = content.leaves();
        // What the buyer has sent is not an id. A short value stays, because it may equal an id by chance.
        let mut sent = text::secrets(exchange);
        sent.push(key.to_owned());
        sent.retain(|value| value.len() >= 8);
        let values = leaves.iter().map(|(path, value)| (path.as_str(), value.to_text()));
        let description = describe(exchange, 2000);

        Self {
            order,
            step,
            retry: 0,
            batch: 0,
            status,
            stated,
            is_named: named.is_some(),
            is_earlier_step: script == ScriptSays::EarlierStepRejected,
            has_sold_text,
            has_refused_text,
            reason: cause.filter(|_| stated != Some(Kind::Sale)),
            problem: sold_out::problem(exchange, &content),
            // A redirect to the login page has its own advice.
            moved: Move::in_redirects(&exchange.redirects).filter(|_| cause != Some(Reason::Login)),
            form: form(status, &leaves),
            words: words(values.chain([("url", target)]), &sent),
            seats: json.map_or_default(|json| seats::find(&json, order.quantity, &plan.seat_fields)),
            echoes: echoes(&description, exchange),
            text: description,
        }
    }

    /// Whether the shop may or may not have sold a ticket.
    pub(super) fn is_lost(&self) -> bool {
        self.stated.is_none() && (self.status == 0 || self.status >= 500)
    }

    /// Whether the response can be that of a sale.
    pub(super) fn is_success(&self) -> bool {
        !self.is_stated_refusal() && self.reason.is_none() && !self.is_lost()
    }

    pub(super) fn is_stated_refusal(&self) -> bool {
        self.stated == Some(Kind::Refusal)
    }

    /// Whether the shop says that the payment failed.
    pub(super) fn is_declined(&self) -> bool {
        self.status == 402 && !self.has_refused_text
    }

    pub(super) fn is_cart(&self) -> bool {
        self.order.quantity > 1
    }

    fn value_at(&self, place: &str) -> &str {
        self.words.get(place).map_or_default(String::as_str)
    }

    fn all_words(&self) -> impl Iterator<Item = &str> {
        self.words.values().flat_map(|words| words.split(' '))
    }
}

impl Move {
    /// A 301, 307 or 308 says that the request belongs elsewhere, as when a framework adds a missing slash.
    /// A 302 or 303 usually follows a finished purchase.
    pub(super) fn in_redirects(redirects: &[(u16, String)]) -> Option<Self> {
        let moves =
            Vec::from_iter(redirects.iter().take_while(|(status, _)| matches!(status, 301 | 307 | 308)));
        let (status, _) = moves.iter().find(|(status, _)| *status == 301).or(moves.first())?;
        Some(Self { status: *status, url: one_line(&moves.last()?.1, 300) })
    }
}

/// Whether the shop has handled a request other than the purchase.
pub(super) fn is_accepted(exchange: &Exchange) -> bool {
    let obstacle =
        obstacle(exchange.status, &text::target(exchange), &String::from_utf8_lossy(&exchange.body));
    (200..400).contains(&exchange.status) && obstacle.is_none()
}

fn obstacle(status: u16, target: &str, body: &str) -> Option<Reason> {
    let is_login_page = !target.is_empty()
        && (regex!(r"^[^?]*(?i-u:\b(log|sign)[-_]?in\b)").is_match(target)
            || regex!("type=.?password").is_match(body));
    match status {
        _ if is_login_page => Some(Reason::Login),
        401 => Some(Reason::Login),
        429 => Some(Reason::RateLimit),
        _ => None,
    }
}

fn form(status: u16, leaves: &[(String, &Json)]) -> String {
    let fields = leaves.iter().map(|(path, value)| match value {
        Json::Text(_) => without_numbers(path),
        flag => format!("{}={}", without_numbers(path), flag.to_text()),
    });
    format!("{status} {:?}", BTreeSet::from_iter(fields))
}

/// Sorts the words of these values, each with its path, by their place.
fn words<'a>(values: impl Iterator<Item = (&'a str, String)>, sent: &[String]) -> HashMap<String, String> {
    let mut words = HashMap::<String, String>::new();
    for (path, value) in values {
        let text = without_times(&text::hide(text::truncate(&value, text::TEXT_MAX), sent, "0"));
        let field = without_numbers(path);
        let mut before = String::new();
        for word in regex!(r"[0-9A-Za-z_+-]+|[\u{a1}-\u{10ffff}]+").find_iter(&text).map(|it| it.as_str()) {
            let entry = words.entry(format!("{field} {before}"));
            entry.and_modify(|earlier| earlier.extend([" ", word])).or_insert_with(|| word.to_owned());
            before = without_numbers(word);
        }
    }
    words
}

/// A time is not an id, so each becomes 0: a date, a time of day, a fraction, or a Unix time of these weeks.
fn without_times(text: &str) -> String {
    if !has_digit(text) {
        return text.to_owned();
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().to_string();
    let times = regex!(r"(?-u:\b\d{4}-\d\d-\d\d)[^ \n]*|(?-u:\d+[:.]\d[\d:.]*)");
    let unix_time = |number: &regex::Captures| {
        if number[0].starts_with(text::truncate(&now, 3)) { "0" } else { &number[0] }.to_owned()
    };
    regex!(r"(?-u:\b\d{10,})").replace_all(&times.replace_all(text, "0"), unix_time).into_owned()
}

/// Replaces each word with a digit by `#`.
fn without_numbers(text: &str) -> String {
    match has_digit(text) {
        true => regex!(r"(?-u:[\w-]*\d[\w-]*)").replace_all(text, "#").into_owned(),
        false => text.to_owned(),
    }
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

fn echoes(description: &str, exchange: &Exchange) -> String {
    let request = format!("{}{}", exchange.request_url, String::from_utf8_lossy(&exchange.request_body));
    let decoded = percent_decode_str(&request).decode_utf8_lossy();
    let words = description.split(|c: char| !c.is_alphanumeric());
    let echoed = words.filter(|word| request.contains(word) || decoded.contains(word));
    Vec::from_iter(BTreeSet::from_iter(echoed)).join(",")
}
