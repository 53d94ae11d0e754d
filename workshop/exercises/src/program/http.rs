//! The HTTP server for one *copy* (process) of the learner's program. It parses each request into a call,
//! passes that to the judge, and responds with the judge's reply.
//!
//! Parameters come from the query, a form or a JSON object, so that any HTTP client's default works.
//! An unknown parameter is an error: a misspelled `token` would otherwise look like a fence that does not
//! work.

use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Arc, Mutex};

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::post;
use axum::{Json, Router};
use lock_core::LockNames;
use serde_json::{Map, Value, json};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::RunError;
use super::sleeps::Sleeps;
use crate::model::Goal;
use crate::model::call::{Call, Name, Reply};

pub(crate) const BODY_BYTES_MAX: usize = 16_384;
/// The valid routes, for error messages.
pub(crate) const ROUTES: &str =
    "GET /stock, POST /stock, POST /lock, GET /lock, POST /unlock, GET /payment, POST /payment, POST /charge";

/// Why a request is invalid.
pub(crate) enum BadCall {
    Route,
    /// The body is too large, unreadable or invalid JSON.
    Body,
    Missing(&'static str),
    /// A parameter's name and its invalid value.
    Invalid(&'static str, String),
    /// A parameter has more than one value, for example the whole result of a read.
    Several(&'static str),
    /// The call has no parameter with this name.
    Unexpected(String),
}

/// A call's source location in the learner's program. Our helpers send it as `Called-At: FILE:LINE`.
pub(crate) struct Caller {
    pub(crate) file: PathBuf,
    pub(crate) line: usize,
}

impl Caller {
    fn from_request(request: &Request) -> Option<Self> {
        let header = request.headers().get("called-at")?;
        let (file, line) = str::from_utf8(header.as_bytes()).ok()?.rsplit_once(':')?;
        Some(Self { file: file.into(), line: parse(line)? })
    }
}

/// A request that waits for its reply.
pub(super) struct PendingCall {
    pub(super) call: Result<Call, RunError>,
    /// The sum of the program's sleeps, if it uses the judge's clock.
    pub(super) slept_ms: Option<u64>,
    /// The real time since the previous reply, if a helper has sent the call.
    pub(super) paused_ms: Option<u64>,
    pub(super) reply_to: oneshot::Sender<TimedReply>,
}

pub(super) struct TimedReply {
    pub(super) reply: Reply,
    /// How long the call takes on the judge's virtual clock.
    pub(super) elapsed_ms: u64,
}

/// A server on a free loopback port. Dropping it aborts its accept loop.
pub(super) struct Server {
    pub(super) url: String,
    pub(super) calls: mpsc::Receiver<PendingCall>,
    _task: AbortOnDropHandle<io::Result<()>>,
}

/// The state of the request handlers.
struct Shared {
    goal: Goal,
    calls_tx: mpsc::Sender<PendingCall>,
    sleeps: Mutex<Sleeps>,
}

impl Server {
    pub(super) async fn start(goal: Goal, sleeps: Sleeps) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        // A random path keeps other programs' stray requests from affecting the verdict.
        let path = format!("/{}", Uuid::new_v4().simple());
        let url = format!("http://{}{path}", listener.local_addr()?);

        let (calls_tx, calls) = mpsc::channel(1);
        let shared = Arc::new(Shared { goal, calls_tx, sleeps: Mutex::new(sleeps) });
        let routes = Router::new().route("/sleep/{ms}", post(handle_sleep)).fallback(handle_call);
        let router = Router::new().nest_service(&path, routes.with_state(shared));
        let task = tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Self { url, calls, _task: AbortOnDropHandle::new(task) })
    }
}

/// Responds at once. A sleep is not a call, so the search does not see it.
async fn handle_sleep(State(shared): State<Arc<Shared>>, Path(ms): Path<u64>) -> impl IntoResponse {
    let elapsed_ms = shared.sleeps.lock().expect("no holder panics").add_sleep(ms);
    ([("elapsed-ms", elapsed_ms.to_string())], Json(json!({"ok": true})))
}

/// Passes a request to the judge, even an invalid one, and holds it until the judge replies.
async fn handle_call(
    State(shared): State<Arc<Shared>>,
    request: Request,
) -> Result<impl IntoResponse, StatusCode> {
    let request_line = format!("{} {}", request.method(), request.uri().path());
    let slept_ms = numeric_header(&request, "slept-ms");
    let paused_ms = numeric_header(&request, "paused-ms");
    let caller = Caller::from_request(&request).map(Box::new);
    let call = parse_call(shared.goal, request).await;
    let call = call.map_err(|reason| RunError::BadCall { request: request_line, reason, caller });

    let (reply_to, reply_rx) = oneshot::channel();
    let pending = PendingCall { call, slept_ms, paused_ms, reply_to };
    shared.calls_tx.send(pending).await.map_err(|_| StatusCode::GONE)?;
    let TimedReply { reply, elapsed_ms } = reply_rx.await.map_err(|_| StatusCode::GONE)?;

    // Only our helper library advances the program's clock. Without it, the next sleep adds this time.
    let is_from_helper = paused_ms.is_some();
    let missed_ms = if is_from_helper { 0 } else { elapsed_ms };
    shared.sleeps.lock().expect("no holder panics").add_reply(reply, missed_ms);

    let (status, body) = encode_reply(reply);
    Ok((status, [("elapsed-ms", elapsed_ms.to_string())], Json(body)))
}

fn numeric_header(request: &Request, name: &str) -> Option<u64> {
    parse(request.headers().get(name)?.to_str().ok()?)
}

fn encode_reply(reply: Reply) -> (StatusCode, Value) {
    match reply {
        Reply::Done => (StatusCode::OK, json!({"ok": true})),
        Reply::Stock { seats, version } => (StatusCode::OK, json!({"seats": seats, "version": version})),
        Reply::Granted { token } => (StatusCode::OK, json!({"token": token})),
        Reply::Held(held) => (StatusCode::OK, json!({"held": held})),
        Reply::Paid(paid) => (StatusCode::OK, json!({"paid": paid})),
        Reply::Created(created) => (StatusCode::OK, json!({"created": created})),
        Reply::StaleToken => (StatusCode::CONFLICT, json!({"error": "stale-token"})),
        Reply::StaleVersion => (StatusCode::CONFLICT, json!({"error": "stale-version"})),
        Reply::Busy => (StatusCode::CONFLICT, json!({"error": "busy"})),
        Reply::Timeout => (StatusCode::GATEWAY_TIMEOUT, json!({"error": "timeout"})),
    }
}

async fn parse_call(goal: Goal, request: Request) -> Result<Call, BadCall> {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| BadCall::Body)?;
    let mut parameters = Parameters::parse(head.uri.query().unwrap_or(""), body.trim_ascii())?;

