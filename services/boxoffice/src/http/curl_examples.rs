//! Adds an `example` field to errors about invalid requests: a complete, valid request as a curl command.
//!
//! An error names only the first mistake. Without an example, a newcomer would find the headers and fields
//! one error at a time. The examples come from the OpenAPI document, except for the purchase.

use std::collections::HashMap;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::MatchedPath;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use futures::{FutureExt as _, TryFutureExt as _};
use serde_json::Value;
use service_kit::extract::LIST_LEN_MAX;
use service_kit::service::around;
use utoipa::openapi::OpenApi;

use super::origin::origin;
use crate::example;

/// The statuses which say that the request itself was wrong.
const INVALID_REQUEST_STATUSES: [StatusCode; 4] = [
    StatusCode::BAD_REQUEST,
    StatusCode::METHOD_NOT_ALLOWED,
    StatusCode::UNSUPPORTED_MEDIA_TYPE,
    StatusCode::UNPROCESSABLE_ENTITY,
];

/// A valid request for each route that has an example.
pub(crate) struct CurlExamples {
    by_path: HashMap<String, Vec<CurlExample>>,
    public_url: Option<String>,
}

struct CurlExample {
    method: Method,
    /// The part of the command that follows the host, which is only known once a request arrives.
    arguments: String,
}

impl CurlExamples {
    pub(crate) fn from_document(document: &OpenApi, public_url: Option<&str>) -> Self {
        let mut paths = serde_json::to_value(&document.paths).expect("a document of plain data");
        replace_purchase_example(&mut paths["/v1/purchases"]["post"]);

        let mut by_path = HashMap::new();
        for (path, item) in paths.as_object().into_iter().flatten() {
            let mut examples = Vec::new();
            for method in [Method::GET, Method::POST, Method::PUT, Method::DELETE] {
                if let Some(operation) = item.get(method.as_str().to_lowercase())
                    && let Some(arguments) = curl_arguments(&method, path, operation)
                {
                    examples.push(CurlExample { method, arguments });
                }
            }
            by_path.insert(path.clone(), examples);
        }
        Self { by_path, public_url: public_url.map(str::to_owned) }
    }

    /// Adds the examples to the errors of these routes.
    pub(crate) fn add_to_errors(self, routes: Router) -> Router {
        let examples = Arc::new(self);
        routes.layer(around(move |request| {
            let examples = examples.clone();
            let method = request.method().clone();
            let path = request.extensions().get::<MatchedPath>().cloned();
            let host = request.headers().get(header::HOST).cloned();
            move |response: Response| {
                let (Some(path), Some(host)) = (path, host) else { return response };
                let Some(command) = examples.command(response.status(), &method, path.as_str(), &host) else {
                    return response;
                };

                // This closure cannot await the body, so the body is rewritten when it is sent.
                let (mut parts, body) = response.into_parts();
                parts.headers.remove(header::CONTENT_LENGTH);
                let body = to_bytes(body, LIST_LEN_MAX).map_ok(|problem| with_example(problem, command));
                Response::from_parts(parts, Body::from_stream(body.into_stream()))
            }
        }))
    }

    /// Returns the example for a response with this status, if the status says that the request was wrong.
    fn command(&self, status: StatusCode, method: &Method, path: &str, host: &HeaderValue) -> Option<String> {
        if !INVALID_REQUEST_STATUSES.contains(&status) || method == Method::HEAD {
            return None;
        }

        // The document writes the wildcard `{*name}` as `{name}`.
        let examples = self.by_path.get(&path.replace("{*", "{"))?;
        let example = if status == StatusCode::METHOD_NOT_ALLOWED {
            examples.first()?
        } else {
            examples.iter().find(|example| example.method == method)?
        };
        let origin = origin(host, self.public_url.as_deref())?;
        Some(format!("curl '{origin}{}", example.arguments))
    }
}

/// Replaces the document's example purchase with the manual's, which a newcomer has already seen.
fn replace_purchase_example(operation: &mut Value) {
    operation["requestBody"]["content"]["application/json"]["example"] =
        example::purchase(example::FIXED_EVENT);
    for parameter in operation["parameters"].as_array_mut().into_iter().flatten() {
        if parameter["name"] == "Idempotency-Key" {
            parameter["example"] = example::FIXED_EVENT.into();
        }
    }
}

/// Returns the rest of a command that begins with `curl 'http://HOST`. Returns `None` if a required value has
/// no example.
fn curl_arguments(method: &Method, path: &str, operation: &Value) -> Option<String> {
    let mut path = path.to_owned();
    let mut flags = String::new();
    if method != Method::GET {
        flags += &format!(" -X {method}");
    }
    // A route for which the token is optional lists an empty requirement first.
    if operation["security"][0].get("presenter").is_some() {
        flags += " -H 'Authorization: Bearer '$PRESENTER_TOKEN";
    }

    let parameters = operation["parameters"].as_array().into_iter().flatten();
    for parameter in parameters.filter(|parameter| parameter["required"] == true) {
        let name = parameter["name"].as_str()?;
        let value = parameter["example"].as_str()?;
        match parameter["in"].as_str()? {
            // The handlers' documentation uses this placeholder for ids that only the client knows.
            "path" if value.starts_with("id-of-your-") => return None,
            "path" => path = path.replace(&format!("{{{name}}}"), value),
            "header" => flags += &format!(" -H '{name}: {value}'"),
            _ => return None,
        }
    }

    if let Some(body) = operation.get("requestBody") {
        // In the error's JSON, each " appears as \". Inside $'…', bash and zsh read both as ", so the command
        // also works if it is copied straight from curl's output.
        let body = body["content"]["application/json"].get("example")?;
        flags += &format!(" -H 'Content-Type: application/json' -d $'{body}'");
    }
    // The quote closes the URL, which `CurlExamples::command` opens.
    Some(format!("{path}'{flags}"))
}

/// Adds `command` to a JSON error body. Any other body is returned unchanged.
fn with_example(body: Bytes, command: String) -> Bytes {
    let Ok(Value::Object(mut problem)) = serde_json::from_slice(&body) else { return body };

    // A 422 means that the request was well-formed. Then an example helps only if the event was unknown.
    let is_well_formed = problem.get("status") == Some(&StatusCode::UNPROCESSABLE_ENTITY.as_u16().into());
    let is_unknown_event = problem.get("type") == Some(&"/problems/unknown-event".into());
    if is_well_formed && !is_unknown_event {
        return body;
    }

    problem.insert("example".to_owned(), command.into());
    service_core::problem::body_of(&problem).into()
}
