//! Each lab has a "By hand" block: shell commands that repeat its experiment. These tests run the blocks in
//! bash, against a shop that requires tokens. Both languages have the same commands.

use std::path::Path;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, Uri};
use exercises::plan;
use tokio::process::Command;

use super::{TOKENS, run_lab, shop_with_tokens};
use crate::support::AllInOne;

/// Fragments of the expected output, by lab number. `000` is curl's status for no response. Labs 4 and 7 come
/// last, because they disrupt the lock cluster. Blocks of unlisted labs only have to succeed.
const EXPECTED_OUTPUT: &[(usize, &[&str])] = &[
    (1, &["none: sold "]),
    (2, &["instances 1: held 10\n", "instances 2: held "]),
    (
        3,
        &[
            "process: sold ",
            "raft-unfenced: sold 10 of 10",
            "raft-80ms: 201",
            "atomic-80ms: 201",
            " per second",
        ],
    ),
    (8, &["raft-early: sold ", "raft-unfenced: sold 10 of 10"]),
    (12, &["none: sold 2, double_charged 1", "raft-unfenced: sold 1, double_charged 0"]),
    (6, &["fresh: sold 1, double_charged 1", "stable: sold 1, double_charged 0"]),
    (9, &["ana A: 201", "ben B: 201", "ana B: 503", "ben A: 503", "raft-global 4: 201"]),
    (10, &["ana: 000", "ana: 201", "total: sold 1, double_charged 0"]),
    (11, &["ana: 201", "ben: 201"]),
    (
        5,
        &[
            "raft-unfenced, ben with delay=0s: sold 2",
            "raft-unfenced, ben with delay=7s: sold 2",
            "raft, ben with delay=0s: sold 1",
            "raft, ben with delay=7s: sold 1",
        ],
    ),
    (4, &["eva: 201"]),
    (7, &["ana: 201", "ben: 000", "total: sold "]),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn every_block_succeeds_with_the_tokens_and_fails_without_them() {
    if !crate::support::console::can_paste() {
        return;
    }
    let (shop, url) = shop_with_tokens().await;

    // `isolation.rs` runs the block of lab 13.
    let unlisted_labs =
        plan::labs().filter(|lab| *lab != 13 && EXPECTED_OUTPUT.iter().all(|(number, _)| number != lab));
    let mut cases: Vec<(usize, &[&str])> = Vec::new();
    for number in unlisted_labs {
        cases.push((number, &[]));
    }
    cases.extend(EXPECTED_OUTPUT);

    for (number, expected_lines) in cases {
        // Without tokens, a block must fail rather than print results left by earlier blocks.
        let without_tokens = block(number, &shop, &url).output().await.unwrap();
        let stderr = String::from_utf8_lossy(&without_tokens.stderr);
        assert!(stderr.contains("401"), "lab {number}: {without_tokens:?}");
        assert!(stderr.contains("Set PRESENTER_TOKEN"), "lab {number}: {without_tokens:?}");
        assert!(!without_tokens.status.success(), "lab {number}: {without_tokens:?}");
        assert!(without_tokens.stdout.is_empty(), "lab {number}: {without_tokens:?}");

        let output = block(number, &shop, &url).envs(TOKENS).output().await.unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        eprintln!("lab {number}:\n{printed}{}", String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "lab {number}: {output:?}");
        for line in expected_lines {
            assert!(printed.contains(line), "lab {number} lacks {line:?}: {output:?}");
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_block_accepts_an_address_copied_from_a_browser() {
    if !crate::support::console::can_paste() {
        return;
    }
    let (shop, url) = shop_with_tokens().await;
    for page in ["/#opening", "/explore?lang=es#log"] {
        let output = block(1, &shop, &format!("{url}{page}")).envs(TOKENS).output().await.unwrap();
        assert!(output.status.success(), "{page}: {output:?}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lab_and_its_block_keep_a_proxy_prefix_that_has_the_name_of_a_page() {
    if !crate::support::console::can_paste() {
        return;
    }
    let shop = AllInOne::on_sqlite().await;
    let url = proxy_under_buy(shop.api.shop.clone()).await;

    let output = block(6, &shop, &url).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    let lab = move || run_lab(&["6", "--guess", "1", "--target", &url]);
    let output = tokio::task::spawn_blocking(lab).await.unwrap();
    assert!(output.status.success(), "{output:?}");
    shop.stop().await;
}

/// Starts a reverse proxy that serves the shop under `/buy`, and returns that URL.
async fn proxy_under_buy(shop: buyers::Shop) -> String {
    let forward = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| async move {
        let request = shop.http().request(method, format!("{}{uri}", shop.base()));
        let response = request.headers(headers).body(body).send().await.unwrap();
        (response.status(), response.headers().clone(), response.bytes().await.unwrap())
    };
    let routes = Router::new().nest("/buy", Router::new().fallback(forward));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/buy", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    url
}

/// Returns a bash command that runs a lab's block against `shop`, whose data folder replaces the default one.
pub(super) fn block(number: usize, shop: &AllInOne, url: &str) -> Command {
    let script = String::from_utf8(run_lab(&[&number.to_string(), "--commands"]).stdout).unwrap();
    let script = script.replace(".last-ticket", shop.data_dir().to_str().unwrap());
    let bin_dir = Path::new(env!("CARGO_BIN_EXE_last-ticket")).parent().unwrap();

    let mut bash = testkit::command("bash");
    bash.args(["-c", &script]).env("LAB_TARGET", url).current_dir(shop.data_dir());
    bash.env("PATH", format!("{}:{}", bin_dir.display(), std::env::var("PATH").unwrap()));
    bash
}
