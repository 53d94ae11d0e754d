//! `loadtest race` against a shop that redirects its purchases, as Flask does to add a missing slash.

use std::time::Duration;

use super::worker_shop::{Plan, RACY, Shop, Write};
use crate::{exit, for_each_concurrent, has_phrase, loadtest};

const SAFE: Plan = Plan { write: Write::Atomic, race_window: Duration::ZERO, ..RACY };

async fn race(shop: &Shop, path: &str, flags: &str) -> (Option<i32>, String) {
    let args = format!("race {}/{path} --seats 4 --buyers 7 --twice 0 {flags}", shop.origin);
    loadtest(args.trim_end(), "/".as_ref()).await
}

#[tokio::test]
async fn a_purchase_that_is_sent_on_is_no_evidence_and_the_advice_names_its_target() {
    // (the redirect's status, its target, the effect). That route rejects a seat that is not a number.
    let cases = [
        (308, "buy/ana/0", "no longer together"),
        (301, "buy/ana/0", "as a GET"),
        (307, "buy/ana/none", "no longer together"),
    ];
    for_each_concurrent(cases, async |(redirect, target, effect)| {
        let shop = Shop::start(SAFE).await;
        let (status, output) = race(&shop, &format!("redirect/{redirect}/{target}?key=s3cret!"), "").await;

        assert_eq!(status, Some(exit::UNKNOWN), "{output}");
        assert!(has_phrase(&output, &format!("redirected the purchases with {redirect}")), "{output}");
        assert!(has_phrase(&output, effect), "{output}");
        assert!(output.contains(&format!("\n{}/{target}\n", shop.origin)), "{output}");
        assert!(!output.contains("--sold-text") && !output.contains(" ms."), "{output}");
        assert!(!output.contains("s3cret"), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_oversell_behind_a_redirect_still_counts() {
    let shop = Shop::start(RACY).await;
    let (status, output) = race(&shop, "redirect/307/buy/ana/0", "").await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains(&format!("sold {} tickets for 4", shop.sold())), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn rounds_behind_a_redirect_check_the_reset_and_stop_after_the_first() {
    let shop = Shop::start(SAFE).await;
    let flags = format!("--rounds 3 --reset {}/reset", shop.origin);
    let (status, output) = race(&shop, "redirect/308/buy/ana/0", &flags).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(output.contains("Reset check passed") && output.contains("Round 1 of 3:"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_redirected_step_with_a_meeting_point_is_no_evidence_either() {
    let shop = Shop::start(SAFE).await;
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));

    let path = folder.path().join("own-shop.js");
    let step = "buyer.post('/redirect/308/count', '', { tags: { together: 'cart' } });";
    let steps = format!("const shop = {{ prepare(buyer) {{ {step} }},");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("const shop = {", &steps)).unwrap();
    let (status, output) = shop.race(&["--script=own-shop.js"], folder.path()).await;

    assert_eq!(status, exit::UNKNOWN, "{output}");
    assert!(output.contains("redirected the steps with the tag `together` with 308"), "{output}");
}
