//! Names the parts of a request that the shop ignores, in the response header `Ignored-Input`.
//!
//! A client that sends `?cursor=` instead of `?after=` would otherwise never learn of its mistake. The
//! request is not rejected, because proxies and clients add parameters and headers of their own.
//!
//! The OpenAPI document says which query parameters and headers a route reads, and whether it reads a body.
//! It does not list the aliases of a body's fields. So a handler whose body may have unknown fields finds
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
const SIGNIFICANT_PREFIXES: [&str; 8] =
    ["idempoten", "lock", "strateg", "charge", "payment", "fault", "if-", "prefer"];
/// Limits on the number of names and the bytes per name. Some proxies allow only 4 KiB of response headers.
const NAMES_MAX: usize = 10;
const NAME_LEN_MAX: usize = 64;
/// Marks a truncated name or list.
const ELLIPSIS: &str = "...";
/// The characters to escape. A name is client input, and may contain a comma, a newline or a terminal escape.
const ESCAPED_CHARS: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'?').remove(b'/').remove(b'_').remove(b'-').remove(b'.').remove(b'~');

/// The ignored parts of one request: `?name` for a query parameter, `/name` for a field, `name` for a
/// header, and `body` for the whole body.
#[derive(Clone, Default)]
pub(super) struct Ignored {
    names: Vec<String>,
}

impl Ignored {
    /// Passes the names that a handler has found to [`KnownInput::report_ignored`].
    pub(super) fn attach_to(self, mut response: Response) -> Response {
        if !self.names.is_empty() {
            response.extensions_mut().insert(self);
        }
        response
    }

    fn add(&mut self, name: String) {
        // Keep one name more than the limit, so that `write_header` can tell that the list is truncated.
        if self.names.len() <= NAMES_MAX && !self.names.contains(&name) {
            self.names.push(name);
        }
    }

    /// Writes the header, merging these names with those reported by the handler and the upstream service.
    fn write_header(mut self, mut response: Response) -> Response {
        if let Some(header) = response.headers().get(IGNORED_INPUT)
            && let Ok(from_service) = header.to_str()
        {
            self.add(from_service.to_owned());
        }
        if let Some(from_handler) = response.extensions_mut().remove::<Self>() {
            self.names.extend(from_handler.names);
        }
        if self.names.is_empty() {
            return response;
        }

        let mut names: Vec<_> = self.names.iter().take(NAMES_MAX).map(|name| encode(name)).collect();
        if self.names.len() > NAMES_MAX {
            names.push(ELLIPSIS.to_owned());
        }
        let value = HeaderValue::try_from(names.join(", ")).expect("encoded names are visible ASCII");
        response.headers_mut().insert(IGNORED_INPUT, value);
        response
    }
}

/// A JSON body, and those of its fields that `T` does not have.
pub(super) struct Parsed<T> {
    pub(super) body: T,
    pub(super) ignored: Ignored,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut ignored = Ignored::default();
        let body = serde_ignored::deserialize(deserializer, |field| ignored.add(json_pointer(&field)))?;
        Ok(Self { body, ignored })
    }
}

/// The inputs that each API route reads, by path. Pages are excluded, because their scripts read the query.
pub(crate) struct KnownInput {
    routes_by_path: HashMap<String, Vec<Route>>,
}

/// The inputs that one method of a path reads.
struct Route {
    method: Method,
    query_parameters: Vec<String>,
    headers: Vec<String>,
    reads_body: bool,
}

impl KnownInput {
    pub(crate) fn from_document(document: &OpenApi) -> Self {
        let mut routes_by_path: HashMap<_, Vec<_>> = HashMap::new();
        for (path, item) in &document.paths.paths {
            let routes = routes_by_path.entry(path.clone()).or_default();
            for (method, operation) in [
                (Method::GET, &item.get),
                (Method::HEAD, &item.get),
                (Method::PUT, &item.put),
                (Method::POST, &item.post),
                (Method::DELETE, &item.delete),
            ] {
                if let Some(operation) = operation {
                    routes.push(Route::new(method, operation));
                }
            }
        }
        Self { routes_by_path }
    }

    /// Adds the header to the responses of these routes.
    pub(crate) fn report_ignored(self, routes: Router) -> Router {
        let known = Arc::new(self);
        routes.layer(around(move |request| {
            let ignored = known.route(request).map_or_default(|route| route.find_ignored(request));
            move |response| ignored.write_header(response)
        }))
    }

    fn route(&self, request: &Request) -> Option<&Route> {
        let path = request.extensions().get::<MatchedPath>()?.as_str();
        // The document writes the wildcard `{*name}` as `{name}`.
        let routes =
            self.routes_by_path.get(path).or_else(|| self.routes_by_path.get(&path.replace("{*", "{")))?;
        routes.iter().find(|route| route.method == request.method())
    }
}

impl Route {
    fn new(method: Method, operation: &Operation) -> Self {
        let names_in = |location: ParameterIn| {
            let names = operation.parameters.iter().flatten().filter_map(|parameter| match parameter {
                RefOr::T(parameter) if parameter.parameter_in == location => Some(parameter.name.clone()),
                _ => None,
            });
            names.collect()
        };
        Self {
            method,
            query_parameters: names_in(ParameterIn::Query),
            headers: names_in(ParameterIn::Header),
            reads_body: operation.request_body.is_some(),
        }
    }

    /// Returns the parts of the request that this route does not read.
    fn find_ignored(&self, request: &Request) -> Ignored {
        let mut ignored = Ignored::default();

        let Query(query) = Query::<Vec<(String, String)>>::try_from_uri(request.uri()).unwrap_or_default();
        for (name, _) in query {
            if !self.query_parameters.contains(&name) {
                ignored.add(format!("?{name}"));
            }
        }

        for (name, value) in request.headers() {
            // Postman sends every documented header, even an empty one.
            if value.is_empty() || !is_significant(name) {
                continue;
            }
            let is_known = self.headers.iter().any(|known| name == known.as_str());
            if !is_known {
                ignored.add(name.to_string());
            }
        }

        let has_body = !request.body().is_end_stream();
        if has_body && !self.reads_body {
            ignored.add("body".to_owned());
        }
        ignored
    }
}

/// Whether a client would expect this header to have an effect.
fn is_significant(header: &HeaderName) -> bool {
    let name = header.as_str().trim_start_matches("x-");
    SIGNIFICANT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the JSON pointer of a field (RFC 6901), as in the error `invalid-request`.
fn json_pointer(path: &Path) -> String {
    match path {
        Path::Root => String::new(),
        Path::Seq { parent, index } => format!("{}/{index}", json_pointer(parent)),
        Path::Map { parent, key } => {
            let escaped_key = key.replace('~', "~0").replace('/', "~1");
            format!("{}/{escaped_key}", json_pointer(parent))
        }
        Path::Some { parent } | Path::NewtypeStruct { parent } | Path::NewtypeVariant { parent } => {
            json_pointer(parent)
        }
    }
}

/// Truncates and percent-encodes a name for the header.
fn encode(name: &str) -> String {
    let (shown, rest) = name.split_at(name.floor_char_boundary(NAME_LEN_MAX));
    let suffix = if rest.is_empty() { "" } else { ELLIPSIS };
    format!("{}{suffix}", utf8_percent_encode(shown, ESCAPED_CHARS))
}
