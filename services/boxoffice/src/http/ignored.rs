//! Names the parts of a request that the shop ignores, in the response header `Ignored-Input`.
//!
//! A client that sends `?cursor=` instead of `?after=` would otherwise never learn of its mistake. The
//! request is not rejected, because earlier releases accepted it.
//!
//! The OpenAPI document says which query parameters and headers a route reads, and whether it reads a body.
//! It does not list the other spellings of a field. So a handler whose body may have unknown fields finds
//! them while it parses: see [`Parsed`].

use std::collections::HashMap;
use std::sync::Arc;

use axum::Router;
use axum::body::HttpBody as _;
use axum::extract::{MatchedPath, Query, Request};
use axum::http::{HeaderName, HeaderValue, Method};
use axum::response::Response;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Deserializer};
use serde_ignored::Path;
use service_kit::service::around;
use ticketing_types::header::IGNORED_INPUT;
use utoipa::openapi::path::{Operation, ParameterIn};
use utoipa::openapi::{OpenApi, RefOr};

/// Prefixes of the headers that a client expects to affect its request. Matching by prefix also catches typos
/// after it, as in `Lock-Stratgy`. Browsers and proxies add many other headers, which no client relies on.
const RELIED_ON: [&str; 8] = ["idempoten", "lock", "strateg", "charge", "payment", "fault", "if-", "prefer"];
/// Limits on the number of names and the bytes per name. Proxies reject a response with 4 KiB of headers.
const NAMES_MAX: usize = 10;
const NAME_LEN_MAX: usize = 64;
/// Marks a truncated name or list.
const MORE: &str = "...";
/// The characters to escape. A name is client input, and may contain a comma, a newline or a terminal escape.
const ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'?').remove(b'/').remove(b'_').remove(b'-').remove(b'.').remove(b'~');

/// The ignored parts of one request: `?name` for a query parameter, `/name` for a field, `name` for a
/// header, and `body` for the whole body.
#[derive(Clone, Default)]
pub(super) struct Ignored(Vec<String>);

impl Ignored {
    /// Passes the names that a handler has found to [`KnownInput::report_ignored`].
    pub(super) fn attach_to(self, mut response: Response) -> Response {
        if !self.0.is_empty() {
            response.extensions_mut().insert(self);
        }
        response
    }

    fn add(&mut self, name: String) {
        // One more than the limit shows that it was exceeded.
        if self.0.len() <= NAMES_MAX && !self.0.contains(&name) {
            self.0.push(name);
        }
    }

    /// Writes the header, merging these names with those reported by the handler and the upstream service.
    fn write_header(mut self, mut response: Response) -> Response {
        if let Some(Ok(of_service)) = response.headers().get(IGNORED_INPUT).map(HeaderValue::to_str) {
            self.add(of_service.to_owned());
        }
        let Self(fields) = response.extensions_mut().remove().unwrap_or_default();
        self.0.extend(fields);
        if self.0.is_empty() {
            return response;
        }
        let mut names: Vec<_> = self.0.iter().take(NAMES_MAX).map(|name| encode(name)).collect();
        if self.0.len() > NAMES_MAX {
            names.push(MORE.to_owned());
        }
        let value = HeaderValue::try_from(names.join(", ")).expect("encoded names are visible ASCII");
        response.headers_mut().insert(IGNORED_INPUT, value);
        response
    }
}

/// A JSON body, and those of its fields that `T` does not have.
pub(super) struct Parsed<T>(pub(super) T, pub(super) Ignored);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let mut ignored = Ignored::default();
        let body = serde_ignored::deserialize(json, |field| ignored.add(pointer(&field)))?;
        Ok(Self(body, ignored))
    }
}

/// The inputs that each API route reads, by path. Pages are excluded, because their scripts read the query.
pub(crate) struct KnownInput(HashMap<String, Vec<Route>>);

struct Route {
    method: Method,
    parameters: Vec<String>,
    headers: Vec<String>,
    reads_body: bool,
}

impl KnownInput {
    pub(crate) fn of(document: &OpenApi) -> Self {
        let mut paths: HashMap<_, Vec<_>> = HashMap::new();
        for (path, item) in &document.paths.paths {
            for (method, operation) in [
                (Method::GET, &item.get),
                (Method::HEAD, &item.get),
                (Method::PUT, &item.put),
                (Method::POST, &item.post),
                (Method::DELETE, &item.delete),
            ] {
                let route = operation.as_ref().map(|operation| Route::of(method, operation));
                paths.entry(path.clone()).or_default().extend(route);
            }
        }
        Self(paths)
    }

    /// Adds the header to the responses of these routes.
    pub(crate) fn report_ignored(self, routes: Router) -> Router {
        let known = Arc::new(self);
        routes.layer(around(move |request| {
            let ignored = known.route(request).map(|route| route.ignores(request)).unwrap_or_default();
            move |response| ignored.write_header(response)
        }))
    }

    fn route(&self, request: &Request) -> Option<&Route> {
        let path = request.extensions().get::<MatchedPath>()?.as_str();
        // The document writes the wildcard `{*name}` as `{name}`.
        let routes = self.0.get(path).or_else(|| self.0.get(&path.replace("{*", "{")))?;
        routes.iter().find(|route| route.method == request.method())
    }
}

impl Route {
    fn of(method: Method, operation: &Operation) -> Self {
        let names_in = |place: ParameterIn| {
            let names = operation.parameters.iter().flatten().filter_map(|parameter| match parameter {
                RefOr::T(parameter) if parameter.parameter_in == place => Some(parameter.name.clone()),
                _ => None,
            });
            names.collect()
        };
        Self {
            method,
            parameters: names_in(ParameterIn::Query),
            headers: names_in(ParameterIn::Header),
            reads_body: operation.request_body.is_some(),
        }
    }

    fn ignores(&self, request: &Request) -> Ignored {
        let mut ignored = Ignored::default();
        let Query(query) = Query::<Vec<(String, String)>>::try_from_uri(request.uri()).unwrap_or_default();
        for (name, _) in query {
            if !self.parameters.contains(&name) {
                ignored.add(format!("?{name}"));
            }
        }
        for (name, value) in request.headers() {
            // Postman sends every documented header, even an empty one.
            if !value.is_empty()
                && is_relied_on(name)
                && !self.headers.iter().any(|read| name == read.as_str())
            {
                ignored.add(name.to_string());
            }
        }
        if !self.reads_body && !request.body().is_end_stream() {
            ignored.add("body".to_owned());
        }
        ignored
    }
}

fn is_relied_on(header: &HeaderName) -> bool {
    let name = header.as_str().trim_start_matches("x-");
    RELIED_ON.iter().any(|start| name.starts_with(start))
}

/// Returns the JSON pointer of a field (RFC 6901), as in the error `invalid-request`.
fn pointer(path: &Path) -> String {
    match path {
        Path::Root => String::new(),
        Path::Seq { parent, index } => format!("{}/{index}", pointer(parent)),
        Path::Map { parent, key } => {
            format!("{}/{}", pointer(parent), key.replace('~', "~0").replace('/', "~1"))
        }
        Path::Some { parent } | Path::NewtypeStruct { parent } | Path::NewtypeVariant { parent } => {
            pointer(parent)
        }
    }
}

fn encode(name: &str) -> String {
    let (shown, rest) = name.split_at(name.floor_char_boundary(NAME_LEN_MAX));
    format!("{}{}", utf8_percent_encode(shown, ENCODED), if rest.is_empty() { "" } else { MORE })
}
