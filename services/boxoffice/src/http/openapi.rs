//! The OpenAPI document of the box office.
//!
//! Each handler describes its own route. This module adds the shared parts: which routes need the token
//! (`domain/access_policy.rs`), the errors that any request can get, and the routes that every service has.

use axum::http::{HeaderMap, Method};
use service_core::problem;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{Content, OpenApi, RefOr, Response, ResponseBuilder, Schema};

use super::error_examples::{self, Problem};
use crate::domain::access_policy::{Caller, allowed_caller};
use crate::domain::wait::Wait;

const PRESENTER_SCHEME: &str = "presenter";

/// The document without its routes.
#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "Last Ticket",
        description = "A ticket shop. Run the examples from the top: create the event, buy a ticket, then \
            read the audit. If the shop has a presenter's token, enter it under **Authorize** first.\n\n\
            **Buying.** `POST /v1/purchases` buys all tickets of a cart, or none. A 201 response has the \
            tickets. A 202 means that the purchase is still running: poll its `Location`.\n\n\
            **Idempotency.** Send a new `Idempotency-Key` with each order, and the same key with each \
            retry. After a timeout the outcome is unknown, so retry. With the default settings, that never \
            charges twice: the retry of a finished purchase gets its stored response, marked \
            `Idempotent-Replayed: true`.\n\n\
            **Errors** are JSON problem details (RFC 9457). Their `type`, such as `/problems/sold-out`, is \
            also the URL of an explanation. After a 503 or `purchase-in-progress`, wait for `Retry-After`, \
            and retry with the same key, unless the error is marked `permanent`. Most rejections are stored \
            under their key, so use a new key after fixing the cause. The response header `Ignored-Input` \
            lists unknown parameters and fields.\n\n\
            The services behind the box office have [their own documents](/docs/services/)."
    ),
    tags(
        (name = "events", description = "Events and their stock"),
        (name = "purchases", description = "Buy tickets and cancel purchases"),
        (name = "audit", description = "Check for oversold seats and double charges"),
        (
            name = "locks",
            description = "Inspect the lock cluster. To acquire a lock, call a member directly."
        ),
        (name = "rounds", description = "Short load tests with concurrent buyers"),
        (name = "faults", description = "Fault injection: delays, errors and crashes"),
        (name = "scene", description = "Step through a race between two purchases"),
        (name = "audience", description = "Audience polls"),
        (name = "page", description = "State and live updates for the web page"),
        (name = "service", description = "Health, metrics and documentation"),
    ),
    components(schemas(Problem, Strategy, ChargeStrategy, PaymentKey, Wait))
)]
pub(super) struct Outline;

/// Adds the shared parts to the document generated from the handlers. `has_token` says whether a presenter's
/// token, the shop's admin password, is configured.
pub(super) fn complete(mut document: OpenApi, has_token: bool) -> OpenApi {
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    let components = document.components.get_or_insert_default();
    // `POST /v1/sign-in` names this scheme: its bearer token is the sign-in link's code.
    components.add_security_scheme("link", bearer.clone());
    components.add_security_scheme(PRESENTER_SCHEME, bearer);
    components.schemas.values_mut().for_each(widen_seed);

    for (path, mut item) in std::mem::take(&mut document.paths.paths) {
        for (method, operation) in [
            (Method::GET, &mut item.get),
            (Method::PUT, &mut item.put),
            (Method::POST, &mut item.post),
            (Method::DELETE, &mut item.delete),
        ] {
            let Some(operation) = operation else { continue };
            if allowed_caller(&method, &path, &HeaderMap::new()) == Caller::Presenter {
                operation.security = Some(presenter_security(has_token));
            }
            add_errors(operation);
            explain_strategies(operation);
        }
        // OpenAPI has no wildcards. Its clients encode the slashes of a value, which these routes also
        // accept.
        document.paths.paths.insert(path.replace("{*", "{"), item);
    }

    add_health_routes(&mut document);
    sort_by_tag(&mut document);
    document
}