    let call = match (head.method.as_str(), head.uri.path().trim_matches('/')) {
        ("GET", "stock") => {
            Call::Read { event: parameters.take_event(goal)?, token: parameters.take("token", parse)? }
        }
        ("POST" | "PUT", "stock") => Call::Write {
            event: parameters.take_event(goal)?,
            seats: parameters.take("seats", parse)?.ok_or(BadCall::Missing("seats"))?,
            tickets: parameters.take("tickets", parse_tickets)?.unwrap_or(1),
            token: parameters.take("token", parse)?,
            version: parameters.take("version", parse)?,
        },
        ("POST", "lock") => Call::Lock {
            names: parameters.take_lock_names()?,
            wait: parameters.take("wait", parse_bool)?.unwrap_or(true),
        },
        ("GET", "lock") => {
            Call::Holds { name: parameters.take("name", parse_name)?.ok_or(BadCall::Missing("name"))? }
        }
        ("POST", "unlock") => Call::Unlock { names: parameters.take_lock_names()? },
        ("GET", "payment") => Call::LookUp,
        ("POST" | "PUT", "payment") => Call::Record,
        ("POST", "charge") => {
            if let Some(header) = head.headers.get("idempotency-key") {
                let key = String::from_utf8_lossy(header.as_bytes()).into_owned();
                parameters.pairs.push(("key".into(), key));
            }
            // A program may send the same key both as a parameter and as a header.
            parameters.pairs.dedup();
            Call::Charge { key: parameters.take("key", parse_name)? }
        }
        _ => return Err(BadCall::Route),
    };

