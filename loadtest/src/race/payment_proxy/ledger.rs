//! [`Ledger`]: the payment calls of one round, and the rule for which of their replies are lost.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Method, Response, request};
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use crate::race::responses::one_line;

/// Payment libraries repeat a call by themselves: Stripe's twice. If a repeat got its reply, the shop's own
/// error handling would not run.
const REPEATS_LOST_MAX: u32 = 5;
/// Ten for each of the most buyers. Later calls are only forwarded.
const CALLS_MAX: usize = 100_000;
/// The observer cannot count while a script's step waits for this call.
const PAUSE_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(in crate::race) struct Ledger {
    state: Mutex<State>,
    /// Has a random key, so that the hashes reveal nothing about the requests.
    hasher: RandomState,
    buyer_got_error: Notify,
}

#[derive(Default)]
struct State {
    calls: Vec<Call>,
    loss: Loss,
    observer: Option<mpsc::Sender<Pause>>,
    /// Whether a reply has been lost in this round.
    has_lost: bool,
    /// The reads from before that, such as a health check. Repeating them is not a reaction to a loss.
    routine_reads: HashSet<u64>,
    /// The first reply to each path and key, for `--replay-keys`.
    first_replies: HashMap<u64, Arc<OnceCell<Response<Bytes>>>>,
}

/// A request to the stub. Each `u64` is a hash.
#[derive(Debug, Clone, Default)]
pub(in crate::race) struct Call {
    /// The method and the path.
    pub(in crate::race) name: String,
    /// The same without ids, so it is equal for each purchase.
    pub(in crate::race) route: String,
    /// A GET or HEAD, whose reply is never lost.
    pub(in crate::race) is_read: bool,
    pub(in crate::race) key: Option<u64>,
    /// The URL and the body.
    pub(in crate::race) content: u64,
    /// Equal for a repeat, which has the same route and key. Without a key, it has the same content.
    pub(in crate::race) identity: u64,
    /// `None` while the call is in flight.
    pub(in crate::race) reply: Option<Reply>,
    pub(in crate::race) is_lost: bool,
    /// Whether the proxy has also closed the connection, so that the shop can know of the loss.
    pub(in crate::race) is_closed: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::race) struct Reply {
    pub(in crate::race) status: u16,
    pub(in crate::race) body: u64,
    /// Whether `--replay-keys` has returned it, so that the stub never saw the call.
    pub(in crate::race) is_replayed: bool,
}

/// Names a call of a purchase. A plain position would not do, because the shop may still be sending an
/// earlier purchase's calls in the background.
#[derive(Debug, Clone)]
pub(in crate::race) struct Target {
    pub(in crate::race) route: String,
    /// How many successful calls with this route come before it.
    pub(in crate::race) skip: usize,
    /// If set, its connection stays open until the shop gives up. After this time, the reply is delivered.
    pub(in crate::race) hold_for: Option<Duration>,
}

/// The target waits before and after the stub handles it, until its observer drops this value.
pub(in crate::race) struct Pause {
    pub(in crate::race) is_handled: bool,
    _resume: oneshot::Sender<()>,
}

