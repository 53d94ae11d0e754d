//! A script that the last release's `loadtest race --init` wrote still runs.

use super::payment_shop::{RIGHT, Shop};
use crate::{exit, has_phrase, loadtest};

const ARCHIVE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../services/last-ticket/tests/releases/interface/race.tar.gz");

#[tokio::test]
async fn the_script_of_the_last_release_runs() {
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

    let shop = Shop::start(RIGHT).await;
    let flags = format!("{} {} --rounds 2 --reset {}/reset", shop.flags(), shop.proxy_flag(), shop.origin);
    let args = format!("race {flags} --count-wait 0 --script own-shop.js --report-file race.xml");
    let (status, output) = loadtest(&args, folder.path()).await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(has_phrase(&output, "Lost payment replies caused no extra charge"), "{output}");
}
