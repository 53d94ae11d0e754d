//! A model of inventory and billing for the saga's tests. It deduplicates requests as the real services do,
//! and checks the audit's invariants.

use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::Ticket;
use ticketing_types::{Currency, EventId, Money, TicketId};

use super::{Outcome, Rejection, Saga, State};

/// The number of seats that the modelled purchase orders.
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
    Rejected,
    /// The hold expires just before the call arrives.
    HoldExpires,
}

pub(super) const FAULTS: [CallFault; 7] = [
    CallFault::LostRequest,
    CallFault::Late,
    CallFault::LostReply,
    CallFault::Duplicate,
    CallFault::Busy,
    CallFault::Rejected,
    CallFault::HoldExpires,
];

/// The state of the purchase's seat reservation in inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    Absent,
    Placed,
    Confirmed,
    Released,
    Expired,
}

/// The state of the purchase's payment in billing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Payment {
    Absent,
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
    captured_minor: i64,
    refunded_minor: i64,
    pub(super) captures: usize,
    /// Delayed and duplicated requests, which arrive after the purchase has ended.
    delayed: Vec<State>,
}

impl Model {
    pub(super) fn new() -> Self {
        Self {
            hold: Hold::Absent,
            payment: Payment::Absent,
            tickets: 0,
            captured_minor: 0,
            refunded_minor: 0,
            captures: 0,
            delayed: Vec::new(),
        }
    }

    /// Sends one step with this fault, and returns the outcome that the driver sees.
    pub(super) fn call(&mut self, step: State, fault: CallFault) -> Outcome {
        match fault {
            CallFault::None => self.serve(step),
            CallFault::LostRequest => Outcome::Unknown,
            CallFault::Late => {
                self.delayed.push(step);
                Outcome::Unknown
            }
            CallFault::LostReply => {
                self.serve(step);
                Outcome::Unknown
            }
            CallFault::Duplicate => {
                self.delayed.push(step);
                self.serve(step)
            }
            CallFault::Busy => Outcome::Busy(Rejection::new("busy", "")),
            CallFault::Rejected => self.reject_if_possible(step),
            CallFault::HoldExpires => {
                if self.hold == Hold::Placed {
                    self.hold = Hold::Expired;
                }
                self.serve(step)
            }
        }
    }

    /// Rejects a step that the service has not decided yet and may reject. Serves any other step as usual.
    fn reject_if_possible(&mut self, step: State) -> Outcome {
        match step {
            State::PlacingHold if self.hold == Hold::Absent => rejected("sold-out"),
            State::Authorizing if self.payment == Payment::Absent => {
                self.payment = Payment::Declined;
                rejected("payment-declined")
            }
            State::Capturing if self.payment == Payment::Authorized => {
                self.payment = Payment::Expired;
                rejected("payment-voided")
            }
            _ => self.serve(step),
        }
    }

    /// Executes a step by the services' rules: steps are idempotent, and a compensated id cannot be used
    /// again. Panics at a step that a correct saga never sends in this state.
    fn serve(&mut self, step: State) -> Outcome {
        match step {
            State::PlacingHold => self.place_hold(),
            State::Authorizing => self.authorize(),
            State::ConfirmingHold => self.confirm_hold(),
            State::Capturing => self.capture(),
            State::ReleasingHold => self.release_hold(),
            State::VoidingPayment => self.void(),
            State::Refunding => self.refund(),
            State::RevokingTickets => {
                assert_eq!(self.payment, Payment::Expired, "paid tickets are revoked");
                done(None)
            }
            final_state => panic!("{final_state:?} is not a step"),
        }
    }

    fn place_hold(&mut self) -> Outcome {
        match self.hold {
            Hold::Absent => self.hold = Hold::Placed,
            Hold::Placed | Hold::Confirmed => {}
            Hold::Released | Hold::Expired => return rejected("hold-expired"),
        }
        done(Some(price()))
    }

