//! An in-memory payment gateway that handles idempotency keys and errors as Stripe documents for its API v1.
//!
//! The sources are docs.stripe.com/api/idempotent_requests, /error-low-level and /refunds. A test chooses the
//! [`Behavior`] of the next call, and when slow work ends, time passes and webhooks arrive.

use std::collections::{BTreeMap, VecDeque};

const KEY_LIFETIME_MINUTES: u32 = 24 * 60;

/// What happens to a call. `Declines` and the two 500 errors apply only if the idempotency key is new.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Behavior {
    /// The call does not arrive.
    Unreachable,
    /// An error such as 429 or 401. It occurs before the key lookup, and is not stored.
    Rejects,
    /// A 400 error. Most of these also occur before the key lookup.
    FindsInvalid,
    /// The call is handled normally, but the caller gets a timeout.
    LosesReply,
    #[default]
    Works,
    /// The caller gets a timeout, and the key is in use until the work ends.
    IsSlow,
    /// The gateway declines the card or the refund.
    Declines,
    /// Returns 500, and does nothing.
    FailsWithoutEffect,
    /// Returns 500, and completes the work later.
    FailsAndCompletes,
}

/// The card `declined` is always declined. The card `unknown` and the amount `0` are invalid.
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
    /// The key was first used for a different call.
    OtherParameters,
    /// The first call with this key is still running.
    KeyInUse,
    /// An error such as 429 or 401.
    Rejected,
    /// A 400 error.
    Invalid,
    ServerError,
    Timeout,
}

/// A notification to the shop. `purchase` is the purchase id, which the shop sent as metadata.
#[derive(Clone, Debug)]
pub(super) enum Webhook {
    Charged { purchase: String, charge_id: String },
    RefundFailed { purchase: String },
}

#[derive(Clone)]
pub(super) struct Charge {
    pub(super) id: String,
    pub(super) purchase: String,
    pub(super) is_refunded: bool,
}

/// What the gateway stores for an idempotency key: its first call, and the reply to replay.
struct KeyRecord {
    call: Call,
    reply: Reply,
    age_minutes: u32,
}

/// A call that takes effect only at [`Gateway::finish_work`].
struct UnfinishedCall {
    key: String,
    purchase: String,
    call: Call,
}

#[derive(Default)]
pub(super) struct Gateway {
    /// The behavior of the next call only.
    pub(super) next: Behavior,
    pub(super) charges: Vec<Charge>,
    /// The webhooks that the shop has not acknowledged yet.
    pub(super) webhooks: VecDeque<Webhook>,
    keys: BTreeMap<String, KeyRecord>,
    unfinished: Vec<UnfinishedCall>,
}

impl Gateway {
    /// Handles a call with the idempotency key `key`, for the purchase with the id `purchase`.
    pub(super) fn call(&mut self, key: &str, purchase: &str, call: Call) -> Reply {
        let behavior = std::mem::take(&mut self.next);
        let reply = match (behavior, self.keys.get(key)) {
            (Behavior::Unreachable, _) => Reply::Timeout,
            (Behavior::Rejects, _) => Reply::Rejected,
            (Behavior::FindsInvalid, _) => Reply::Invalid,
            _ if call.is_invalid() => Reply::Invalid,
            (_, Some(record)) if record.call != call => Reply::OtherParameters,
            (_, Some(record)) => record.reply.clone(),
            (_, None) => self.handle_new_key(behavior, key, purchase, call),
        };
        if matches!(behavior, Behavior::LosesReply | Behavior::IsSlow) { Reply::Timeout } else { reply }
    }

    fn handle_new_key(&mut self, behavior: Behavior, key: &str, purchase: &str, call: Call) -> Reply {
        let reply = match (behavior, &call) {
            (Behavior::IsSlow, _) => Reply::KeyInUse,
            (Behavior::Declines, Call::Charge { .. }) => Reply::CardDeclined,
            (Behavior::Declines, Call::Refund { .. }) => Reply::RefundRefused,
            (Behavior::FailsWithoutEffect | Behavior::FailsAndCompletes, _) => Reply::ServerError,
            _ => self.execute(purchase, &call),
        };
        if matches!(behavior, Behavior::IsSlow | Behavior::FailsAndCompletes) {
            self.unfinished.push(UnfinishedCall {
                key: key.into(),
                purchase: purchase.into(),
                call: call.clone(),
            });
        }
        self.keys.insert(key.into(), KeyRecord { call, reply: reply.clone(), age_minutes: 0 });
        reply
    }

