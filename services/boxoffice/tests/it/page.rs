//! Tests how the box office serves the web page, its assets and the API documentation.

use std::collections::BTreeSet;

use boxoffice::{Config, PageArgs};
use kit_text::Secret;
use serde_json::{Value, json};
use service_kit::args::PresenterArgs;
use ticketing_types::Strategy;

use crate::stub::{BoxOffice, Stub, config};

#[tokio::test]
async fn the_page_and_all_its_parts_are_served_under_a_strict_policy() {
    let presenter = PresenterArgs { presenter_token: Secret::new("no page needs this") };
    let office = BoxOffice::start(Config { presenter, ..config() }).await;

    // Crawl the site from its entry points.
    let mut to_visit = ["/", "/notes", "/explore", "/buy"].map(str::to_owned).to_vec();
    let mut seen = BTreeSet::new();
    while let Some(path) = to_visit.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        let response = office.get(&path).await;
        assert_eq!(response.status(), 200, "{path}");
        let policy = response.headers()["content-security-policy"].to_str().expect("text").to_owned();
        assert!(policy.starts_with("default-src 'none'; script-src 'self'"), "{policy}");
        assert!(!policy.contains("unsafe"), "{policy}");
        assert_eq!(response.headers()["x-content-type-options"], "nosniff");

        let url = response.url().clone();
        let text = response.text().await.expect("text");
        to_visit.extend(referenced_paths(&url, &text));
    }
    assert!(seen.len() >= 10, "{seen:?}");

    let qr_code = office.get("/qr.svg").await.text().await.expect("text");
    assert!(qr_code.contains("<svg"), "{qr_code}");
}

#[tokio::test]
async fn a_guest_who_types_the_address_by_hand_reaches_the_page_for_phones() {
    let presenter = PresenterArgs { presenter_token: Secret::new("no guest knows this") };
    let office = BoxOffice::start(Config { presenter, ..config() }).await;
    for path in ["/buy/", "/Buy", "/BUY/", "/buy.", "/Buy%20"] {
        for query in ["", "?lang=es"] {
            let response = office.get(&format!("{path}{query}")).await;
            assert_eq!(response.status(), 200, "{path}");
            assert!(response.url().as_str().ends_with(&format!("/buy{query}")), "{}", response.url());
        }
    }
    assert_eq!(office.get("/buyer").await.status(), 404);
}

#[tokio::test]
async fn a_folder_replaces_the_page_and_nothing_beside_it_is_served() {
    let parent = tempfile::tempdir().expect("a folder");
    let folder = parent.path().join("page");
    std::fs::create_dir_all(folder.join("explore")).expect("a folder");
    let write = |name: &str, text: &str| std::fs::write(folder.join(name), text).expect("a file");
    let settings = Config { page: PageArgs { page_dir: Some(folder.clone()) }, ..config() };

    // The box office does not start with a folder that has no page.
    let error = boxoffice::start(settings.clone(), Default::default()).await.expect_err("no page");
    assert!(error.to_string().contains("has no explore/explore.html"), "{error}");

    // Edits and new files are served without a restart.
    write("explore/explore.html", "before the edit");
    let office = BoxOffice::start(settings).await;
    for (name, path, media_type) in [
        ("explore/explore.html", "/explore", "text/html; charset=utf-8"),
        ("explore/new.js", "/assets/explore/new.js", "text/javascript; charset=utf-8"),
        ("explore/new.woff2", "/assets/explore/new.woff2", "font/woff2"),
    ] {
        write(name, "edited");
        let response = office.get(path).await;
        assert_eq!(response.headers()["content-type"], media_type);
        assert_eq!(response.text().await.expect("text"), "edited");
    }

    // Only visible files inside the folder are served, with no fallback to the built-in page.
    write("../outside.js", "private");
    write(".hidden.js", "private");
    let outside = parent.path().join("outside.js");
    std::os::unix::fs::symlink(&outside, folder.join("link.js")).expect("a link");
    let unserved_names = [
        "..%2Foutside.js",
        outside.to_str().expect("text"),
        "link.js",
        ".hidden.js",
        "explore", // a folder
        "api.js",  // exists only in the built-in page
        "%00",
    ];
    for name in unserved_names {
        assert_eq!(office.get(&format!("/assets/{name}")).await.status(), 404, "{name}");
    }
}

