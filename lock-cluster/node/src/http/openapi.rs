//! The OpenAPI document at `/openapi.json`, collected from the handlers.
//!
//! A handler describes each error response by listing its slugs, such as `not-leader`. This module adds the
//! schema, and an example for each slug, built by the same conversion as a real response.

use lock_api::{Leader, Problem, Reason};
use lock_core::Rejection;
use service_core::problem::FieldError;
use service_core::problem::MEDIA_TYPE;
use utoipa::openapi::example::ExampleBuilder;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ContentBuilder, Ref, RefOr, Response};
use utoipa::{Modify, OpenApi, ToSchema};

use super::{ApiError, access, cluster, locks, pipe, sessions};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Lock cluster",
        description = "A distributed lock service with fencing tokens, replicated with Raft. Open a \
            session, acquire locks in it, and renew it with keep-alives.\n\nSend writes and linearizable \
            reads to the leader; other members return 421 and identify it in `leader`. If the cluster has a \
            client token, send it as a bearer token.\n\nErrors are problem details (RFC 9457) whose `type` \
            is `/problems/<slug>`. Each error response below lists its most common slugs. Responses with \
            status 429 or 503 include `Retry-After`."
    ),
    paths(
        sessions::open, sessions::keep_alive, sessions::close, sessions::acquire,
        sessions::release, pipe::open,
        locks::list, locks::show, locks::break_lock,
        cluster::status, cluster::log, cluster::add_member, cluster::promote_member, cluster::remove_member,
        cluster::backup, cluster::restore,
    ),
    tags(
        (name = "sessions", description = "Open sessions, and acquire and release locks"),
        (name = "locks", description = "Inspect and break locks"),
        (name = "cluster", description = "Status, membership and backups"),
    ),
    components(schemas(ProblemDetails)),
    modifiers(&AdminToken, &ErrorExamples)
)]
pub(super) struct Document;

/// An error response (RFC 9457).
#[derive(ToSchema)]
#[allow(dead_code, reason = "only describes the JSON")]
struct ProblemDetails {
    /// Error type, as `/problems/<slug>`. Match on this field, not on the texts.
    r#type: String,
    /// Short summary of the error type.
    title: String,
    /// HTTP status code.
    status: u16,
    /// Human-readable explanation.
    detail: Option<String>,
    /// Request path.
    instance: Option<String>,
    /// With `not-leader`: the member to send the request to.
    leader: Option<Leader>,
    /// With `already-released`: `released`, `abandoned` or `broken`.
    reason: Option<String>,
    /// With `invalid-request`: the invalid fields.
    errors: Option<Vec<FieldError>>,
}

/// Defines the security scheme `admin`, to which the admin routes refer.
struct AdminToken;

impl Modify for AdminToken {
    fn modify(&self, openapi: &mut utoipa::openapi::OpenApi) {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build();
        let components = openapi.components.get_or_insert_default();
        components.add_security_scheme("admin", SecurityScheme::Http(bearer));
    }
}

/// Adds examples to all 4xx and 5xx responses.
struct ErrorExamples;

impl Modify for ErrorExamples {
    fn modify(&self, openapi: &mut utoipa::openapi::OpenApi) {
        for path in openapi.paths.paths.values_mut() {
            let operations = [&mut path.get, &mut path.put, &mut path.post, &mut path.delete];
            for operation in operations.into_iter().flatten() {
                for (status, response) in &mut operation.responses.responses {
                    if let Ok(error_status @ 400..) = status.parse::<u16>()
                        && let RefOr::T(response) = response
                    {
                        add_examples(error_status, response);
                    }
                }
            }
        }
    }
}

/// Gives an error response its schema, and one example for each slug in its description.
fn add_examples(status: u16, response: &mut Response) {
    let examples = response.description.split(", ").map(|slug| {
        let ApiError(problem) = example_error(slug, status);
        let example = ExampleBuilder::new().value(Some(problem.to_json())).build();
        (slug, example)
    });
    let schema = Ref::from_schema_name(ProblemDetails::name());
    let content = ContentBuilder::new().schema(Some(schema)).examples_from_iter(examples).build();
    response.content.insert(MEDIA_TYPE.to_owned(), RefOr::T(content));
}

/// Builds a typical error for `slug`.
fn example_error(slug: &str, status: u16) -> ApiError {
    let reason = Reason::read(slug, status);
    let problem = match reason {
        // `upgrade-required` has no `Reason` of its own.
        Reason::Other => return pipe::upgrade_required().into(),
        Reason::InvalidRequest => {
            return service_core::problem::Problem::invalid("", "a value is malformed or out of range")
                .into();
        }
        Reason::AlreadyReleased => {
            let detail = "this acquisition was already released; use a new acquire_id";
            return ApiError::from(Problem::new(reason, detail)).with_reason(Some("released"));
        }
        Reason::NotLeader => {
            Problem::not_leader(Leader { id: 2, client_url: "http://127.0.0.1:8502".to_owned() })
        }
        Reason::Unauthorized => Problem::new(reason, access::WRONG_ADMIN_TOKEN),
        Reason::AdminDisabled => Problem::new(reason, access::ADMIN_DISABLED),
        Reason::MembershipRefused => Problem::new(reason, "too few voters responded in time"),
        Reason::MembershipPending => Problem::new(reason, "the membership change is waiting for a quorum"),
        Reason::SessionExpired => Rejection::SessionExpired.into(),
        Reason::NotHeld => Rejection::NotHeld.into(),
        Reason::NamesDiffer => Rejection::NamesDiffer.into(),
        Reason::AlreadyAcknowledged => Rejection::Acknowledged.into(),
        Reason::NeverAnswered => Rejection::NeverAnswered.into(),
        Reason::TokenFloorTooHigh => Rejection::TokenFloorTooHigh.into(),
        Reason::StaleFencingToken => Rejection::StaleToken.into(),
        Reason::TooManyUnacknowledged => Rejection::TooManyUnacknowledged.into(),
        Reason::TooManyAcquisitions => Rejection::TooManyAcquisitions.into(),
        Reason::TooManySessions => Rejection::TooManySessions.into(),
        Reason::TooManyNames => Rejection::TooManyNames.into(),
        Reason::TooManyWaiters => Rejection::TooManyWaiters.into(),
        _ => reason.into(),
    };
    problem.into()
}
