//! The page: files inside this program, and a policy that allows nothing else.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::Router;
use axum::http::{HeaderMap, HeaderName, Uri, header};
use axum::response::IntoResponse;
use axum::routing::get;
use qrcode::{QrCode, render::svg};
use serde::Deserialize;
use serde_json::json;
use service_kit::{ApiQuery, Problem, input};
use ticketing_types::{Currency, Strategy};

/// No inline script, no inline style, nothing from another origin. The page shows names that strangers typed; it inserts
/// them as text, and this policy protects it if that is forgotten once.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Returns the row of [`FILES`] for a file under `/assets/`.
macro_rules! asset {
    ($media_type:expr, $name:literal) => {
        (concat!("/assets/", $name), $media_type, include_str!(concat!("../page/", $name)))
    };
}

/// Path, media type, content.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("../page/stage.html")),
    ("/workbench", HTML, include_str!("../page/workbench.html")),
    ("/buy", HTML, include_str!("../page/buy.html")),
    asset!("image/svg+xml", "icon.svg"),
    asset!(STYLE, "style.css"),
    asset!(STYLE, "stage.css"),
    asset!(STYLE, "views.css"),
    asset!(SCRIPT, "api.js"),
    asset!(SCRIPT, "audit.js"),
    asset!(SCRIPT, "buy.js"),
    asset!(SCRIPT, "cluster.js"),
    asset!(SCRIPT, "dom.js"),
    asset!(SCRIPT, "events.js"),
    asset!(SCRIPT, "faults.js"),
    asset!(SCRIPT, "forms.js"),
    asset!(SCRIPT, "hall.js"),
    asset!(SCRIPT, "lab.js"),
    asset!(SCRIPT, "lane.js"),
    asset!(SCRIPT, "live.js"),
    asset!(SCRIPT, "log-askers.js"),
    asset!(SCRIPT, "log-sale.js"),
    asset!(SCRIPT, "log-window.js"),
    asset!(SCRIPT, "log.js"),
    asset!(SCRIPT, "money.js"),
    asset!(SCRIPT, "notice.js"),
    asset!(SCRIPT, "price.js"),
    asset!(SCRIPT, "rounds.js"),
    asset!(SCRIPT, "sale.js"),
    asset!(SCRIPT, "scene.js"),
    asset!(SCRIPT, "spanish-problems.js"),
    asset!(SCRIPT, "spanish-workbench.js"),
    asset!(SCRIPT, "spanish.js"),
    asset!(SCRIPT, "stage.js"),
    asset!(SCRIPT, "statement.js"),
    asset!(SCRIPT, "steps.js"),
    asset!(SCRIPT, "strategies.js"),
    asset!(SCRIPT, "stream.js"),
    asset!(SCRIPT, "timeline.js"),
    asset!(SCRIPT, "verdicts.js"),
    asset!(SCRIPT, "view.js"),
    asset!(SCRIPT, "vote.js"),
    asset!(SCRIPT, "words.js"),
    asset!(SCRIPT, "workbench.js"),
];
const HTML: &str = "text/html; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
pub(super) const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The decimal places of each currency. Those of the browser differ from ISO 4217, for example for COP.
static CURRENCIES: LazyLock<String> = LazyLock::new(|| {
    let digits: BTreeMap<_, _> = Currency::all().map(|it| (it.code(), it.minor_digits())).collect();
    format!("export const DIGITS = {};\n", json!(digits))
});

/// All strategies, for the menus. A script and not an answer of inventory, so the page has its menus while inventory is down.
static STRATEGIES: LazyLock<String> = LazyLock::new(|| {
    let mut strategies = Strategy::ALL.to_vec();
    // The usual choices come first, and the two mistakes with the lock cluster last.
    strategies.sort_by_key(|strategy| match strategy {
        Strategy::None | Strategy::Process | Strategy::Raft | Strategy::RaftUnfenced | Strategy::Atomic => 0,
        Strategy::RaftEarly | Strategy::RaftGlobal => 2,
        _ => 1,
    });
    let entry = |strategy: Strategy| {
        let label = format!("{strategy}: {}", strategy.summary());
        json!({ "name": strategy, "label": label, "isSafe": strategy.promises() })
    };
    let entries: Vec<_> = strategies.into_iter().map(entry).collect();
    format!("export const STRATEGIES = {};\n", json!(entries))
});

/// The page's routes.
pub(super) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    ["/", "/workbench", "/buy", "/assets/{file}"]
        .into_iter()
        .fold(Router::new().route("/qr.svg", get(qr)), |router, path| router.route(path, get(file)))
}

#[derive(Deserialize)]
struct Stage {
    /// Scheme, host and port in the browser's address bar. Behind a proxy, `Host` may name an address that only the proxy reaches.
    origin: Option<String>,
}

/// Returns the address of `/buy` as a QR code, under the host name by which the stage was opened.
async fn qr(headers: HeaderMap, ApiQuery(stage): ApiQuery<Stage>) -> Result<impl IntoResponse, Problem> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let origin = input::http_url(stage.origin.as_deref().unwrap_or(host))
        .map_err(|why| Problem::invalid("/origin", why))?;
    let code = QrCode::new(format!("{origin}/buy"))
        .map_err(|_| Problem::invalid("/origin", "the address is too long for a QR code"))?;
    let headers = [(header::CONTENT_TYPE, "image/svg+xml"), (header::CACHE_CONTROL, "no-store")];
    Ok((headers, code.render::<svg::Color>().build()))
}

async fn file(uri: Uri) -> Result<impl IntoResponse, Problem> {
    let (media_type, content) = match FILES.iter().find(|(path, ..)| *path == uri.path()) {
        Some(&(_, media_type, content)) => (media_type, content),
        None if uri.path() == "/assets/currencies.js" => (SCRIPT, CURRENCIES.as_str()),
        None if uri.path() == "/assets/strategy-list.js" => (SCRIPT, STRATEGIES.as_str()),
        None => return Err(Problem::not_found("the page has no such file")),
    };
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // A new version of the program may have another page.
        (header::CACHE_CONTROL, "no-cache"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    ];
    Ok((headers, content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_on_the_page_comes_from_elsewhere() {
        for (path, _, content) in FILES {
            for outside in ["http://", "https://", "//cdn", "@import", "url("] {
                let allowed = content.replace("http://www.w3.org/2000/svg", "");
                assert!(!allowed.contains(outside), "{path} contains {outside}");
            }
        }
    }

    #[test]
    fn the_page_asks_for_nothing_that_its_policy_forbids() {
        let served = |path: &str| FILES.iter().any(|(p, ..)| *p == path);
        for (_, _, html) in FILES.iter().filter(|(_, media_type, _)| *media_type == HTML) {
            assert!(!html.contains("<style") && !html.contains(" style="), "inline style");
            assert!(!html.contains("onclick") && !html.contains("<script>"), "inline script");
            for attribute in ["src=\"", "href=\"/assets"] {
                for rest in html.split(attribute).skip(1) {
                    let start = attribute.strip_prefix("href=\"").unwrap_or_default();
                    let path = format!("{start}{}", rest.split('"').next().unwrap_or_default());
                    assert!(served(&path), "{path} is not served");
                }
            }
        }
    }
}