    // Any parameter that is left over is unknown to this call.
    match parameters.pairs.pop() {
        Some((name, _)) => Err(BadCall::Unexpected(name)),
        None => Ok(call),
    }
}

/// The parameters that have not been taken yet.
struct Parameters {
    /// Names with their values. A name can occur more than once.
    pairs: Vec<(String, String)>,
}

impl Parameters {
    fn parse(query: &str, body: &[u8]) -> Result<Self, BadCall> {
        let mut parameters = Self { pairs: form_urlencoded::parse(query.as_bytes()).into_owned().collect() };
        // `curl -d` sends JSON with the content type of a form, so the body decides.
        if body.starts_with(b"{") {
            let object: Map<_, _> = serde_json::from_slice(body).map_err(|_| BadCall::Body)?;
            for (name, value) in object {
                parameters.add_json(&name, value);
            }
        } else if body != b"null" {
            parameters.pairs.extend(form_urlencoded::parse(body).into_owned());
        }
        Ok(parameters)
    }

    /// Adds a JSON field. An array counts as a repeated parameter, and `null` as none.
    fn add_json(&mut self, name: &str, value: Value) {
        match value {
            Value::Null => {}
            Value::Array(values) => {
                for value in values {
                    self.add_json(name, value);
                }
            }
            Value::String(text) => self.pairs.push((name.into(), text)),
            value => self.pairs.push((name.into(), value.to_string())),
        }
    }

    /// Takes a parameter that can have only one value.
    fn take<T>(
        &mut self,
        name: &'static str,
        parse_value: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, BadCall> {
        if self.pairs.iter().filter(|(key, _)| key == name).count() > 1 {
            return Err(BadCall::Several(name));
        }
        self.take_next(name, parse_value)
    }

    /// Removes and parses the first remaining value of a parameter.
    fn take_next<T>(
        &mut self,
        name: &'static str,
        parse_value: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, BadCall> {
        let Some(index) = self.pairs.iter().position(|(key, _)| key == name) else { return Ok(None) };
        let (_, text) = self.pairs.remove(index);
        parse_value(&text).map(Some).ok_or(BadCall::Invalid(name, text))
    }

    /// Takes the `event` parameter, which is optional if the shop has only one event.
    fn take_event(&mut self, goal: Goal) -> Result<&'static str, BadCall> {
        let named = self.take("event", |text| goal.events().iter().find(|&&event| event == text))?;
        match (named, goal.events()) {
            (Some(event), _) | (None, [event]) => Ok(event),
            _ => Err(BadCall::Missing("event")),
        }
    }

    fn take_lock_names(&mut self) -> Result<Vec<Name>, BadCall> {
        let mut names = Vec::new();
        while let Some(name) = self.take_next("name", parse_name)? {
            names.push(name);
        }
        // The locks are granted together, so sort them. Their order is random if they come from a hash set.
        names.sort();

        let last = names.last().ok_or(BadCall::Missing("name"))?.to_string();
        let validated = LockNames::new(names).map_err(|_| BadCall::Invalid("name", last))?;
        Ok(validated.as_slice().to_vec())
    }
}

fn parse<T: FromStr>(text: &str) -> Option<T> {
    text.trim().parse().ok()
}

/// Parses the ticket count of a write, which sells a ticket (1), sells none (0) or returns one (-1).
fn parse_tickets(text: &str) -> Option<i32> {
    parse(text).filter(|tickets| (-1..=1).contains(tickets))
}

fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "0" => Some(false),
        "1" => Some(true),
        _ => parse(&text.to_lowercase()),
    }
}

fn parse_name(text: &str) -> Option<Name> {
    Name::parse(text).ok()
}
