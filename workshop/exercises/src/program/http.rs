//! The HTTP server of one copy: reads its requests as calls, and writes the replies.
//!
//! Parameters come from the query, a form or a JSON object, so that the simplest call of each client works.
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
pub(crate) const ROUTES: &str =
    "GET /stock, POST /stock, POST /lock, GET /lock, POST /unlock, GET /payment, POST /payment, POST /charge";

/// Why a request is invalid.
pub(crate) enum BadCall {
    Route,
    Body,
    Missing(&'static str),
    Invalid(&'static str, String),
    /// A parameter has more than one value, for example the whole result of a read.
    Several(&'static str),
    Unexpected(String),
}

/// A call's source location in the learner's program. Our helpers send it as `Called-At: FILE:LINE`.
pub(crate) struct Caller {
    pub(crate) file: PathBuf,
    pub(crate) line: usize,
}

impl Caller {
    fn of(request: &Request) -> Option<Self> {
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
    /// Takes the reply, and the milliseconds that pass on the judge's clock.
    pub(super) reply_to: oneshot::Sender<(Reply, u64)>,
}

pub(super) struct Server {
    pub(super) url: String,
    pub(super) calls: mpsc::Receiver<PendingCall>,
    _task: AbortOnDropHandle<io::Result<()>>,
}

struct Shared {
    goal: Goal,
    judge: mpsc::Sender<PendingCall>,
    sleeps: Mutex<Sleeps>,
}

impl Server {
    pub(super) async fn start(goal: Goal, sleeps: Sleeps) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        // A random path keeps other programs' stray requests from affecting the verdict.
        let path = format!("/{}", Uuid::new_v4().simple());
        let url = format!("http://{}{path}", listener.local_addr()?);
        let (judge, calls) = mpsc::channel(1);
        let shared = Arc::new(Shared { goal, judge, sleeps: Mutex::new(sleeps) });
        let routes = Router::new().route("/sleep/{ms}", post(sleep)).fallback(hold);
        let router = Router::new().nest_service(&path, routes.with_state(shared));
        let task = tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Self { url, calls, _task: AbortOnDropHandle::new(task) })
    }
}

/// Answers at once. A sleep is not a call, so the search does not see it.
async fn sleep(State(shared): State<Arc<Shared>>, Path(ms): Path<u64>) -> impl IntoResponse {
    let elapsed_ms = shared.sleeps.lock().expect("no holder panics").elapsed_ms(ms);
    ([("elapsed-ms", elapsed_ms.to_string())], Json(json!({"ok": true})))
}

async fn hold(State(shared): State<Arc<Shared>>, request: Request) -> Result<impl IntoResponse, StatusCode> {
    let line = format!("{} {}", request.method(), request.uri().path());
    let slept_ms = request.headers().get("slept-ms").and_then(|value| parse(value.to_str().ok()?));
    let paused_ms = request.headers().get("paused-ms").and_then(|value| parse(value.to_str().ok()?));
    let caller = Caller::of(&request).map(Box::new);
    let call = read(shared.goal, request).await;
    let call = call.map_err(|reason| RunError::BadCall { request: line, reason, caller });
    let (reply_to, reply) = oneshot::channel();
    shared
        .judge
        .send(PendingCall { call, slept_ms, paused_ms, reply_to })
        .await
        .map_err(|_| StatusCode::GONE)?;
    let (reply, elapsed_ms) = reply.await.map_err(|_| StatusCode::GONE)?;
    let missed_ms = if paused_ms.is_some() { 0 } else { elapsed_ms };
    shared.sleeps.lock().expect("no holder panics").add_reply(reply, missed_ms);
    let (status, body) = match reply {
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
    };
    Ok((status, [("elapsed-ms", elapsed_ms.to_string())], Json(body)))
}

async fn read(goal: Goal, request: Request) -> Result<Call, BadCall> {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| BadCall::Body)?;
    let mut given = Parameters::read(head.uri.query().unwrap_or(""), body.trim_ascii())?;
    let call = match (head.method.as_str(), head.uri.path().trim_matches('/')) {
        ("GET", "stock") => Call::Read { event: given.event(goal)?, token: given.take("token", parse)? },
        ("POST" | "PUT", "stock") => Call::Write {
            event: given.event(goal)?,
            seats: given.take("seats", parse)?.ok_or(BadCall::Missing("seats"))?,
            tickets: given.take("tickets", |text| parse(text).filter(|n| (-1..=1).contains(n)))?.unwrap_or(1),
            token: given.take("token", parse)?,
            version: given.take("version", parse)?,
        },
        ("POST", "lock") => {
            Call::Lock { names: given.names()?, wait: given.take("wait", boolean)?.unwrap_or(true) }
        }
        ("GET", "lock") => Call::Holds { name: given.take("name", name)?.ok_or(BadCall::Missing("name"))? },
        ("POST", "unlock") => Call::Unlock { names: given.names()? },
        ("GET", "payment") => Call::LookUp,
        ("POST" | "PUT", "payment") => Call::Record,
        ("POST", "charge") => {
            let header = head.headers.get("idempotency-key");
            given.0.extend(header.map(|key| ("key".into(), String::from_utf8_lossy(key.as_bytes()).into())));
            given.0.dedup();
            Call::Charge { key: given.take("key", name)? }
        }
        _ => return Err(BadCall::Route),
    };
    match given.0.pop() {
        Some((name, _)) => Err(BadCall::Unexpected(name)),
        None => Ok(call),
    }
}

/// The parameters that have not been taken yet.
struct Parameters(Vec<(String, String)>);

impl Parameters {
    fn read(query: &str, body: &[u8]) -> Result<Self, BadCall> {
        let mut given = Self(form_urlencoded::parse(query.as_bytes()).into_owned().collect());
        // `curl -d` sends JSON with the content type of a form, so the body decides.
        if body.starts_with(b"{") {
            let object: Map<_, _> = serde_json::from_slice(body).map_err(|_| BadCall::Body)?;
            for (name, value) in object {
                given.add_json(&name, value);
            }
        } else if body != b"null" {
            given.0.extend(form_urlencoded::parse(body).into_owned());
        }
        Ok(given)
    }