#[tokio::test]
async fn the_page_gets_each_strategy_with_its_label_and_whether_it_is_safe() {
    // No inventory runs behind this box office.
    let office = BoxOffice::start(config()).await;
    let script = office.get("/assets/strategy-list.js").await.text().await.expect("text");
    let list = script.strip_prefix("export const STRATEGIES = ").and_then(|rest| rest.strip_suffix(";\n"));
    let list: Vec<Value> = serde_json::from_str(list.expect("one constant")).expect("JSON");

    assert_eq!(list.len(), Strategy::ALL.len());
    let position_of =
        |strategy: Strategy| list.iter().position(|entry| entry["name"] == strategy.name()).expect("listed");
    for &strategy in Strategy::ALL {
        assert_eq!(list[position_of(strategy)]["isSafe"], strategy.never_oversells(), "{strategy}");
    }
    assert_eq!(list[0], json!({ "name": "none", "label": "none: no protection", "isSafe": false }));

    let menu_order = "none process raft raft-unfenced atomic optimistic row advisory redis etcd consul \
        raft-early raft-global";
    let positions = menu_order.split(' ').map(|name| position_of(name.parse().expect("a strategy")));
    assert!(positions.is_sorted(), "{script}");
}

#[tokio::test]
async fn behind_a_proxy_the_qr_code_has_the_address_that_the_browser_shows() {
    let office = BoxOffice::start(config()).await;
    let qr_code = office.get("/qr.svg?origin=https%3A%2F%2Fshop.example").await.text().await.expect("text");
    let expected = qrcode::QrCode::new("https://shop.example/buy").expect("the URL fits in a QR code");
    assert_eq!(qr_code, expected.render::<qrcode::render::svg::Color>().build());
}

#[tokio::test]
async fn the_api_of_every_service_can_be_read_here() {
    let inventory = Stub::echo("inventory");
    let office = BoxOffice::start(Config { inventory_urls: vec![inventory.url()], ..config() }).await;
    assert_eq!(office.get_json("/openapi/inventory.json").await["uri"], "/openapi.json");
    assert_eq!(office.get("/openapi/kitchen.json").await.status(), 404);

    let box_office_api = office.get_json("/openapi.json").await;
    for path in ["/v1/topology", "/v1/audit/{event_id}", "/v1/rounds", "/v1/stream"] {
        assert!(box_office_api["paths"].get(path).is_some(), "{path} is not described");
    }

    let docs = office.get("/docs/").await;
    assert_eq!(docs.status(), 200);
    let initializer = office.get("/docs/services/swagger-initializer.js").await.text().await.expect("text");
    assert!(initializer.contains("/openapi/checkout.json"), "{initializer}");
    assert!(initializer.contains(r#""supportedSubmitMethods": []"#), "{initializer}");
    assert!(!initializer.contains("https://"), "{initializer}");
}

/// Returns the paths of the assets that the file at `url` links to, and of the modules that it imports.
fn referenced_paths(url: &reqwest::Url, text: &str) -> Vec<String> {
    let links = quoted_after(text, "src=").chain(quoted_after(text, "href="));
    let assets = links.filter(|link| link.starts_with("/assets"));

    let imports = quoted_after(text, "from ").filter(|import| import.starts_with('.'));
    let modules = imports.map(|import| url.join(&import).expect("a path").path().to_owned());
    assets.chain(modules).collect()
}

/// Returns each double-quoted string that directly follows `marker`.
fn quoted_after<'t>(text: &'t str, marker: &'static str) -> impl Iterator<Item = String> + 't {
    text.split(marker).skip(1).filter_map(|rest| {
        let quoted = rest.strip_prefix('"')?.split('"').next()?;
        Some(quoted.to_owned())
    })
}
