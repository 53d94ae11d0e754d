//! A script that the last release's `loadtest race --init` wrote still runs.

use super::payment_shop::{Flow, RIGHT, Shop, Spec};
use crate::{exit, for_each_concurrent, has_phrase, loadtest};

const ARCHIVE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../services/last-ticket/tests/releases/interface/race.tar.gz");

#[tokio::test]
async fn the_script_of_the_last_release_runs_and_rejects_the_flags_that_it_would_ignore() {
    let folder = tempfile::tempdir().unwrap();
    assert!(
        testkit::command("tar")
            .args(["-xzf", ARCHIVE])
            .current_dir(&folder)
            .status()
            .await
            .unwrap()
            .success()
    );

    let cases = [
        ("--rounds 2 --reset SHOP/reset", exit::OK, "No extra charge"),
        ("PROXY", exit::ERROR, "would ignore --payment-proxy"),
        ("--report-file race.xml", exit::ERROR, "would ignore --report-file"),
    ];
    for_each_concurrent(cases, async |(flags, expected_status, message)| {
        let shop = Shop::start(Spec { flow: Flow::Direct, ..RIGHT }).await;
        let flags = flags.replace("SHOP", &shop.origin).replace("PROXY", &shop.proxy_flag());
        let args = format!("race {} --count-wait 0 --script own-shop.js {flags}", shop.flags());
        let (status, output) = loadtest(&args, folder.path()).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(has_phrase(&output, message), "{output}");
    })
    .await;
}
