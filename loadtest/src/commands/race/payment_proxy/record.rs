//! [`Record`]: the payment calls of one purchase, and the rule for which of their replies are lost. A *call*
//! is any request but GET or HEAD.

use std::hash::{BuildHasher as _, Hash, RandomState};

use axum::body::Bytes;
use axum::http::{Response, request};
use serde::{Deserialize, Serialize};

/// Payment libraries repeat a call by themselves: Stripe's twice. If a repeat got its reply, the shop's own
/// error handling would not run.
const REPEATS_LOST_MAX: u32 = 5;
/// Later calls are only forwarded.
const CALLS_MAX: usize = 100;

/// The calls since the script started this record.
#[derive(Default)]
pub(super) struct Record {
    pub(super) calls: Vec<Call>,
    loss: Loss,
    /// Has a random key, so that the hashes reveal nothing about the requests.
    hasher: RandomState,
}

/// Names a call of a purchase. A plain position would not do, because the shop may still be sending an
/// earlier purchase's calls in the background.
#[derive(Deserialize)]
pub(super) struct Target {
    route: String,
    /// How many successful calls with this route come before it.
    skip: u32,
}

/// A call, as `scripts/race/proxy.js` describes it.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Call {
    name: String,
    route: String,
    key: Option<String>,
    request: String,
    reply: Option<String>,
    status: Option<u16>,
    is_success: bool,
    is_lost: bool,
    is_closed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Delivery {
    Deliver,
    Lose,
}

/// Which reply is lost next.
#[derive(Default)]
enum Loss {
    #[default]
    None,
    First(Target),
    /// Those of the repeats of `request`, which has lost its own.
    Repeats {
        request: String,
        left: u32,
    },
}

impl Record {
    /// Without a target, no reply is lost.
    pub(super) fn new(target: Option<Target>) -> Self {
        Self { loss: target.map_or(Loss::None, Loss::First), ..Self::default() }
    }

    /// Returns the call's index, unless the record is full.
    pub(super) fn add_call(&mut self, head: &request::Parts, body: &Bytes) -> Option<usize> {
        if self.calls.len() == CALLS_MAX {
            return None;
        }
        let key = head.headers.get("idempotency-key").filter(|key| !key.is_empty());
        let request = self.hash((&head.method, &head.uri, body, key));
        if matches!(&self.loss, Loss::Repeats { request: lost, .. } if *lost != request) {
            self.loss = Loss::None;
        }
        self.calls.push(Call {
            name: format!("{} {}", head.method, head.uri.path()),
            route: format!("{} {}", head.method, without_ids(head.uri.path())),
            key: key.map(|key| self.hash(key)),
            request,
            reply: None,
            status: None,
            is_success: false,
            is_lost: false,
            is_closed: false,
        });
        Some(self.calls.len() - 1)
    }

    pub(super) fn add_reply(&mut self, index: usize, reply: &Response<Bytes>) -> Delivery {
        let hash = self.hash((reply.status(), reply.body()));
        let call = &mut self.calls[index];
        call.reply = Some(hash);
        call.status = Some(reply.status().as_u16());
        call.is_success = reply.status().as_u16() < 400;

        match &mut self.loss {
            // A declined call has charged nothing, so losing its reply would prove nothing.
            Loss::First(target) if call.is_success && call.route == target.route => {
                if target.skip > 0 {
                    target.skip -= 1;
                    return Delivery::Deliver;
                }
                let request = call.request.clone();
                self.loss = Loss::Repeats { request, left: REPEATS_LOST_MAX };
            }
            Loss::Repeats { request, left: left @ 1.. } if *request == call.request => *left -= 1,
            _ => return Delivery::Deliver,
        }
        call.is_lost = true;
        Delivery::Lose
    }

    pub(super) fn connection_closed(&mut self, index: usize) {
        self.calls[index].is_closed = true;
    }

    /// Delivers all further replies, if the shop has already noticed a lost one.
    pub(super) fn end_loss(&mut self) {
        if self.calls.iter().any(|call| call.is_closed) {
            self.loss = Loss::None;
        }
    }

    fn hash(&self, value: impl Hash) -> String {
        format!("{:x}", self.hasher.hash_one(value))
    }
}

/// Blanks the segments of a path that may differ between purchases: those with a digit or a capital letter.
fn without_ids(path: &str) -> String {
    let is_id = |segment: &str| segment.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase());
    let segments: Vec<_> =
        path.split('/').map(|segment| if is_id(segment) { "*" } else { segment }).collect();
    segments.join("/")
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    /// Plays a script against a record whose target is the second successful `POST /pay/ID`. Returns the
    /// positions of the steps that lose their reply. A step is `respond`, or `PATH KEY BODY [STATUS]`.
    fn lost_steps(script: &str) -> Vec<usize> {
        let mut record = Record::new(Some(Target { route: "POST /pay/*".to_owned(), skip: 1 }));
        let mut lost = Vec::new();
        for (position, step) in ["/pay/7 first x"].into_iter().chain(script.split(", ")).enumerate() {
            let [path, key, body, ref status @ ..] = step.split(' ').collect::<Vec<_>>()[..] else {
                record.end_loss();
                continue;
            };
            let request = Request::post(path).header("idempotency-key", key).body(()).expect("a request");
            let call = record.add_call(&request.into_parts().0, &body.to_owned().into()).expect("room");
            let reply = Response::builder().status(*status.first().unwrap_or(&"200")).body(Bytes::new());
            if record.add_reply(call, &reply.expect("a reply")) == Delivery::Lose {
                record.connection_closed(call);
                lost.push(position);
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
            ("/pay/8 k x, /pay/8 other x, /pay/8 k x", &[1]),
            ("/pay/8 k x, /pay/8 k other, /pay/8 k x", &[1]),
            ("/pay/8 k x, /pay/9 k x, /pay/8 k x", &[1]),
            ("/capture/7 k x, /pay/8 k x 402, /pay/pi_A k x", &[3]),
        ];
        for (script, expected) in cases {
            assert_eq!(lost_steps(script), expected, "{script}");
        }
    }

    #[test]
    fn a_response_before_the_connection_closes_is_no_reaction_to_the_loss() {
        let loss = Loss::Repeats { request: String::new(), left: 5 };
        let mut record = Record { loss, ..Record::default() };
        record.end_loss();
        assert!(matches!(record.loss, Loss::Repeats { .. }));
    }
}
