//! [`CallContext`]: the settings that a request propagates through all services.
//!
//! Strategy, payment key, an injected fault and the trace belong to the request, not to a service. A handler
//! takes a `CallContext` and sends it with every call that it makes. A request without a trace gets one here,
//! so that one purchase has one trace in all logs.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use service_kit::extract::parse_header;
pub use service_kit::traces::new_traceparent;
use service_kit::traces::trace_id;
use service_kit::{Problem, RequestFault};

use crate::{ChargeStrategy, PaymentKey, ProblemKind, Strategy, header};

/// The points that a `Fault` header can name. The first service checks it, because a later one may never be
/// called.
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

/// The per-request settings that services propagate as headers. Workers start with the [`Default`].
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
    /// W3C Trace Context.
    pub traceparent: Option<String>,
}

impl CallContext {
    /// Whether the presenter runs this request step by step, so that it waits at breakpoints.
    pub fn is_step_by_step(&self) -> bool {
        self.fault.controlled.is_some()
    }

    /// A context with a strategy.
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
        self.traceparent.as_deref()?.split('-').nth(1)
    }
}

/// The headers of a call to the next service.
impl From<&CallContext> for HeaderMap {
    fn from(context: &CallContext) -> Self {
        let CallContext { strategy, charge_strategy, payment_key, fault, traceparent } = context;
        let values = [
            (header::LOCK_STRATEGY, strategy.map(|strategy| strategy.to_string())),
            (header::CHARGE_STRATEGY, charge_strategy.map(|strategy| strategy.to_string())),
            (header::PAYMENT_KEY, payment_key.map(|key| key.to_string())),
            (header::FAULT, fault.spec.as_ref().map(ToString::to_string)),
            (header::BREAKPOINTS, fault.controlled.as_ref().map(|request| request.name.clone())),
            (header::TRACEPARENT, traceparent.clone()),
        ];
        let header = |(name, text): (_, Option<String>)| {
            Some((HeaderName::from_static(name), HeaderValue::try_from(text?).ok()?))
        };
        values.into_iter().filter_map(header).collect()
    }
}

impl<'a> From<&'a CallContext> for &'a RequestFault {
    fn from(context: &'a CallContext) -> Self {
        &context.fault
    }
}

/// Parses a strategy, or returns 400 `unknown-strategy` with the known ones.
pub fn parse_strategy(text: &str) -> Result<Strategy, Problem> {
    text.parse().map_err(|_| unknown("strategy", text).with("known", Strategy::ALL))
}

/// Parses a charge strategy, or returns 400 `unknown-strategy` with the known ones.
pub fn parse_charge_strategy(text: &str) -> Result<ChargeStrategy, Problem> {
    text.parse().map_err(|_| unknown("charge strategy", text).with("known", ChargeStrategy::ALL))
}

fn unknown(kind: &str, text: &str) -> Problem {
    ProblemKind::UnknownStrategy.problem().detail(format!("unknown {kind} {text:?}; choose one from `known`"))
}

impl<S: Send + Sync> FromRequestParts<S> for CallContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let strategy: Option<String> = parse_header(&parts.headers, header::LOCK_STRATEGY)?;
        let charge_strategy: Option<String> = parse_header(&parts.headers, header::CHARGE_STRATEGY)?;
        // The standard requires a new trace in place of an invalid one.
        let traceparent = parse_header(&parts.headers, header::TRACEPARENT).ok().flatten();
        let fault = RequestFault::from_request_parts(parts, state).await?;
        if let Some(spec) = fault.spec.as_ref().filter(|spec| !FAULT_POINTS.contains(&spec.point.as_str())) {
            let point = &spec.point;
            let known = FAULT_POINTS.join(", ");
            return Err(Problem::invalid(
                "",
                format!("invalid fault header: unknown point {point}; choose one of {known}"),
            ));
        }
        Ok(Self {
            strategy: strategy.as_deref().map(parse_strategy).transpose()?,
            charge_strategy: charge_strategy.as_deref().map(parse_charge_strategy).transpose()?,
            payment_key: parse_header(&parts.headers, header::PAYMENT_KEY)?,
            fault,
            traceparent: traceparent
                .filter(|text: &String| trace_id(text).is_some())
                .or_else(|| Some(new_traceparent())),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;
    use service_kit::Faults;

    async fn read(headers: &[(&str, &str)], faults_enabled: bool) -> Result<CallContext, Problem> {
        let mut request = Request::builder().extension(Faults::new(faults_enabled, &[]));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (mut parts, ()) = request.body(()).expect("a request").into_parts();
        CallContext::from_request_parts(&mut parts, &()).await
    }

    #[tokio::test]
    async fn the_headers_are_parsed_into_a_context() {
        let context = read(
            &[
                ("lock-strategy", "raft-unfenced"),
                ("payment-key", "fresh"),
                ("fault", "billing.after-capture=drop-reply@50"),
            ],
            true,
        )
        .await
        .expect("all good");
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
    async fn an_unknown_strategy_is_answered_with_the_known_ones() {
        let problem = read(&[("lock-strategy", "mutex")], true).await.expect_err("unknown");
        assert_eq!(problem.slug, "unknown-strategy");
        let known = problem.member::<Vec<String>>("known").expect("a list");
        assert!(known.contains(&"raft".to_owned()), "{known:?}");
    }

    #[tokio::test]
    async fn a_bad_fault_is_refused_where_faults_are_on_and_ignored_where_they_are_off() {
        assert_eq!(read(&[("fault", "nonsense")], true).await.expect_err("bad").slug, "invalid-request");
        assert_eq!(read(&[("fault", "nonsense")], false).await.expect("ignored").fault.spec, None);
        assert_eq!(read(&[("fault", "a.b=exit")], false).await.expect("ignored").fault.spec, None);
    }

    #[tokio::test]
    async fn a_valid_trace_continues_and_an_invalid_one_is_replaced() {
        let good = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        assert_eq!(
            read(&[("traceparent", good)], true).await.expect("good").traceparent.as_deref(),
            Some(good)
        );
        let anew =
            read(&[("traceparent", "00-zz-1-01")], true).await.expect("good").traceparent.expect("a new one");
        assert!(trace_id(&anew).is_some(), "{anew}");
    }
}
