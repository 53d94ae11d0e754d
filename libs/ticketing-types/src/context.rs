//! [`CallContext`]: the settings that a request propagates through all services.
//!
//! Each request can choose its concurrency control strategies and inject a fault. A handler extracts these
//! settings from the headers, and forwards them when it calls another service. A request without a trace
//! gets one here, so that one purchase has one trace in all logs.

use axum_core::extract::FromRequestParts;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use service_core::faults::RequestFault;
use service_core::headers::parse_header;
use service_core::problem::Problem;
use service_core::trace_context::{new_traceparent, trace_id};

use crate::{ChargeStrategy, PaymentKey, ProblemKind, Strategy, header};

/// The fault injection hooks of all services, which a `Fault` header can name. The first service validates
/// the name, because the request may never reach the service that has the hook.
pub const FAULT_POINTS: &[&str] = &[
    "billing.after-authorize",
    "billing.after-capture",
    "billing.critical-section",
    "checkout.after-authorize",
    "checkout.after-capture",
    "checkout.after-confirm",
    "checkout.after-hold",
    "checkout.critical-section",
    "checkout.payment-request",
    "gateway.after-charge",
    "gateway.before-charge",
    "inventory.after-confirm",
    "inventory.after-hold",
    "inventory.critical-section",
];

/// The per-request settings that services propagate as headers. Background workers use the [`Default`].
#[derive(Debug, Clone, Default)]
pub struct CallContext {
    /// How critical sections are guarded. `None`: as the service is configured.
    pub strategy: Option<Strategy>,
    /// How double charges are prevented. `None`: the strategy's default.
    pub charge_strategy: Option<ChargeStrategy>,
    /// How the payment gateway's idempotency keys are generated. `None`: stable keys.
    pub payment_key: Option<PaymentKey>,
    /// A fault for this request alone.
    pub fault: RequestFault,
    /// Which of each service's healthy instances gets the request. `None`: they take turns.
    pub instance_index: Option<u8>,
    /// W3C Trace Context.
    pub traceparent: Option<String>,
}

impl CallContext {
    /// Whether this request waits at breakpoints, so that a presenter can step through it in a demo.
    pub fn is_step_by_step(&self) -> bool {
        self.fault.controlled.is_some()
    }

    /// Creates a context that sets only the strategy.
    pub fn with_strategy(strategy: Strategy) -> Self {
        Self { strategy: Some(strategy), ..Self::default() }
    }

    /// Returns the strategy of the request, or the default of the service.
    pub fn strategy_or(&self, default: Strategy) -> Strategy {
        self.strategy.unwrap_or(default)
    }

    /// Returns the request's charge strategy, or the default for `strategy`.
    pub fn charge_strategy_or(&self, strategy: Strategy) -> ChargeStrategy {
        self.charge_strategy.unwrap_or_else(|| strategy.default_charge_strategy())
    }

    /// Returns the request's kind of payment key, or the default for `strategy`.
    pub fn payment_key_or(&self, strategy: Strategy) -> PaymentKey {
        self.payment_key.unwrap_or_else(|| strategy.default_payment_key())
    }

    /// Returns the trace id in `traceparent`, for logs.
    pub fn trace_id(&self) -> Option<&str> {
        // The format is `<version>-<trace id>-<parent id>-<flags>`.
        self.traceparent.as_deref()?.split('-').nth(1)
    }
}

/// The headers of a call to the next service.
impl From<&CallContext> for HeaderMap {
    fn from(context: &CallContext) -> Self {
        let CallContext { strategy, charge_strategy, payment_key, fault, instance_index, traceparent } =
            context;
        let values = [
            (header::LOCK_STRATEGY, strategy.map(|strategy| strategy.to_string())),
            (header::CHARGE_STRATEGY, charge_strategy.map(|strategy| strategy.to_string())),
            (header::PAYMENT_KEY, payment_key.map(|key| key.to_string())),
            (header::FAULT, fault.spec.as_ref().map(ToString::to_string)),
            (header::BREAKPOINTS, fault.controlled.as_ref().map(|request| request.name.clone())),
            (header::INSTANCE_INDEX, instance_index.map(|index| index.to_string())),
            (header::TRACEPARENT, traceparent.clone()),
        ];

        let mut headers = Self::new();
        for (name, text) in values {
            let Some(text) = text else { continue };
            if let Ok(value) = HeaderValue::try_from(text) {
                headers.append(HeaderName::from_static(name), value);
            }
        }
        headers
    }
}

impl<'a> From<&'a CallContext> for &'a RequestFault {
    fn from(context: &'a CallContext) -> Self {
        &context.fault
    }
}

/// Parses a strategy, or returns 400 `unknown-strategy` with the known ones.
pub fn parse_strategy(text: &str) -> Result<Strategy, Problem> {
    text.parse().map_err(|_| unknown_strategy_error("strategy", text).with("known", Strategy::ALL))
}

/// Parses a charge strategy, or returns 400 `unknown-strategy` with the known ones.
pub fn parse_charge_strategy(text: &str) -> Result<ChargeStrategy, Problem> {
    text.parse()
        .map_err(|_| unknown_strategy_error("charge strategy", text).with("known", ChargeStrategy::ALL))
}