    fn authorize(&mut self) -> Outcome {
        match self.payment {
            Payment::Absent => self.payment = Payment::Authorized,
            Payment::Authorized | Payment::Captured | Payment::Refunded => {}
            Payment::Declined | Payment::Voided | Payment::Expired => return rejected("payment-declined"),
        }
        done(None)
    }

    fn confirm_hold(&mut self) -> Outcome {
        match self.hold {
            Hold::Placed => {
                self.hold = Hold::Confirmed;
                self.tickets += SEATS;
            }
            Hold::Confirmed => {}
            Hold::Absent | Hold::Released | Hold::Expired => return rejected("hold-expired"),
        }
        Outcome::Done { amount: Some(price()), tickets: tickets() }
    }

    fn capture(&mut self) -> Outcome {
        match self.payment {
            Payment::Authorized => {
                self.payment = Payment::Captured;
                self.captured_minor += price().amount_minor();
                self.captures += 1;
            }
            Payment::Captured | Payment::Refunded => {}
            Payment::Expired => return rejected("payment-voided"),
            Payment::Absent | Payment::Declined | Payment::Voided => {
                panic!("captured without an authorization: {self:?}")
            }
        }
        done(Some(price()))
    }

    fn release_hold(&mut self) -> Outcome {
        match self.hold {
            Hold::Absent | Hold::Placed => self.hold = Hold::Released,
            Hold::Released | Hold::Expired => {}
            Hold::Confirmed => return rejected("hold-confirmed"),
        }
        done(None)
    }

    fn void(&mut self) -> Outcome {
        let has_seats = matches!(self.hold, Hold::Placed | Hold::Confirmed);
        assert!(!has_seats, "voided before the hold ended: {self:?}");
        match self.payment {
            Payment::Absent | Payment::Authorized | Payment::Declined => self.payment = Payment::Voided,
            Payment::Voided | Payment::Expired => {}
            Payment::Captured | Payment::Refunded => panic!("voided after the capture: {self:?}"),
        }
        done(None)
    }

    fn refund(&mut self) -> Outcome {
        match self.payment {
            Payment::Captured => {
                self.payment = Payment::Refunded;
                self.refunded_minor = self.captured_minor;
            }
            Payment::Refunded => {}
            _ => panic!("refunded without a capture: {self:?}"),
        }
        done(None)
    }

    pub(super) fn deliver_delayed(&mut self) {
        for step in std::mem::take(&mut self.delayed) {
            self.serve(step);
        }
    }

    /// Asserts the invariants of a finished purchase.
    pub(super) fn assert_invariants(&self, saga: &Saga) {
        let kept_minor = self.captured_minor - self.refunded_minor;
        assert!(self.captures <= 1, "charged twice: {self:?}");
        match saga.status() {
            PurchaseStatus::Completed => {
                assert_eq!(self.tickets, SEATS, "{self:?}");
                assert_eq!(kept_minor, price().amount_minor(), "{self:?}");
                assert_eq!(self.hold, Hold::Confirmed);
                assert_eq!(self.payment, Payment::Captured);
                assert_eq!(saga.tickets().len(), SEATS);
            }
            PurchaseStatus::Rejected => {
                assert_eq!(self.tickets, 0, "{self:?}");
                assert_eq!(self.captured_minor, 0, "{self:?}");
                assert!(!matches!(self.hold, Hold::Placed | Hold::Confirmed), "stock is stuck: {self:?}");
                assert_ne!(self.payment, Payment::Authorized, "money is stuck: {self:?}");
            }
            PurchaseStatus::Cancelled => {
                // Either the capture was rejected, or the buyer cancelled the sale.
                let expected = if saga.rejection().is_some() { Payment::Expired } else { Payment::Refunded };
                assert_eq!(kept_minor, 0, "{self:?}");
                assert_eq!(self.payment, expected, "{self:?}");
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