    fn execute(&mut self, purchase: &str, call: &Call) -> Reply {
        match call {
            Call::Charge { card, .. } if card == "declined" => Reply::CardDeclined,
            Call::Charge { .. } => {
                let id = format!("charge-{}", self.charges.len());
                self.charges.push(Charge { id: id.clone(), purchase: purchase.into(), is_refunded: false });
                self.webhooks
                    .push_back(Webhook::Charged { purchase: purchase.into(), charge_id: id.clone() });
                Reply::Done(id)
            }
            Call::Refund { charge_id } => {
                match self.charges.iter_mut().find(|charge| charge.id == *charge_id && !charge.is_refunded) {
                    Some(charge) => charge.is_refunded = true,
                    None => return Reply::RefundRefused,
                }
                Reply::Done(charge_id.clone())
            }
        }
    }

    /// Completes the unfinished calls. A key that returned 500 keeps replaying that 500.
    pub(super) fn finish_work(&mut self) {
        for UnfinishedCall { key, purchase, call } in std::mem::take(&mut self.unfinished) {
            let reply = self.execute(&purchase, &call);
            if let Some(record) = self.keys.get_mut(&key)
                && record.reply == Reply::KeyInUse
            {
                record.reply = reply;
            }
        }
    }

    /// Makes the bank reverse every accepted refund. Their keys still replay success.
    pub(super) fn fail_refunds(&mut self) {
        for charge in self.charges.iter_mut().filter(|charge| charge.is_refunded) {
            charge.is_refunded = false;
            self.webhooks.push_back(Webhook::RefundFailed { purchase: charge.purchase.clone() });
        }
    }

    /// Ages all keys, and forgets those that expire.
    pub(super) fn advance_time(&mut self, minutes: u32) {
        for record in self.keys.values_mut() {
            record.age_minutes += minutes;
        }
        self.keys.retain(|_, record| record.age_minutes < KEY_LIFETIME_MINUTES);
    }

    pub(super) fn charges_of(&self, purchase: &str) -> Vec<&Charge> {
        self.charges.iter().filter(|charge| charge.purchase == purchase).collect()
    }

    pub(super) fn unrefunded_charges(&self, purchase: &str) -> usize {
        self.charges_of(purchase).iter().filter(|charge| !charge.is_refunded).count()
    }
}

#[test]
fn a_key_keeps_its_parameters_and_its_first_response_for_a_day() {
    use Behavior::*;
    use Reply::*;
    let done = |number: u8| Done(format!("charge-{number}"));
    let charge = |card: &str| Call::Charge { card: card.into(), amount: "100".into() };
    // Each row has three replies (the first, an immediate retry's, and a retry's after the work finishes),
    // and the number of charges by then.
    let cases = [
        (Works, [done(0), done(0), done(0)], 1),
        (Unreachable, [Timeout, done(0), done(0)], 1),
        (Rejects, [Rejected, done(0), done(0)], 1),
        (FindsInvalid, [Invalid, done(0), done(0)], 1),
        (LosesReply, [Timeout, done(0), done(0)], 1),
        (IsSlow, [Timeout, KeyInUse, done(0)], 1),
        (Declines, [CardDeclined, CardDeclined, CardDeclined], 0),
        (FailsWithoutEffect, [ServerError, ServerError, ServerError], 0),
        (FailsAndCompletes, [ServerError, ServerError, ServerError], 1),
    ];
    for (behavior, replies, charges) in cases {
        let mut gateway = Gateway { next: behavior, ..Gateway::default() };
        let first = gateway.call("key", "id", charge("visa"));
        let second = gateway.call("key", "id", charge("visa"));
        gateway.finish_work();
        gateway.advance_time(KEY_LIFETIME_MINUTES - 1);
        let third = gateway.call("key", "id", charge("visa"));
        assert_eq!([first, second, third], replies, "{behavior:?}");
        assert_eq!(gateway.call("key", "id", charge("amex")), OtherParameters, "{behavior:?}");

        // Once the key has expired, the same call creates a new charge.
        gateway.advance_time(1);
        assert_eq!(gateway.call("key", "id", charge("visa")), done(charges), "{behavior:?}");
    }
}
