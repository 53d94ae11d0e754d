//! [`ProblemKind`]: the kinds of JSON error response ([`Problem`]), shared by the services and their clients.
//!
//! On the wire and in the databases, a kind is its *slug*, such as `sold-out`. Another release can send or
//! store a slug that this one does not know. So records keep the text, and [`ProblemKind::from_slug`] can
//! return `None`. `services/boxoffice/src/domain/problems.md` explains each kind.

use http::StatusCode;
use service_core::problem::Problem;

/// Defines the enum from a table with the HTTP status and the slug of each variant.
macro_rules! problem_kinds {
    ($($variant:ident = ($status:ident, $slug:literal),)+) => {
        /// What has gone wrong with a request to the shop.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ProblemKind {
            $($variant,)+
        }

        impl ProblemKind {
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the kind's name on the wire and in the databases.
            pub const fn slug(self) -> &'static str {
                match self {
                    $(Self::$variant => $slug,)+
                }
            }

            /// Returns the HTTP status that this kind is sent with.
            pub const fn status(self) -> StatusCode {
                match self {
                    $(Self::$variant => StatusCode::$status,)+
                }
            }
        }
    };
}

problem_kinds! {
    // Events and purchases.
    IdempotencyKeyMissing = (BAD_REQUEST, "idempotency-key-missing"),
    IdempotencyKeyInvalid = (BAD_REQUEST, "idempotency-key-invalid"),
    UnknownStrategy = (BAD_REQUEST, "unknown-strategy"),
    PaymentDeclined = (PAYMENT_REQUIRED, "payment-declined"),
    EventNotFound = (NOT_FOUND, "event-not-found"),
    PurchaseNotFound = (NOT_FOUND, "purchase-not-found"),
    EventExists = (CONFLICT, "event-exists"),
    SoldOut = (CONFLICT, "sold-out"),
    HoldExpired = (CONFLICT, "hold-expired"),
    PurchaseCancelled = (CONFLICT, "purchase-cancelled"),
    PurchaseInProgress = (CONFLICT, "purchase-in-progress"),
    IdempotencyKeyReused = (UNPROCESSABLE_ENTITY, "idempotency-key-reused"),
    LimitReached = (UNPROCESSABLE_ENTITY, "limit-reached"),
    UnknownEvent = (UNPROCESSABLE_ENTITY, "unknown-event"),
    MixedCurrencies = (UNPROCESSABLE_ENTITY, "mixed-currencies"),
    PurchaseRefused = (UNPROCESSABLE_ENTITY, "purchase-refused"),
    AuditTooLarge = (UNPROCESSABLE_ENTITY, "audit-too-large"),
    Busy = (SERVICE_UNAVAILABLE, "busy"),
    Contended = (SERVICE_UNAVAILABLE, "contended"),
    LockUnavailable = (SERVICE_UNAVAILABLE, "lock-unavailable"),
    StrategyUnavailable = (SERVICE_UNAVAILABLE, "strategy-unavailable"),
    LockWaitTimeout = (SERVICE_UNAVAILABLE, "lock-wait-timeout"),

    // The box office.
    ActionRefused = (CONFLICT, "action-refused"),
    VoteClosed = (CONFLICT, "vote-closed"),
    RoundRunning = (CONFLICT, "round-running"),
    RecordsDamaged = (INTERNAL_SERVER_ERROR, "records-damaged"),
    EventOnStage = (SERVICE_UNAVAILABLE, "event-on-stage"),
    TooManyAudits = (SERVICE_UNAVAILABLE, "too-many-audits"),
    InstancesUnavailable = (SERVICE_UNAVAILABLE, "instances-unavailable"),
    CheckoutUnavailable = (SERVICE_UNAVAILABLE, "checkout-unavailable"),
    InventoryUnavailable = (SERVICE_UNAVAILABLE, "inventory-unavailable"),
    BillingUnavailable = (SERVICE_UNAVAILABLE, "billing-unavailable"),
    GatewayUnavailable = (SERVICE_UNAVAILABLE, "gateway-unavailable"),
    LockClusterUnavailable = (SERVICE_UNAVAILABLE, "lock-cluster-unavailable"),

    // Holds and payments.
    HoldNotFound = (NOT_FOUND, "hold-not-found"),
    PaymentNotFound = (NOT_FOUND, "payment-not-found"),
    HoldMismatch = (CONFLICT, "hold-mismatch"),
    HoldClosed = (CONFLICT, "hold-closed"),
    HoldConfirmed = (CONFLICT, "hold-confirmed"),
    StaleFencingToken = (CONFLICT, "stale-fencing-token"),
    PaymentVoided = (CONFLICT, "payment-voided"),
    PaymentCaptured = (CONFLICT, "payment-captured"),
    PaymentNotAuthorized = (CONFLICT, "payment-not-authorized"),
    PaymentMismatch = (UNPROCESSABLE_ENTITY, "payment-mismatch"),
    RefundMismatch = (UNPROCESSABLE_ENTITY, "refund-mismatch"),
    CurrencyMismatch = (UNPROCESSABLE_ENTITY, "currency-mismatch"),
    OverRefund = (UNPROCESSABLE_ENTITY, "over-refund"),
    PaymentInProgress = (SERVICE_UNAVAILABLE, "payment-in-progress"),
    PaymentUnknown = (SERVICE_UNAVAILABLE, "payment-unknown"),

    // The payment gateway.
    CardDeclined = (PAYMENT_REQUIRED, "card-declined"),
    AuthorizationNotFound = (NOT_FOUND, "authorization-not-found"),
    AuthorizationVoided = (CONFLICT, "authorization-voided"),
    AlreadyCaptured = (CONFLICT, "already-captured"),
    ReferenceClosed = (CONFLICT, "reference-closed"),
    KeyReused = (UNPROCESSABLE_ENTITY, "key-reused"),
    ExceedsAuthorization = (UNPROCESSABLE_ENTITY, "exceeds-authorization"),
    ProcessorUnavailable = (SERVICE_UNAVAILABLE, "processor-unavailable"),

    // The generic errors of `service-kit` and `service-db` that the shop inspects or forwards.
    InvalidRequest = (BAD_REQUEST, "invalid-request"),
    FaultsDisabled = (FORBIDDEN, "faults-disabled"),
    NotFound = (NOT_FOUND, "not-found"),
    UnknownFaultPoint = (NOT_FOUND, "unknown-fault-point"),
    MethodNotAllowed = (METHOD_NOT_ALLOWED, "method-not-allowed"),
    UnknownHost = (MISDIRECTED_REQUEST, "unknown-host"),
    Overloaded = (SERVICE_UNAVAILABLE, "overloaded"),
    OutcomeUnknown = (SERVICE_UNAVAILABLE, "outcome-unknown"),
    DatabaseBusy = (SERVICE_UNAVAILABLE, "database-busy"),
    DatabaseMismatch = (SERVICE_UNAVAILABLE, "database-mismatch"),
}

impl ProblemKind {
    /// Returns the kind with this slug, or `None` if this release does not know it.
    pub fn from_slug(slug: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.slug() == slug)
    }

    /// Returns the kind of a received problem.
    pub fn of(problem: &Problem) -> Option<Self> {
        Self::from_slug(&problem.slug)
    }

    /// Creates a problem of this kind. The caller adds the detail.
    pub fn problem(self) -> Problem {
        let problem = Problem::new(self.status(), self.slug());
        // The default title is derived from the slug, and would misspell the header's name.
        match self {
            Self::IdempotencyKeyMissing => problem.title("Idempotency-Key is missing"),
            Self::IdempotencyKeyInvalid => problem.title("Idempotency-Key is invalid"),
            _ => problem,
        }
    }
}