fn unknown_strategy_error(kind: &str, text: &str) -> Problem {
    ProblemKind::UnknownStrategy.problem().detail(format!("unknown {kind} {text:?}; choose one from `known`"))
}

impl<S: Send + Sync> FromRequestParts<S> for CallContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let strategy: Option<String> = parse_header(&parts.headers, header::LOCK_STRATEGY)?;
        let charge_strategy: Option<String> = parse_header(&parts.headers, header::CHARGE_STRATEGY)?;
        let fault = RequestFault::from_request_parts(parts, state).await?;
        if let Some(spec) = &fault.spec {
            check_fault_point(&spec.point)?;
        }

        Ok(Self {
            strategy: strategy.as_deref().map(parse_strategy).transpose()?,
            charge_strategy: charge_strategy.as_deref().map(parse_charge_strategy).transpose()?,
            payment_key: parse_header(&parts.headers, header::PAYMENT_KEY)?,
            fault,
            instance_index: parse_header(&parts.headers, header::INSTANCE_INDEX)?,
            traceparent: Some(traceparent_or_new(&parts.headers)),
        })
    }
}

/// Rejects a name that is not in [`FAULT_POINTS`].
fn check_fault_point(point: &str) -> Result<(), Problem> {
    if FAULT_POINTS.contains(&point) {
        return Ok(());
    }
    let known = FAULT_POINTS.join(", ");
    Err(Problem::invalid("", format!("invalid fault header: unknown point {point}; choose one of {known}")))
}

/// Returns the request's `traceparent`. If it is missing or invalid, starts a new trace, as W3C Trace Context
/// requires.
fn traceparent_or_new(headers: &HeaderMap) -> String {
    let received: Option<String> = parse_header(headers, header::TRACEPARENT).ok().flatten();
    match received {
        Some(traceparent) if trace_id(&traceparent).is_some() => traceparent,
        _ => new_traceparent(),
    }
}

#[cfg(test)]
mod tests {
    use http::Request;
    use service_core::faults::Faults;

    use super::*;

    const FAULTS_ON: bool = true;
    const FAULTS_OFF: bool = false;

    /// Runs the extractor on a request with these headers.
    async fn extract(headers: &[(&str, &str)], faults_enabled: bool) -> Result<CallContext, Problem> {
        let mut request = Request::builder().extension(Faults::new(faults_enabled, &[]));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (mut parts, ()) = request.body(()).expect("a request").into_parts();
        CallContext::from_request_parts(&mut parts, &()).await
    }

    #[tokio::test]
    async fn the_headers_are_parsed_into_a_context() {
        let headers = [
            ("lock-strategy", "raft-unfenced"),
            ("payment-key", "fresh"),
            ("fault", "billing.after-capture=drop-reply@50"),
        ];

        let context = extract(&headers, FAULTS_ON).await.expect("valid headers");

        assert_eq!(context.strategy, Some(Strategy::RaftUnfenced));
        assert_eq!(context.payment_key, Some(PaymentKey::Fresh));
        assert_eq!(context.fault.spec.expect("a fault").percent, 50);
    }

    #[test]
    fn the_context_travels_as_headers() {
        let mut context = CallContext::with_strategy(Strategy::Atomic);
        context.payment_key = Some(PaymentKey::Fresh);
        context.fault.spec = Some("a.b=delay=5ms@50".parse().expect("a fault"));
        context.traceparent = Some("00-1-2-01".to_owned());

        let headers = HeaderMap::from(&context);

        let expected = [
            ("lock-strategy", "atomic"),
            ("payment-key", "fresh"),
            ("fault", "a.b=delay=5ms@50"),
            ("traceparent", "00-1-2-01"),
        ];
        assert_eq!(headers.len(), expected.len());
        for (name, value) in expected {
            assert_eq!(headers[name], value);
        }
    }

    #[tokio::test]
    async fn an_unknown_strategy_gets_a_response_with_the_known_ones() {
        let problem =
            extract(&[("lock-strategy", "mutex")], FAULTS_ON).await.expect_err("an unknown strategy");

        assert_eq!(problem.slug, "unknown-strategy");
        let known = problem.member::<Vec<String>>("known").expect("a list");
        assert!(known.contains(&"raft".to_owned()), "{known:?}");
    }

    #[tokio::test]
    async fn a_bad_fault_is_refused_where_faults_are_on_and_ignored_where_they_are_off() {
        let problem = extract(&[("fault", "nonsense")], FAULTS_ON).await.expect_err("an invalid fault");
        assert_eq!(problem.slug, "invalid-request");

        for fault in ["nonsense", "a.b=exit"] {
            let context = extract(&[("fault", fault)], FAULTS_OFF).await.expect("the header is ignored");
            assert_eq!(context.fault.spec, None, "{fault}");
        }
    }

    #[tokio::test]
    async fn a_valid_trace_continues_and_an_invalid_one_is_replaced() {
        let valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let context = extract(&[("traceparent", valid)], FAULTS_ON).await.expect("a context");
        assert_eq!(context.traceparent.as_deref(), Some(valid));

        let invalid = "00-zz-1-01";
        let context = extract(&[("traceparent", invalid)], FAULTS_ON).await.expect("a context");
        let replacement = context.traceparent.expect("a new trace");
        assert!(trace_id(&replacement).is_some(), "{replacement}");
    }
}
