//! The public port's access policy: which callers are authorized for each route of the box office.
//!
//! The *presenter* is the person who controls the shop, and proves that with a secret token. If the shop has
//! no token, any direct call from this machine is the presenter's. Everyone else is a *guest*.
//!
//! Other machines may reach this port, so the table is an allow-list: an unlisted route is for the presenter
//! only. Holds, payments, the payment gateway and all changes to the lock cluster have no route here; they
//! are called on their own ports. Health, metrics and `/openapi.json` are open, as in every service. So are
//! the redirects to `/buy`.

use axum::http::{HeaderMap, Method, Version, header};
use ticketing_types::header::{
    BREAKPOINTS, CHARGE_STRATEGY, FAULT, INSTANCE_INDEX, LOCK_STRATEGY, PAYMENT_KEY,
};
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

use crate::public_url::is_loopback;

/// The callers that are authorized for a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Anyone,
    /// Requests with the presenter's token. If the box office has none, those that pass [`is_local`].
    Presenter,
}

use Caller::{Anyone, Presenter};

/// The routes behind the authorization layer: method, path pattern, and authorized callers.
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
    (Method::GET, "/v1/audit", Presenter), // scans all four databases
    (Method::GET, "/v1/audit/{event_id}", Anyone),
    (Method::GET, "/v1/audit/{event_id}/statements", Presenter), // what each buyer has paid
    (Method::GET, "/v1/rounds", Anyone),
    (Method::GET, "/v1/rounds/{id}", Anyone),
    (Method::POST, "/v1/rounds", Presenter),
    (Method::GET, "/v1/experiments", Anyone),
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

/// Returns the callers that are authorized for this request. `path` is the matched route's pattern.
pub(crate) fn allowed_caller(method: &Method, path: &str, headers: &HeaderMap) -> Caller {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    let is_open = ROUTES.iter().any(|(route_method, route_path, caller)| {
        route_method == method && *route_path == path && *caller == Anyone
    });
    if is_open && has_only_safe_headers(headers) { Anyone } else { Presenter }
}

/// Whether a request is addressed to `localhost` or a loopback address, and shows no sign of a proxy.
///
/// The client's IP address cannot decide this, because a tunnel also connects from this machine. By default,
/// nginx rewrites `Host` and adds no header. But it forwards a browser's `Origin`, and older versions use
/// HTTP/1.0. A request without any of these signs passes, because it looks like an SSH port forward.
pub(crate) fn is_local(version: Version, headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let is_forwarded = headers
        .keys()
        .map(|name| name.as_str())
        .any(|name| matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-"));
    let is_from_local_page =
        headers.get_all(header::ORIGIN).iter().all(|origin| origin.to_str().is_ok_and(is_loopback));

    version > Version::HTTP_10
        && !is_forwarded
        && is_from_local_page
        && host.is_some_and(|host| is_loopback(&format!("http://{host}")))
}

/// Whether the headers ask for no fault, breakpoint or instance, and no setting that can oversell or charge
/// twice.
fn has_only_safe_headers(headers: &HeaderMap) -> bool {
    // A header may be missing, or be sent several times. A value that cannot be read does not count as safe.
    let all_values = |name: &str, is_safe: fn(&str) -> bool| {
        headers.get_all(name).iter().all(|value| value.to_str().is_ok_and(is_safe))
    };
    all_values(FAULT, str::is_empty)
        && !headers.contains_key(BREAKPOINTS)
        && !headers.contains_key(INSTANCE_INDEX)
        && all_values(LOCK_STRATEGY, |text| text.parse().is_ok_and(Strategy::never_oversells))
        && all_values(CHARGE_STRATEGY, |text| text.parse().is_ok_and(ChargeStrategy::never_charges_twice))
        && all_values(PAYMENT_KEY, |text| text.parse() == Ok(PaymentKey::Stable))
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
            allowed_caller(&Method::POST, "/v1/purchases", &headers)
        };

        // (header, value, authorized callers)
        let cases = [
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
            (INSTANCE_INDEX, "0", Presenter),
        ];
        for (name, value, expected) in cases {
            assert_eq!(caller_with(name, value), expected, "{name}: {value}");
        }
    }

    #[test]
    fn a_route_that_is_not_in_the_table_is_for_the_presenter() {
        let no_headers = HeaderMap::new();
        assert_eq!(allowed_caller(&Method::GET, "/v1/events", &no_headers), Anyone);
        assert_eq!(allowed_caller(&Method::POST, "/v1/events", &no_headers), Presenter);
        assert_eq!(allowed_caller(&Method::GET, "/v1/new", &no_headers), Presenter);
    }
}
