//! A model of inventory and billing for the saga's tests. It deduplicates requests as the real services do,
//! and checks the audit's invariants.

use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::Ticket;
use ticketing_types::{Currency, EventId, Money, TicketId};

use super::{Outcome, Rejection, Saga, State};

pub(super) const SEATS: usize = 2;

pub(super) fn price() -> Money {
    Money::new(5_000, Currency::parse("EUR").expect("a code")).expect("not negative")
}

pub(super) fn done(amount: Option<Money>) -> Outcome {
    Outcome::Done { amount, tickets: Vec::new() }
}

pub(super) fn rejected(slug: &str) -> Outcome {
    Outcome::Rejected(Rejection::new(slug, ""))
}

/// A fault that is injected into one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallFault {
    None,
    /// The call never arrives.
    LostRequest,
    /// The call arrives after the purchase has ended.
    Late,
    /// The call is executed, but its response is lost.
    LostReply,
    /// The call arrives, and arrives again later.
    Duplicate,
    /// The service says that it did nothing.
    Busy,
    /// The service rejects the step, if it still can.
    Refused,
    /// The hold expires just before the call arrives.
    HoldExpires,
}

pub(super) const FAULTS: [CallFault; 7] = [
    CallFault::LostRequest,
    CallFault::Late,
    CallFault::LostReply,
    CallFault::Duplicate,
    CallFault::Busy,
    CallFault::Refused,
    CallFault::HoldExpires,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    Never,
    Placed,
    Confirmed,
    Released,
    Expired,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Payment {
    Never,
    Authorized,
    Declined,
    Captured,
    Voided,
    Refunded,
    /// The authorization expired at the payment gateway.
    Expired,
}

/// One purchase's state in inventory, billing and the gateway.
#[derive(Debug)]
pub(super) struct Model {
    pub(super) hold: Hold,
    pub(super) payment: Payment,
    tickets: usize,
    captured: i64,
    refunded: i64,
    pub(super) captures: usize,
    /// Delayed and duplicated requests, which arrive after the purchase has ended.
    delayed: Vec<State>,
}

impl Model {
    pub(super) fn new() -> Self {
        Self {
            hold: Hold::Never,
            payment: Payment::Never,
            tickets: 0,
            captured: 0,
            refunded: 0,
            captures: 0,
            delayed: Vec::new(),
        }
    }

    pub(super) fn call(&mut self, step: State, fault: CallFault) -> Outcome {
        match fault {
            CallFault::None => self.serve(step, false),
            CallFault::LostRequest => Outcome::Unknown,
            CallFault::Late => {
                self.delayed.push(step);
                Outcome::Unknown
            }
            CallFault::LostReply => {
                self.serve(step, false);
                Outcome::Unknown
            }
            CallFault::Duplicate => {
                self.delayed.push(step);
                self.serve(step, false)
            }
            CallFault::Busy => Outcome::Busy(Rejection::new("busy", "")),
            CallFault::Refused => self.serve(step, true),
            CallFault::HoldExpires => {
                if self.hold == Hold::Placed {
                    self.hold = Hold::Expired;
                }
                self.serve(step, false)
            }
        }
    }

    /// Executes a step by the services' rules: steps are idempotent, and a compensated id cannot be used
    /// again.
    fn serve(&mut self, step: State, reject: bool) -> Outcome {
        let hold_expired = rejected("hold-expired");
        match step {
            State::PlacingHold => match self.hold {
                Hold::Never if reject => return rejected("sold-out"),
                Hold::Never => self.hold = Hold::Placed,
                Hold::Placed | Hold::Confirmed => {}
                Hold::Released | Hold::Expired => return hold_expired,
            },
            State::Authorizing => match self.payment {
                Payment::Never if reject => {
                    self.payment = Payment::Declined;
                    return rejected("payment-declined");
                }
                Payment::Never => self.payment = Payment::Authorized,
                Payment::Authorized | Payment::Captured | Payment::Refunded => {}
                Payment::Declined | Payment::Voided | Payment::Expired => {
                    return rejected("payment-declined");
                }
            },
            State::ConfirmingHold => match self.hold {
                Hold::Placed => {
                    self.hold = Hold::Confirmed;
                    self.tickets += SEATS;
                }
                Hold::Confirmed => {}
                Hold::Never | Hold::Released | Hold::Expired => return hold_expired,
            },
            State::RevokingTickets => assert_eq!(self.payment, Payment::Expired, "paid tickets are revoked"),
            State::Capturing => match self.payment {
                Payment::Expired => return rejected("payment-voided"),
                Payment::Authorized if reject => {
                    self.payment = Payment::Expired;
                    return rejected("payment-voided");
                }
                Payment::Authorized => {
                    self.payment = Payment::Captured;
                    self.captured += price().amount_minor();
                    self.captures += 1;
                }
                Payment::Captured | Payment::Refunded => {}
                Payment::Never | Payment::Declined | Payment::Voided => {
                    panic!("a capture of what is not reserved: {self:?}")
                }
            },
            State::VoidingPayment if matches!(self.hold, Hold::Placed | Hold::Confirmed) => {
                panic!("a void while the seats can be sold: {self:?}")
            }
            State::VoidingPayment => match self.payment {
                Payment::Never | Payment::Authorized | Payment::Declined => self.payment = Payment::Voided,
                Payment::Voided | Payment::Expired => {}
                Payment::Captured | Payment::Refunded => panic!("a void of taken money: {self:?}"),
            },
            State::ReleasingHold => match self.hold {
                Hold::Never | Hold::Placed => self.hold = Hold::Released,
                Hold::Released | Hold::Expired => {}
                Hold::Confirmed => {
                    return rejected("hold-confirmed");
                }
            },
            State::Refunding => match self.payment {
                Payment::Captured => {
                    self.payment = Payment::Refunded;
                    self.refunded = self.captured;
                }
                Payment::Refunded => {}
                _ => panic!("a refund of what was not taken: {self:?}"),
            },
            over => panic!("{over:?} is not a step"),
        }
        match step {
            State::PlacingHold | State::Capturing => done(Some(price())),
            State::ConfirmingHold => Outcome::Done { amount: Some(price()), tickets: tickets() },
            _ => done(None),
        }
    }

    pub(super) fn deliver_delayed(&mut self) {
        for step in std::mem::take(&mut self.delayed) {
            self.serve(step, false);
        }
    }

    /// Asserts the invariants of a finished purchase.
    pub(super) fn check(&self, saga: &Saga) {
        let kept = self.captured - self.refunded;
        assert!(self.captures <= 1, "charged twice: {self:?}");
        match saga.status() {
            PurchaseStatus::Completed => {
                assert_eq!((self.tickets, kept), (SEATS, price().amount_minor()), "{self:?}");
                assert_eq!((self.hold, self.payment), (Hold::Confirmed, Payment::Captured));
                assert_eq!(saga.tickets().len(), SEATS);
            }
            PurchaseStatus::Rejected => {
                assert_eq!((self.tickets, self.captured), (0, 0), "{self:?}");
                assert!(!matches!(self.hold, Hold::Placed | Hold::Confirmed), "stock is stuck: {self:?}");
                assert_ne!(self.payment, Payment::Authorized, "money is stuck: {self:?}");
            }
            PurchaseStatus::Cancelled => {
                let end = if saga.rejection().is_some() { Payment::Expired } else { Payment::Refunded };
                assert_eq!((kept, self.payment), (0, end), "{self:?}");
            }
            PurchaseStatus::Pending => panic!("unfinished: {saga:?}"),
        }
    }
}

pub(super) fn tickets() -> Vec<Ticket> {
    (0..SEATS)
        .map(|n| Ticket {
            id: TicketId::parse(format!("t-{n}")).expect("an id"),
            event_id: EventId::parse("gala").expect("an id"),
            invalid: false,
        })
        .collect()
}
