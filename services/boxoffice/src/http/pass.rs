//! Passes requests on to the services.

use axum::extract::Request;
use axum::response::Response;
use service_kit::Problem;

use crate::upstream::{self, Upstream};

/// Sends the request to an instance of the service, and returns its response.
pub(super) async fn pass(service: &Upstream, request: Request) -> Result<Response, Problem> {
    let request = upstream::copy(request).await?;
    // After a lost response, only a request that changes nothing may be sent again.
    service.send(&request, request.method.is_safe()).await
}
