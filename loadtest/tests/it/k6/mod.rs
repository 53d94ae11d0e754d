//! Tests `loadtest run`, our runner for k6 scripts: against results from the real k6, with bad input, and
//! with a real shop. As in k6, a *VU* is a virtual user.

mod addresses_and_timeouts;
mod audited;
mod connections;
mod differential;
mod input;
mod libraries;
mod newer_features;
mod out;
mod own_shop;
mod parity;
mod recorded;
mod redirects;
mod reports;
mod settings;
mod shop;
mod together;
mod values;

use std::io::Write as _;
use std::time::Duration;

use axum::extract::Query;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::spawn_server;

/// The first line of each script from [`write_script`].
const IMPORTS: &str =
    "import http from 'k6/http'; import { sleep } from 'k6'; import exec from 'k6/execution';";

/// A function for scripts that causes a race in a real shop without a lock. The purchase of VU 1 waits at a
/// breakpoint after reading the stock, until VU 2 has bought. `buy` sends a purchase with extra headers.
///
/// `retry` repeats a request while the shop returns 202 or `Retry-After`.
const OVERTAKE: &str = "
    function retry(send) {
      let res = send();
      while (res.status === 202 || res.headers['Retry-After']) {
        sleep(0.25);
        res = send();
      }
      return res;
    }
    function overtake(buy, headers = { 'Content-Type': 'application/json' }) {
      const url = `${__ENV.BASE_URL}/v1/breakpoints/inventory.first`;
      const waitAt = (...wait_at) =>
        retry(() => http.put(url, JSON.stringify({ wait_at }), { headers, responseType: 'text' })).json();
      if (__VU === 1) {
        waitAt('read');
        buy({ Breakpoints: 'inventory.first' });
      } else if (__VU === 2) {
        while (!waitAt('read')) sleep(0.02);
        buy({});
        waitAt();
      }
    }";

/// Returns a folder with `s.js`, in which `code` begins at line 2. Adds a default function if it has none.
fn write_script(code: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let default = if code.contains("export default") { "" } else { "export default function () {}" };
    std::fs::write(folder.path().join("s.js"), format!("{IMPORTS}\n{code}\n{default}")).unwrap();
    folder
}

/// Starts a server that echoes a request as JSON, and returns its URL. `/mirror` echoes only the body, and
/// `/again` redirects to itself. In the query, `status` sets the status and `ms` a delay. Other parameters
/// become response headers.
pub(crate) async fn echo_server() -> String {
    let redirect_loop = axum::routing::get(async || Redirect::to("/again"));
    spawn_server(axum::Router::new().route("/again", redirect_loop).fallback(echo)).await
}

async fn echo(
    method: Method,
    uri: Uri,
    Query(query): Query<Vec<(String, String)>>,
    mut request_headers: HeaderMap,
    body: String,
) -> impl IntoResponse {
    let mut status = StatusCode::OK;
    let mut headers = HeaderMap::new();
    for (name, value) in query {
        match name.as_str() {
            "status" => status = value.parse().unwrap(),
            "ms" => tokio::time::sleep(Duration::from_millis(value.parse().unwrap())).await,
            _ => {
                _ = headers
                    .append(HeaderName::try_from(name).unwrap(), value.into_bytes().try_into().unwrap())
            }
        }
    }

    // Our HTTP client always sends this header, but k6 does not.
    request_headers.remove("accept");
    let request_headers: Value =
        request_headers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
    let description = json!({
        "method": method.as_str(),
        "uri": uri.to_string(),
        "headers": request_headers,
        "body": body,
    });

    let mut body = if uri.path() == "/mirror" { body } else { description.to_string() }.into_bytes();
    if headers.contains_key("content-encoding") {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&body).unwrap();
        body = encoder.finish().unwrap();
    }
    (status, headers, body)
}
