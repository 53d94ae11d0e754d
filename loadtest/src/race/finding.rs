//! What a round has found, as values. The terminal, the reports, the rounds and the exit status all use them.
//! The module `wording` has the sentence for each.

use std::cmp::Reverse;
use std::time::Duration;

use buyers::Verdict;

use super::responses::seats::SharedSeat;
use super::responses::{Move, Readings, Reason};

/// The cases, in the order in which equal verdicts are reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    Overselling,
    LostReplies,
    PaymentTimeout,
    Charges,
    Repeats,
    SecondClick,
    LateRetry,
    Carts,
    Confirmation,
    Cancellation,
    Expiry,
    LatePayment,
    Limit,
}

/// The result of a round.
#[derive(Debug, Clone, Default)]
pub(super) struct Outcome {
    /// Worst first.
    pub(super) cases: Vec<CaseResult>,
    pub(super) remarks: Vec<Remark>,
    pub(super) readings: Readings,
    /// Whether a returning buyer gets a ticket although the shop is sold out. Only a reset check tests this.
    pub(super) remembers_buyers: bool,
}

#[derive(Debug, Clone)]
pub(super) struct CaseResult {
    pub(super) name: Name,
    pub(super) finding: Finding,
    pub(super) time: Duration,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Finding {
    Fail(Fault),
    Unknown(Vec<Doubt>),
    Pass(Proof),
    Skipped(Skip),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Fault {
    Oversold { tickets: i64, is_exact: bool, shared_seat: Option<SharedSeat>, by_carts: bool },
    Overcharged { charges: i64, purchases: i64, cause: Cause },
    SecondTicket { shows_one_id: bool, was_in_flight: bool },
    TicketDenied,
    FulfilledTwice { tickets: i64, requests: Vec<String> },
    ReleasedTwice { by: Release, had: i64, freed: i64, is_exact: bool },
    LateTicket { tickets: i64 },
    OverTheLimit { purchases: i64, tickets: i64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    Cancellation,
    Expiry,
}

/// What has led to an extra charge.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Cause {
    Unexplained,
    Repeat,
    SecondClick,
    Confirmation,
    LostReply { call: String, reaction: Reaction, is_timeout: bool },
}

/// What a shop did wrong after a lost payment reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reaction {
    GaveUp,
    AnotherKey,
    NoKey,
    AnotherCall,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Proof {
    NoOversell { tickets: i64, is_exact: bool },
    LostReplies { calls: Vec<String>, has_persisted: bool, has_not_retried: bool, is_from_round_1: bool },
    ChargedOnce { charges: i64 },
    NoSecondTicket { may_charge_twice: bool },
    TicketAfterSellOut,
    SecondClick,
    PaymentTimeout { call: String, has_persisted: bool },
    ConfirmedOnce { requests: Vec<Sent>, was_counted_earlier: bool },
    CancelledOnce { requests: Vec<Sent>, freed: i64 },
    ExpiredOnce { freed: i64 },
    NoLateTicket { requests: Vec<Sent>, was_paid_before: bool },
    WithinLimit { purchases: i64, tickets: i64 },
}

/// A confirmation or cancellation that a case has sent.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Sent {
    pub(super) request: String,
    /// Its last status, if the shop has never accepted it.
    pub(super) only_status: Option<u16>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Skip {
    /// The case needs this flag or placeholder.
    Flag(&'static str),
    MoreSeats,
    NamedSeats,
    AfterFailure,
    AfterExtraCharge,
    NoChargingCall,
    NoTimeout,
    NeverSoldOut,
    CountHasHolds,
    NothingExpired,
    NothingResold,
    CannotPayLate,
    NoRepeats,
    HasPrepare,
    NoRepeatedTicket,
    NoCarts,
    CartRejected,
    NoCartSold,
    /// Another round runs the case.
    OtherRound,
}

/// Why the evidence allows neither a pass nor a failure. A `String` is a response's text, or a call's name.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Doubt {
    // The round did not go as planned.
    StepFailed(String),
    TimedOut,
    StoppedResponding(String),
    Redirected(Redirected, Move),
    OwnSeats,
    SeveralTickets { rise: i64 },
    CartCountedAs { rise: i64 },
    NoResponse,
    TooLarge { limit: String },
    NoSuccess { buyer: i64, status: u16, text: String, reason: Option<Reason>, lost_buyers: Option<i64> },

    // The number of tickets is open.
    UnknownOutcomes { buyers: i64 },
    Unclassified,
    DecidesLater,
    NeverSoldOut,
    TooFewSales { tickets: i64, declined: i64 },
    CartTooLarge { seats_wanted: i64 },
    NoId,
    CountFell,
    CountTooLow { rise: i64, misses_sales: bool, may_be_queued: bool, declined: i64 },
    CountTooHigh(Disagreement),
    CountDiffers { disagreement: Disagreement, was_late: bool, unclear: Option<Box<Doubt>> },
    HeldSeats { purchases: i64 },
    OversoldInexactly,

    // The buyers have not competed.
    RateLimited { buyers: i64 },
    UserLimit,
    NotRepeated,
    RepeatTookLastSeat,
    WrongFreeSeats { found: i64, planned: i64, may_be_misread: bool },
    CartsRejected,
    NoCompetition { text: String, reason: Option<Reason> },
    NoOverlap,
    LateFirstSale,

    // The seats cannot be compared.
    SameSeat(SharedSeat),
    NoHolders,
    SeatFieldMissing(String),

    // The charges.
    ChargesNotCounted(String),
    ChargesDiffer { charges: i64, least: i64, most: i64, is_too_low: bool },
    NoCall,
    RepeatsFailed,
    CallFailed { call: String, status: u16 },
    FirstNotCharged,
    TooManyCalls { calls: usize },
    NotLost { call: String, has_other_calls: bool },
    NoLostCallCharged,
    NoReaction(String),
    StubIgnoresKeys(String),
    StubRejectsRepeat { call: String, status: u16 },
    Backlog,
    OverchargedElsewhere,

    // What follows a purchase.
    Rejected { request: String, text: String },
    NoTicket { request: String, text: String },
    SecondOrder,
    HoldTooShort,
    LateRelease,
    NotSoldOutAgain(String),
    OutOfBuyers,

    // The reset check has failed.
    MayKeepTickets,
    OversoldOnlyInCheck,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Redirected {
    Purchases,
    TaggedSteps,
}

/// The ticket count, and the responses that contradict it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Disagreement {
    pub(super) tickets: i64,
    pub(super) sales: i64,
    pub(super) seats_wanted: i64,
    pub(super) unclear_buyers: i64,
}

/// What a user should know beside the findings.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Remark {
    // These describe the round.
    NoBurst,
    Burst { buyers: i64, quantity: i64, spread: Option<Duration>, competitors: i64, redirected: i64 },
    TicketCount { before: i64, after: i64, has_unpaid_order: bool },
    BuyersCameLate,
    AllRejected,
    MissingText { flag: &'static str },
    Disagreement(Disagreement),

    // These follow the findings.
    SoldTextMatchesShapes,
    Throttled { requests: usize, statuses: Vec<u16> },
    ThrottledEarlier,
    SoldOutTooEarly { buyers: i64 },
    SoldOutTooEarlyEarlier,
    ComparedSeats { field: Option<String> },
    CountedResponses,
    FewSeats,
    OversoldWithoutRace,
    ResetUnconfirmed,
}

impl Finding {
    pub(super) fn unknown(doubt: Doubt) -> Self {
        Self::Unknown(vec![doubt])
    }

    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Self::Fail(_) => Verdict::Fail,
            Self::Unknown(_) => Verdict::Unknown,
            Self::Pass(_) => Verdict::Pass,
            Self::Skipped(_) => Verdict::Skipped,
        }
    }

    pub(super) fn doubts(&self) -> &[Doubt] {
        if let Self::Unknown(doubts) = self { doubts } else { &[] }
    }
}

impl Outcome {
    /// Returns the worst verdict.
    pub(super) fn verdict(&self) -> Verdict {
        self.cases[0].finding.verdict()
    }

    pub(super) fn finding(&self, name: Name) -> &Finding {
        &self.cases.iter().find(|case| case.name == name).expect("each case has a result").finding
    }

    /// Replaces a case's finding, and sorts the cases again.
    pub(super) fn set(&mut self, name: Name, finding: Finding) {
        self.cases
            .iter_mut()
            .filter(|case| case.name == name)
            .for_each(|case| case.finding = finding.clone());
        self.sort();
    }

    pub(super) fn sort(&mut self) {
        self.cases.sort_by_key(|case| (Reverse(case.finding.verdict()), case.name));
    }
}