/// Lists the values of the strategy headers in their descriptions. Swagger UI would show only their names.
fn explain_strategies(operation: &mut Operation) {
    for parameter in operation.parameters.iter_mut().flatten() {
        let RefOr::T(parameter) = parameter else { continue };
        let values: Vec<_> = match parameter.name.as_str() {
            "Lock-Strategy" => {
                Strategy::ALL.iter().map(|value| (value.name(), value.description())).collect()
            }
            "Charge-Strategy" => {
                ChargeStrategy::ALL.iter().map(|value| (value.name(), value.description())).collect()
            }
            _ => continue,
        };
        let list: String = values.iter().map(|(name, text)| format!("\n- `{name}`: {text}")).collect();
        parameter.description.get_or_insert_default().push_str(&format!(":\n{list}"));
    }
}

/// Returns the security requirements of a route that only the presenter may call.
fn presenter_security(has_token: bool) -> Vec<SecurityRequirement> {
    let token = SecurityRequirement::new(PRESENTER_SCHEME, Vec::<String>::new());
    if has_token {
        vec![token]
    } else {
        // An empty requirement makes the token optional.
        vec![SecurityRequirement::default(), token]
    }
}

/// Sorts the paths so that their examples work from top to bottom. Swagger UI sorts by tag itself, but
/// Postman does not.
fn sort_by_tag(document: &mut OpenApi) {
    let tags = document.tags.as_deref().unwrap_or_default();
    document.paths.paths.sort_by_cached_key(|path, item| {
        let operation = [&item.get, &item.put, &item.post, &item.delete].into_iter().flatten().next();
        let tag = operation.and_then(|operation| operation.tags.as_ref()?.first());
        let tag_position = tags.iter().position(|known| Some(&known.name) == tag);
        (tag_position, path.clone())
    });
}

/// Corrects the range of a `seed` field. utoipa describes a `u64` as `int64`, but a seed may use all 64 bits.
fn widen_seed(schema: &mut RefOr<Schema>) {
    if let RefOr::T(Schema::Object(object)) = schema
        && let Some(RefOr::T(Schema::Object(seed))) = object.properties.get_mut("seed")
    {
        seed.format = None;
        seed.maximum = Some(u64::MAX.into());
    }
}

/// Adds the errors that the operation shares with others, and the body of all its errors.
fn add_errors(operation: &mut Operation) {
    let has_body = operation.request_body.is_some();
    let has_input = has_body || operation.parameters.is_some();
    let is_secured = operation.security.is_some();

    let responses = &mut operation.responses.responses;
    for (is_possible, status, description) in [
        (has_input, "400", "`invalid-request`"),
        (is_secured, "401", "`unauthorized`: the presenter's token is missing or wrong"),
        (has_body, "413", "`body-too-large`"),
        (has_body, "415", "`unsupported-media-type`"),
        (true, "503", "`overloaded`, or a service is unavailable: retry after `Retry-After`"),
    ] {
        if is_possible {
            responses.entry(status.to_owned()).or_insert_with(|| Response::new(description).into());
        }
    }

    for (status, response) in responses {
        let is_error = status.starts_with(['4', '5']);
        if is_error && let RefOr::T(response) = response {
            let body = error_examples::content(&response.description);
            response.content.insert(problem::MEDIA_TYPE.to_owned(), RefOr::T(body));
        }
    }
}

/// Describes the routes that [`service_kit::service::HttpService`] adds.
fn add_health_routes(document: &mut OpenApi) {
    for (name, summary, media_type) in [
        ("healthz", "Check liveness: the box office is running.", "application/json"),
        ("readyz", "Check readiness: the shop can sell tickets.", "application/json"),
        ("metrics", "Get the box office's Prometheus metrics.", "text/plain"),
    ] {
        let response = ResponseBuilder::new().description("OK").content(media_type, Content::default());
        let operation =
            OperationBuilder::new().tag("service").operation_id(Some(name)).summary(Some(summary));
        let mut operation = operation.response("200", response).build();
        if name == "readyz" {
            operation.responses.responses.insert("503".to_owned(), Response::new("`not-ready`").into());
        }
        add_errors(&mut operation);
        document.paths.add_path_operation(format!("/{name}"), vec![HttpMethod::Get], operation);
    }
}
