//! Serves the web page and its assets under a strict Content Security Policy.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, HeaderName, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use kit_text::input;
use qrcode::{QrCode, render::svg};
use serde::Deserialize;
use serde_json::json;
use service_core::problem::Problem;
use service_kit::extract::{ApiPath, ApiQuery};
use ticketing_types::{Currency, Strategy};

use crate::page_files::PageFiles;
use crate::public_url::{PublicUrl, is_loopback};

/// Forbids inline scripts, inline styles and other origins. The page inserts untrusted names as text, and
/// this policy is a second line of defence against cross-site scripting.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; font-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; \
    frame-ancestors 'none'";

pub(super) const JAVASCRIPT_MEDIA_TYPE: &str = "text/javascript; charset=utf-8";

/// A generated script with the decimal places of each currency. The browser's own data differs from ISO 4217,
/// for example for COP.
static CURRENCIES_JS: LazyLock<String> = LazyLock::new(|| {
    let digits: BTreeMap<_, _> =
        Currency::all().map(|currency| (currency.code(), currency.minor_digits())).collect();
    format!("export const DIGITS = {};\n", json!(digits))
});

/// All strategies, for the menus. They are served as a script rather than fetched from inventory, so that the
/// menus work while inventory is down.
static STRATEGY_LIST_JS: LazyLock<String> = LazyLock::new(|| {
    let mut strategies = Strategy::ALL.to_vec();
    strategies.sort_by_key(|strategy| strategy.properties().menu);
    let entry = |strategy: Strategy| {
        let label = format!("{strategy}: {}", strategy.summary());
        json!({ "name": strategy, "label": label, "isSafe": strategy.never_oversells() })
    };
    let entries: Vec<_> = strategies.into_iter().map(entry).collect();
    format!("export const STRATEGIES = {};\n", json!(entries))
});

/// Returns the routes of the HTML pages, their assets and the QR code.
pub(super) fn routes(files: PageFiles, public_url: PublicUrl) -> Router {
    let mut router = Router::new()
        .route("/qr.svg", get(qr_code).with_state(public_url))
        .route("/assets/{*file}", get(serve_file));
    for (path, name) in crate::page_files::PAGES {
        let handler = move |files: State<PageFiles>| serve_file(files, ApiPath(name.to_owned()));
        router = router.route(path, get(handler));
    }
    router.with_state(files)
}

/// Redirects mistyped addresses to `/buy`, the audience's page. A phone's keyboard may add capitals, a full
/// stop or a space.
pub(super) fn typo_redirects() -> Router {
    let redirect = async |RawQuery(query): RawQuery| match query {
        Some(query) => Redirect::temporary(&format!("/buy?{query}")),
        None => Redirect::temporary("/buy"),
    };

    let mut router = Router::new();
    for word in ["buy", "Buy", "bUy", "buY", "BUy", "BuY", "bUY", "BUY"] {
        for suffix in ["", "/", ".", "%20"] {
            let path = format!("/{word}{suffix}");
            if path != "/buy" {
                router = router.route(&path, get(redirect));
            }
        }
    }
    router
}

#[derive(Deserialize)]
struct QrQuery {
    /// Scheme, host and port in the browser's address bar. Behind a proxy, `Host` may name an address that
    /// only the proxy reaches.
    origin: Option<String>,
}

/// Returns the URL of `/buy` as a QR code. It prefers the public URL, unless the page supplies an origin that
/// phones can reach.
async fn qr_code(
    State(public_url): State<PublicUrl>,
    headers: HeaderMap,
    ApiQuery(query): ApiQuery<QrQuery>,
) -> Result<impl IntoResponse, Problem> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let page_origin = input::http_url(query.origin.as_deref().unwrap_or(host))
        .map_err(|reason| Problem::invalid("/origin", reason))?;
    let phones_can_reach_page = query.origin.is_some() && !is_loopback(&page_origin);
    let origin = match public_url.current() {
        Some(url) if !phones_can_reach_page => url,
        _ => page_origin,
    };

    let code = QrCode::new(format!("{origin}/buy"))
        .map_err(|_| Problem::invalid("/origin", "the address is too long for a QR code"))?;
    let headers = [(header::CONTENT_TYPE, "image/svg+xml"), (header::CACHE_CONTROL, "no-store")];
    Ok((headers, code.render::<svg::Color>().build()))
}

/// Serves a generated script or one of the page's files, with the security headers.
async fn serve_file(
    State(files): State<PageFiles>,
    ApiPath(name): ApiPath<String>,
) -> Result<Response, Problem> {
    let content = match name.as_str() {
        "currencies.js" => Cow::Borrowed(CURRENCIES_JS.as_bytes()),
        "strategy-list.js" => Cow::Borrowed(STRATEGY_LIST_JS.as_bytes()),
        name => files.read(name).await.ok_or_else(|| Problem::not_found("the page has no such file"))?,
    };

    let mut media_type = mime_guess::from_path(&name).first_or_octet_stream().to_string();
    if media_type.starts_with("text/") {
        media_type += "; charset=utf-8";
    }
    let headers = [
        (header::CONTENT_TYPE, media_type.as_str()),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // An upgrade may change the page.
        (header::CACHE_CONTROL, "no-cache"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    ];
    Ok((headers, content).into_response())
}
