//! The public port's access policy: who may call each route of the front door.
//!
//! Other machines may reach this port, so the table is an allow-list: an unlisted route is for the presenter
//! only. Holds, payments, the payment gateway and all changes to the lock cluster have no route here; they
//! are called on their own ports. Health, metrics and `/openapi.json` are open, as in every service. So are
//! the redirects to `/buy`.

use axum::http::{HeaderMap, Method};
use ticketing_types::header::{BREAKPOINTS, CHARGE_STRATEGY, FAULT, LOCK_STRATEGY, PAYMENT_KEY};
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

/// Who may call a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Anyone,
    /// Requests with the presenter's token; all requests if the front door has no token.
    Presenter,
}

use Caller::{Anyone, Presenter};

/// All routes: method, path and callers.
static ROUTES: &[(Method, &str, Caller)] = &[
    (Method::GET, "/v1/events", Anyone),
    (Method::POST, "/v1/events", Presenter),
    (Method::GET, "/v1/events/{id}", Anyone),
    (Method::POST, "/v1/purchases", Anyone),
    (Method::GET, "/v1/purchases/{id}", Anyone),
    (Method::POST, "/v1/purchases/{id}/cancel", Anyone),
    (Method::GET, "/", Anyone),
    (Method::GET, "/notes", Anyone),
    (Method::GET, "/explore", Anyone),
    (Method::GET, "/workbench", Anyone),
    (Method::GET, "/buy", Anyone),
    (Method::GET, "/qr.svg", Anyone),
    (Method::GET, "/assets/{*file}", Anyone),
    (Method::GET, "/docs", Anyone),
    (Method::GET, "/docs/", Anyone),
    (Method::GET, "/docs/{*rest}", Anyone),
    (Method::GET, "/docs/swagger-initializer.js", Anyone),
    (Method::GET, "/docs/services", Anyone),
    (Method::GET, "/docs/services/", Anyone),
    (Method::GET, "/docs/services/{*rest}", Anyone),
    (Method::POST, "/v1/sign-in", Anyone), // checks the code of the presenter's link itself
    (Method::GET, "/problems/{name}", Anyone),
    (Method::GET, "/openapi/{document}", Anyone),
    (Method::GET, "/v1/cluster", Anyone),
    (Method::GET, "/v1/cluster/log", Anyone),
    (Method::GET, "/v1/locks", Anyone),
    (Method::GET, "/v1/locks/{*name}", Anyone),
    (Method::GET, "/v1/topology", Anyone),
    (Method::GET, "/v1/stream", Anyone),
    (Method::GET, "/v1/audit", Presenter), // reads all four databases whole
    (Method::GET, "/v1/audit/{event_id}", Anyone),
    (Method::GET, "/v1/audit/{event_id}/statements", Anyone),
    (Method::GET, "/v1/rounds", Anyone),
    (Method::GET, "/v1/rounds/{id}", Anyone),
    (Method::POST, "/v1/rounds", Presenter),
    (Method::PUT, "/v1/lab", Presenter),
    (Method::GET, "/v1/room", Anyone),
    (Method::DELETE, "/v1/stage", Presenter),
    (Method::GET, "/v1/strategies", Anyone),
    (Method::GET, "/v1/scene", Anyone),
    (Method::PUT, "/v1/scene", Presenter),
    (Method::POST, "/v1/scene/actions", Presenter),
    (Method::POST, "/v1/scene/votes", Anyone),
    (Method::GET, "/v1/audience", Anyone),
    (Method::PUT, "/v1/poll", Presenter),
    (Method::POST, "/v1/poll/answers", Anyone),
    (Method::GET, "/v1/presenter", Presenter),
    (Method::GET, "/v1/faults", Anyone),
    (Method::PUT, "/v1/faults/{*point}", Presenter),
    (Method::DELETE, "/v1/faults/{*point}", Presenter),
    (Method::PUT, "/v1/breakpoints/{name}", Presenter),
];

/// Returns who may send this request. `path` is the matched route's pattern.
pub(crate) fn caller(method: &Method, path: &str, headers: &HeaderMap) -> Caller {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    let is_open = ROUTES.iter().any(|(m, p, caller)| m == method && *p == path && *caller == Anyone);
    if is_open && are_harmless(headers) { Anyone } else { Presenter }
}

/// Whether the headers ask for no fault, no breakpoints, and no setting that can oversell or charge twice.
fn are_harmless(headers: &HeaderMap) -> bool {
    // A header may be missing, or be sent several times. A value that cannot be read does not count as safe.
    let each_value = |name: &str, is_safe: fn(&str) -> bool| {
        headers.get_all(name).iter().all(|value| value.to_str().is_ok_and(is_safe))
    };
    each_value(FAULT, str::is_empty)
        && !headers.contains_key(BREAKPOINTS)
        && each_value(LOCK_STRATEGY, |text| text.parse().is_ok_and(Strategy::never_oversells))
        && each_value(CHARGE_STRATEGY, |text| text.parse().is_ok_and(ChargeStrategy::never_charges_twice))
        && each_value(PAYMENT_KEY, |text| text.parse() == Ok(PaymentKey::Stable))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{HeaderName, HeaderValue};

    #[test]
    fn anyone_may_choose_a_safe_strategy() {
        let caller_with = |name: &'static str, value: &'static str| {
            let headers =
                HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static(value))]);
            caller(&Method::POST, "/v1/purchases", &headers)
        };
        for (name, value, who) in [
            (LOCK_STRATEGY, "raft", Anyone),
            (LOCK_STRATEGY, "optimistic", Anyone),
            (LOCK_STRATEGY, "none", Presenter),
            (LOCK_STRATEGY, "raft-unfenced", Presenter),
            (LOCK_STRATEGY, " none", Presenter),
            (CHARGE_STRATEGY, "raft", Anyone),
            (CHARGE_STRATEGY, "unique", Anyone),
            (CHARGE_STRATEGY, "none", Presenter),
            (CHARGE_STRATEGY, "process", Presenter),
            (CHARGE_STRATEGY, "raft-unfenced", Presenter),
            (PAYMENT_KEY, "stable", Anyone),
            (PAYMENT_KEY, "fresh", Presenter),
            (FAULT, "", Anyone),
            (FAULT, "inventory.after-hold=exit", Presenter),
            (BREAKPOINTS, "inventory.ana", Presenter),
        ] {
            assert_eq!(caller_with(name, value), who, "{name}: {value}");
        }
    }

    #[test]
    fn a_route_that_is_not_in_the_table_is_for_the_presenter() {
        let none = HeaderMap::new();
        assert_eq!(caller(&Method::GET, "/v1/events", &none), Anyone);
        assert_eq!(caller(&Method::POST, "/v1/events", &none), Presenter);
        assert_eq!(caller(&Method::GET, "/v1/new", &none), Presenter);
    }
}
