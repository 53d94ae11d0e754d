//! Determines the origin at which a client reached the box office. The examples in errors and in the OpenAPI
//! document use it, so they also work behind a tunnel or a remapped Docker port.

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use futures::{FutureExt as _, TryFutureExt as _};
use reqwest::Url;
use serde_json::json;
use service_kit::service::around;

/// Returns the scheme, host and port for a request with this `Host` header.
pub(super) fn origin(host: &HeaderValue, public_url: Option<&str>) -> Option<String> {
    // The server validated only the host name, not the rest of this header.
    let authority = Authority::try_from(host.as_bytes()).ok()?;
    let hostname = authority.host();

    // `Host` does not show a proxy's scheme, and often not its port. The public URL has both.
    if let Some(public_url) = public_url
        && Url::parse(public_url).is_ok_and(|url| url.domain() == Some(hostname))
    {
        return Some(public_url.to_owned());
    }

    match authority.port_u16() {
        Some(port) => Some(format!("http://{hostname}:{port}")),
        None => Some(format!("http://{hostname}")),
    }
}

/// Adds `servers` to `/openapi.json`, so that tools that import it know where to send requests. The public
/// URL takes precedence, because a proxy may rewrite `Host`.
pub(crate) fn add_origin_to_document(routes: Router, public_url: Option<&str>) -> Router {
    let public_url = public_url.map(str::to_owned);
    routes.layer(around(move |request| {
        let is_document = request.uri().path() == "/openapi.json";
        let origin = match request.headers().get(header::HOST) {
            Some(host) if is_document => public_url.clone().or_else(|| origin(host, None)),
            _ => None,
        };
        move |response: Response| {
            let Some(origin) = origin else { return response };
            if !response.status().is_success() {
                return response;
            }

            // This closure cannot await the body, so the body is rewritten when it is sent.
            let (mut parts, body) = response.into_parts();
            parts.headers.remove(header::CONTENT_LENGTH);
            let body = to_bytes(body, usize::MAX).map_ok(move |document| with_server(&document, &origin));
            Response::from_parts(parts, Body::from_stream(body.into_stream()))
        }
    }))
}

/// Appends `servers` to the JSON text, because parsing it would lose the order of its paths.
fn with_server(document: &[u8], origin: &str) -> Bytes {
    let Some(unclosed_object) = document.strip_suffix(b"}") else { return Bytes::copy_from_slice(document) };
    let servers = json!([{ "url": origin }]);
    let last_field = format!(r#","servers":{servers}"#);
    [unclosed_object, last_field.as_bytes(), b"}"].concat().into()
}