/// Which reply is lost next.
#[derive(Default)]
enum Loss {
    #[default]
    None,
    First(Target),
    /// Those of the repeats of a call that has lost its own.
    Repeats {
        identity: u64,
        left: u32,
        held_until: Option<Instant>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Delivery {
    Deliver,
    LoseTarget,
    LoseRepeat,
    HoldUntil(Instant),
}

impl Call {
    /// A redirect is not a success, because the call that it leads to does the work.
    pub(in crate::race) fn is_success(&self) -> bool {
        self.reply.is_some_and(|reply| (200..300).contains(&reply.status))
    }
}

/// What a case uses.
impl Ledger {
    pub(in crate::race) fn len(&self) -> usize {
        self.state.lock().calls.len()
    }

    pub(in crate::race) fn calls_since(&self, start: usize) -> Vec<Call> {
        self.state.lock().calls[start..].to_vec()
    }

    /// Sets the call whose reply is lost next.
    pub(in crate::race) fn lose(&self, target: Option<Target>) {
        self.state.lock().loss = target.map_or(Loss::None, Loss::First);
    }

    /// Makes the target pause, until the receiver is dropped.
    pub(in crate::race) fn observe(&self) -> mpsc::Receiver<Pause> {
        let (sender, receiver) = mpsc::channel();
        self.state.lock().observer = Some(sender);
        receiver
    }

    /// Delivers all further replies, if the shop has already noticed the lost one.
    pub(in crate::race) fn end_loss(&self) {
        self.buyer_got_error.notify_waiters();
        let mut state = self.state.lock();
        if let Loss::Repeats { identity, held_until, .. } = state.loss
            && (held_until.is_some()
                || state.calls.iter().any(|call| call.identity == identity && call.is_closed))
        {
            state.loss = Loss::None;
        }
    }
}

/// What the proxy uses.
impl Ledger {
    /// Returns the call's index, unless it is not recorded.
    pub(super) fn add_call(&self, head: &request::Parts, body: &Bytes) -> Option<usize> {
        let route = format!("{} {}", head.method, without_ids(head.uri.path()));
        let (key, content) = (self.key_of(head), self.hasher.hash_one((&head.method, &head.uri, body)));
        let identity = key.map_or(content, |key| self.hasher.hash_one((&route, key)));
        let is_read = head.method == Method::GET || head.method == Method::HEAD;

        let mut state = self.state.lock();
        if is_read && !state.has_lost && state.routine_reads.len() < CALLS_MAX {
            state.routine_reads.insert(content);
        }
        if state.calls.len() == CALLS_MAX || (is_read && state.routine_reads.contains(&content)) {
            return None;
        }
        if !is_read && matches!(state.loss, Loss::Repeats { identity: lost, .. } if lost != identity) {
            state.loss = Loss::None;
        }
        let name = one_line(&format!("{} {}", head.method, head.uri.path()), 80);
        state.calls.push(Call { name, route, is_read, key, content, identity, ..Call::default() });
        Some(state.calls.len() - 1)
    }

    /// Whether the call loses its reply at once if it succeeds.
    pub(super) fn is_target(&self, index: usize) -> bool {
        let state = self.state.lock();
        let Loss::First(Target { route, skip: 0, hold_for: None }) = &state.loss else { return false };
        *route == state.calls[index].route
    }

    pub(super) async fn pause(&self, is_handled: bool) {
        let (_resume, resumed) = oneshot::channel();
        let observer = self.state.lock().observer.clone();
        // Without an observer, the pause is dropped at once.
        drop(observer.map(move |observer| observer.send(Pause { is_handled, _resume })));
        let _ = timeout(PAUSE_MAX, resumed).await;
    }

    pub(super) fn add_reply(&self, index: usize, reply: &Response<Bytes>, is_replayed: bool) -> Delivery {
        let reply =
            Reply { status: reply.status().as_u16(), body: self.hasher.hash_one(reply.body()), is_replayed };
        let State { calls, loss, has_lost, .. } = &mut *self.state.lock();
        let call = &mut calls[index];
        call.reply = Some(reply);
        let delivery = match loss {
            // A declined call has charged nothing, so losing its reply would prove nothing.
            Loss::First(target) if !call.is_success() || call.route != target.route => Delivery::Deliver,
            Loss::First(Target { skip: skip @ 1.., .. }) => {
                *skip -= 1;
                Delivery::Deliver
            }
            Loss::First(target) => {
                let held_until = target.hold_for.map(|time| Instant::now() + time);
                *loss = Loss::Repeats { identity: call.identity, left: REPEATS_LOST_MAX, held_until };
                held_until.map_or(Delivery::LoseTarget, Delivery::HoldUntil)
            }
            Loss::Repeats { identity, left: left @ 1.., held_until } if *identity == call.identity => {
                *left -= 1;
                held_until.map_or(Delivery::LoseRepeat, Delivery::HoldUntil)
            }
            _ => Delivery::Deliver,
        };
        call.is_lost = delivery != Delivery::Deliver;
        *has_lost |= call.is_lost;
        delivery
    }

    /// Holds a reply. Returns whether the shop has given up on it, by hanging up or with an error for its
    /// buyer.
    pub(super) async fn hold(&self, index: usize, until: Instant, hung_up: oneshot::Receiver<()>) -> bool {
        let has_given_up = tokio::select! {
            _ = hung_up => true,
            () = self.buyer_got_error.notified() => true,
            () = sleep_until(until) => false,
        };
        let call = &mut self.state.lock().calls[index];
        (call.is_lost, call.is_closed) = (has_given_up, has_given_up);
        has_given_up
    }

    pub(super) fn connection_closed(&self, index: usize) {
        self.state.lock().calls[index].is_closed = true;
    }

    /// Returns the place for the first reply to this request's path and key, if it has a key.
    pub(super) fn first_reply(&self, head: &request::Parts) -> Option<Arc<OnceCell<Response<Bytes>>>> {
        let key = self.key_of(head).filter(|_| !head.method.is_safe())?;
        let id = self.hasher.hash_one((&head.method, head.uri.path(), key));
        Some(Arc::clone(self.state.lock().first_replies.entry(id).or_default()))
    }

    fn key_of(&self, head: &request::Parts) -> Option<u64> {
        let is_key = |name: &str| name.ends_with("idempotency-key") || name == "paypal-request-id";
        let (_, key) =
            head.headers.iter().find(|(name, value)| is_key(name.as_str()) && !value.is_empty())?;
        Some(self.hasher.hash_one(key))
    }
}

/// Blanks the segments of a path that may differ between purchases: those with a digit or a capital letter.
fn without_ids(path: &str) -> String {
    let is_id = |segment: &str| segment.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase());
    Vec::from_iter(path.split('/').map(|segment| if is_id(segment) { "*" } else { segment })).join("/")
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    /// Plays a script against a ledger whose target is the second successful `POST /pay/ID`. Returns the
    /// positions of the steps that lose their reply. A step is `respond`, or `PATH KEY BODY [STATUS]`.
    /// The key `-` is none, and the status `open` is a 200 whose connection stays open.
    fn lost_steps(script: &str) -> Vec<usize> {
        let ledger = Ledger::default();
        ledger.lose(Some(Target { route: "POST /pay/*".to_owned(), skip: 1, hold_for: None }));
        let mut lost = Vec::new();
        for (position, step) in ["/pay/7 first x"].into_iter().chain(script.split(", ")).enumerate() {
            let [path, key, body, ref status @ ..] = step.split(' ').collect::<Vec<_>>()[..] else {
                ledger.end_loss();
                continue;
            };
            let request =
                Request::post(path).header("x-idempotency-key", key.replace('-', "")).body(()).unwrap();
            let call = ledger.add_call(&request.into_parts().0, &body.to_owned().into()).unwrap();
            let code = status.first().and_then(|status| status.parse().ok()).unwrap_or(200_u16);
            if ledger.add_reply(call, &Response::builder().status(code).body(Bytes::new()).unwrap(), false)
                != Delivery::Deliver
            {
                lost.push(position);
                if status != ["open"] {
                    ledger.connection_closed(call);
                }
            }
        }
        lost
    }

    #[test]
    fn the_target_and_five_repeats_are_lost_until_the_shop_responds_or_sends_something_else() {
        let cases: [(&str, &[usize]); _] = [
            (&["/pay/8 k x"; 8].join(", "), &[1, 2, 3, 4, 5, 6]),
            ("/pay/8 k x, /pay/8 k x, respond, /pay/8 k x", &[1, 2]),
            ("respond, /pay/8 k x, /pay/8 k x", &[2, 3]),
            // A response before the connection closes is not a reaction to the loss.
            ("/pay/8 k x open, respond, /pay/8 k x", &[1, 3]),
            ("/pay/8 k x, /pay/8 other x, /pay/8 k x", &[1]),
            // With a key, a repeat may differ, for example in a timestamp.
            ("/pay/8 k x, /pay/8 k other, /pay/9 k x", &[1, 2, 3]),
            ("/pay/8 - x, /pay/8 - x, /pay/8 - other, /pay/8 - x", &[1, 2]),
            ("/pay/8 - x, /pay/9 - x", &[1]),
            ("/capture/7 k x, /pay/8 k x 402, /pay/8 k x 307, /pay/pi_A k x", &[4]),
        ];
        for (script, expected) in cases {
            assert_eq!(lost_steps(script), expected, "{script}");
        }
    }
}
