//! Passes requests on to the services, and refuses the presenter's routes to everyone else.

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use service_kit::{Problem, Secret, bearer};

use crate::domain::route::{Caller, caller};
use crate::upstream::{self, Upstream};

/// Sends the request to an instance of the service, and returns its response.
pub(super) async fn pass(service: &Upstream, request: Request) -> Result<Response, Problem> {
    let request = upstream::copy(request).await?;
    // After a lost response, only a request that changes nothing may be sent again.
    service.send(&request, request.method.is_safe()).await
}

/// Responds 401 to a presenter's request without the token. If there is no token, everyone may do everything.
pub(super) async fn admit(State(token): State<Option<Secret>>, request: Request, next: Next) -> Response {
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let is_open = path.is_none_or(|path| caller(request.method(), path, request.headers()) == Caller::Anyone);
    if is_open || token.is_none_or(|token| bearer::shows(request.headers(), &token)) {
        return next.run(request).await;
    }
    bearer::unauthorized(
        "only the presenter may do this: enter the token that the front door printed when it started \
         (or that of PRESENTER_TOKEN); over HTTP it is sent as Authorization: Bearer …",
    )
}
