//! The public port: every route of the front door, its callers, and the service that answers.
//!
//! Other machines may reach this port, so the table is an allow-list: the front door passes on the routes below and no
//! others. Holds, payments, the card gateway and the lock cluster are called on their own ports. A route that is not in the
//! table is for the presenter only. Health, metrics and `/openapi.json` are open, as in every service.

use axum::http::{HeaderMap, Method};
use ticketing_types::header::{CHARGE_STRATEGY, FAULT, LOCK_STRATEGY, PAYMENT_KEY};
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

/// The callers of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Anyone,
    /// Requests with the presenter's token; all requests if the front door has no token.
    Presenter,
}

use Caller::{Anyone, Presenter};

/// Marks the routes that the front door answers itself.
pub(crate) const FRONT_DOOR: &str = "boxoffice";

/// All routes: method, path, callers, and the service that answers.
pub(crate) static ROUTES: [(Method, &str, Caller, &str); 25] = [
    (Method::GET, "/v1/events", Anyone, "inventory"),
    (Method::POST, "/v1/events", Presenter, "inventory"),
    (Method::GET, "/v1/events/{id}", Anyone, "inventory"),
    (Method::POST, "/v1/purchases", Anyone, "checkout"),
    (Method::GET, "/v1/purchases/{id}", Anyone, "checkout"),
    (Method::POST, "/v1/purchases/{id}/cancel", Anyone, "checkout"),
    (Method::GET, "/", Anyone, FRONT_DOOR),
    (Method::GET, "/workbench", Anyone, FRONT_DOOR),
    (Method::GET, "/buy", Anyone, FRONT_DOOR),
    (Method::GET, "/qr.svg", Anyone, FRONT_DOOR),
    (Method::GET, "/assets/{file}", Anyone, FRONT_DOOR),
    (Method::GET, "/docs", Anyone, FRONT_DOOR),
    (Method::GET, "/docs/", Anyone, FRONT_DOOR),
    (Method::GET, "/docs/{*rest}", Anyone, FRONT_DOOR),
    (Method::GET, "/openapi/{document}", Anyone, FRONT_DOOR),
    (Method::GET, "/v1/topology", Anyone, FRONT_DOOR),
    (Method::GET, "/v1/stream", Anyone, FRONT_DOOR),
    (Method::GET, "/v1/audit/{event_id}", Anyone, FRONT_DOOR),
    (Method::GET, "/v1/rounds", Anyone, FRONT_DOOR),
    (Method::GET, "/v1/rounds/{id}", Anyone, FRONT_DOOR),
    (Method::POST, "/v1/rounds", Presenter, FRONT_DOOR),
    (Method::PUT, "/v1/lab", Presenter, FRONT_DOOR),
    (Method::GET, "/v1/faults", Anyone, FRONT_DOOR),
    (Method::PUT, "/v1/faults/{*point}", Presenter, FRONT_DOOR),
    (Method::DELETE, "/v1/faults/{*point}", Presenter, FRONT_DOOR),
];

/// Returns the allowed callers of a request to the route with this path.
pub(crate) fn caller(method: &Method, path: &str, headers: &HeaderMap) -> Caller {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    let route = ROUTES.iter().find(|(m, p, ..)| m == method && *p == path);
    match route {
        Some((.., Anyone, _)) if !weakens(headers) => Anyone,
        _ => Presenter,
    }
}

/// Whether the headers ask for a fault, or for a setting that can oversell or charge twice.
fn weakens(headers: &HeaderMap) -> bool {
    let all = |name: &str, is_safe: fn(&str) -> bool| {
        headers.get_all(name).iter().all(|value| value.to_str().is_ok_and(is_safe))
    };
    headers.contains_key(FAULT)
        || !all(LOCK_STRATEGY, |text| text.parse().is_ok_and(Strategy::promises))
        || !all(CHARGE_STRATEGY, |text| text.parse().is_ok_and(ChargeStrategy::promises))
        || !all(PAYMENT_KEY, |text| text.parse() == Ok(PaymentKey::Stable))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{HeaderName, HeaderValue};

    #[test]
    fn anyone_may_choose_a_strategy_that_keeps_its_promises() {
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
            (FAULT, "inventory.after-hold=exit", Presenter),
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
