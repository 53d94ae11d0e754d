//! An in-memory payment gateway that handles idempotency keys and errors as Stripe documents for its API v1.
//!
//! The sources are docs.stripe.com/api/idempotent_requests, /error-low-level and /refunds. A test chooses the
//! [`Behavior`] of the next call, and when slow work ends, time passes and webhooks arrive.

use std::collections::{BTreeMap, VecDeque};

const KEY_LIFETIME_MINUTES: u32 = 24 * 60;

/// What happens to a call. Except for the first four, it matters only if the key is new.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Behavior {
    /// The call does not arrive.
    Unreachable,
    /// An error such as 429 or 401. It occurs before the key lookup, and is not stored.
    Rejects,
    /// A 400 error. Most of these also occur before the key lookup.
    FindsInvalid,
    LosesReply,
    #[default]
    Works,
    /// The caller gets a timeout, and the key is in use until the work ends.
    IsSlow,
    /// A declined card, or a rejected refund.
    Refuses,
    FailsWithoutEffect,
    /// Returns 500, and completes the work later.
    FailsAndCompletes,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Call {
    Charge { card: String, amount: String },
    Refund { charge_id: String },
}

impl Call {
    fn is_invalid(&self) -> bool {
        matches!(self, Self::Charge { card, amount } if card == "unknown" || amount == "0")
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reply {
    /// Success, with the charge id.
    Done(String),
    CardDeclined,
    RefundRefused,
    OtherParameters,
    KeyInUse,
    Rejected,
    Invalid,
    ServerError,
    Timeout,
}

/// A notification to the shop. The first field is the purchase id, which the shop sent as metadata.
#[derive(Clone, Debug)]
pub(super) enum Webhook {
    Charged(String, String),
    RefundFailed(String),
}

pub(super) struct Charge {
    pub(super) id: String,
    pub(super) purchase: String,
    pub(super) is_refunded: bool,
}

struct Key {
    call: Call,
    reply: Reply,
    age_minutes: u32,
}

#[derive(Default)]
pub(super) struct Gateway {
    /// The behavior of the next call only.
    pub(super) next: Behavior,
    pub(super) charges: Vec<Charge>,
    /// The webhooks that the shop has not acknowledged yet.
    pub(super) webhooks: VecDeque<Webhook>,
    keys: BTreeMap<String, Key>,
    /// The calls that complete later, each with its key and purchase id.
    unfinished: Vec<(String, String, Call)>,
}

impl Gateway {
    pub(super) fn call(&mut self, key: &str, purchase: &str, call: Call) -> Reply {
        let behavior = std::mem::take(&mut self.next);
        let reply = match (behavior, self.keys.get(key)) {
            (Behavior::Unreachable, _) => Reply::Timeout,
            (Behavior::Rejects, _) => Reply::Rejected,
            (Behavior::FindsInvalid, _) => Reply::Invalid,
            _ if call.is_invalid() => Reply::Invalid,
            (_, Some(known)) if known.call != call => Reply::OtherParameters,
            (_, Some(known)) => known.reply.clone(),
            (_, None) => self.begin(behavior, key, purchase, call),
        };
        if matches!(behavior, Behavior::LosesReply | Behavior::IsSlow) { Reply::Timeout } else { reply }
    }

    fn begin(&mut self, behavior: Behavior, key: &str, purchase: &str, call: Call) -> Reply {
        let reply = match (behavior, &call) {
            (Behavior::IsSlow, _) => Reply::KeyInUse,
            (Behavior::Refuses, Call::Charge { .. }) => Reply::CardDeclined,
            (Behavior::Refuses, Call::Refund { .. }) => Reply::RefundRefused,
            (Behavior::FailsWithoutEffect | Behavior::FailsAndCompletes, _) => Reply::ServerError,
            _ => self.execute(purchase, &call),
        };
        if matches!(behavior, Behavior::IsSlow | Behavior::FailsAndCompletes) {
            self.unfinished.push((key.into(), purchase.into(), call.clone()));
        }
        self.keys.insert(key.into(), Key { call, reply: reply.clone(), age_minutes: 0 });
        reply
    }

    fn execute(&mut self, purchase: &str, call: &Call) -> Reply {
        match call {
            Call::Charge { card, .. } if card == "declined" => Reply::CardDeclined,
            Call::Charge { .. } => {
                let id = format!("charge-{}", self.charges.len());
                self.charges.push(Charge { id: id.clone(), purchase: purchase.into(), is_refunded: false });
                self.webhooks.push_back(Webhook::Charged(purchase.into(), id.clone()));
                Reply::Done(id)
            }
            Call::Refund { charge_id } => {
                match self.charges.iter_mut().find(|it| it.id == *charge_id && !it.is_refunded) {
                    Some(charge) => charge.is_refunded = true,
                    None => return Reply::RefundRefused,
                }
                Reply::Done(charge_id.clone())
            }
        }
    }

    /// Completes the unfinished calls. A key that returned 500 keeps replaying that 500.
    pub(super) fn finish_work(&mut self) {
        for (key, purchase, call) in std::mem::take(&mut self.unfinished) {
            let reply = self.execute(&purchase, &call);
            if let Some(key) = self.keys.get_mut(&key).filter(|key| key.reply == Reply::KeyInUse) {
                key.reply = reply;
            }
        }
    }

    /// Makes the bank reverse every accepted refund. Their keys still replay success.
    pub(super) fn fail_refunds(&mut self) {
        for charge in self.charges.iter_mut().filter(|charge| charge.is_refunded) {
            charge.is_refunded = false;
            self.webhooks.push_back(Webhook::RefundFailed(charge.purchase.clone()));
        }
    }

    pub(super) fn pass(&mut self, minutes: u32) {
        self.keys.values_mut().for_each(|key| key.age_minutes += minutes);
        self.keys.retain(|_, key| key.age_minutes < KEY_LIFETIME_MINUTES);
    }

    pub(super) fn charges_of(&self, purchase: &str) -> Vec<&Charge> {
        self.charges.iter().filter(|charge| charge.purchase == purchase).collect()
    }

    /// Returns how many charges of this purchase are not refunded.
    pub(super) fn kept(&self, purchase: &str) -> usize {
        self.charges_of(purchase).iter().filter(|charge| !charge.is_refunded).count()
    }
}

#[test]
fn a_key_keeps_its_parameters_and_its_first_answer_for_a_day() {
    use Behavior::*;
    use Reply::*;
    let done = |number: u8| Done(format!("charge-{number}"));
    let charge = |card: &str| Call::Charge { card: card.into(), amount: "100".into() };
    // Each row has three replies (the first, an immediate retry's, and a retry's after the work finishes),
    // and the number of charges by then.
    for (behavior, replies, charges) in [
        (Works, [done(0), done(0), done(0)], 1),
        (Unreachable, [Timeout, done(0), done(0)], 1),
        (Rejects, [Rejected, done(0), done(0)], 1),
        (FindsInvalid, [Invalid, done(0), done(0)], 1),
        (LosesReply, [Timeout, done(0), done(0)], 1),
        (IsSlow, [Timeout, KeyInUse, done(0)], 1),
        (Refuses, [CardDeclined, CardDeclined, CardDeclined], 0),
        (FailsWithoutEffect, [ServerError, ServerError, ServerError], 0),
        (FailsAndCompletes, [ServerError, ServerError, ServerError], 1),
    ] {
        let mut gateway = Gateway { next: behavior, ..Gateway::default() };
        let [first, second] = [(); 2].map(|()| gateway.call("key", "id", charge("visa")));
        gateway.finish_work();
        gateway.pass(KEY_LIFETIME_MINUTES - 1);
        assert_eq!([first, second, gateway.call("key", "id", charge("visa"))], replies, "{behavior:?}");
        assert_eq!(gateway.call("key", "id", charge("amex")), OtherParameters, "{behavior:?}");
        gateway.pass(1);
        assert_eq!(gateway.call("key", "id", charge("visa")), done(charges), "{behavior:?}");
    }
}