    fn add_json(&mut self, name: &str, value: Value) {
        match value {
            Value::Null => {}
            Value::Array(values) => {
                for value in values {
                    self.add_json(name, value);
                }
            }
            Value::String(text) => self.0.push((name.into(), text)),
            value => self.0.push((name.into(), value.to_string())),
        }
    }

    /// Takes a parameter that can have only one value.
    fn take<T>(
        &mut self,
        name: &'static str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, BadCall> {
        if self.0.iter().filter(|(given, _)| given == name).count() > 1 {
            return Err(BadCall::Several(name));
        }
        self.take_next(name, read)
    }

    fn take_next<T>(
        &mut self,
        name: &'static str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, BadCall> {
        let Some(index) = self.0.iter().position(|(given, _)| given == name) else { return Ok(None) };
        let (_, text) = self.0.remove(index);
        read(&text).map(Some).ok_or(BadCall::Invalid(name, text))
    }

    fn event(&mut self, goal: Goal) -> Result<&'static str, BadCall> {
        let named = self.take("event", |text| goal.events().iter().find(|&&event| event == text))?;
        match (named, goal.events()) {
            (Some(event), _) | (None, [event]) => Ok(event),
            _ => Err(BadCall::Missing("event")),
        }
    }

    fn names(&mut self) -> Result<Vec<Name>, BadCall> {
        let mut names: Vec<_> =
            std::iter::from_fn(|| self.take_next("name", name).transpose()).collect::<Result<_, _>>()?;
        // The locks are granted together, so sort them. Their order is random if they come from a hash set.
        names.sort();
        let last = names.last().ok_or(BadCall::Missing("name"))?.to_string();
        Ok(LockNames::new(names).map_err(|_| BadCall::Invalid("name", last))?.as_slice().to_vec())
    }
}

fn parse<T: FromStr>(text: &str) -> Option<T> {
    text.trim().parse().ok()
}

fn boolean(text: &str) -> Option<bool> {
    match text {
        "0" => Some(false),
        "1" => Some(true),
        _ => parse(&text.to_lowercase()),
    }
}

fn name(text: &str) -> Option<Name> {
    Name::parse(text).ok()
}
