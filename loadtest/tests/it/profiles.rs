//! Every report with timings names the build profiles of the shop and the load test.

use std::path::Path;

use testkit::repeat_until;

use crate::toy::ToyShop;
use crate::{command, loadtest, report, run};

/// Returns the profile of this build. For the usual profiles, cargo names the folder of the programs after
/// it.
pub(crate) fn own() -> &'static str {
    let folder = Path::new(env!("CARGO_BIN_EXE_loadtest")).parent().unwrap().file_name().unwrap();
    let usual = ["debug", "demo", "release"].into_iter().find(|name| folder == *name);
    usual.unwrap_or(service_kit::profile::NAME)
}

/// Whether the text names these profiles, and then that of the load test. Lines may break anywhere.
pub(crate) fn names(text: &str, shops: &str) -> bool {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    text.contains(&format!("Build profiles: {shops}, load test {}.", own()))
}

/// Returns the output of `throughput`, unless it has served no buyer. A short measurement may consist of one
/// purchase, and that can get a 503 during an election.
async fn measure(command: &mut tokio::process::Command) -> Option<String> {
    let (status, text) = run(command).await;
    assert_ne!(status, crate::stalls::INVARIANT_VIOLATED, "{text}");
    (!text.contains("buyers was served")).then_some(text)
}

#[tokio::test]
async fn a_shop_that_does_not_name_its_profile_is_unknown() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = "compare --strategies raft --capacity 2 --buyers 5 --rounds 1 --no-storm --target";
    let (_, text) = loadtest(&format!("{words} {}", toy.base()), out.path()).await;
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(names(&text, "shop unknown"));
    assert!(names(&page, "shop unknown"));
    assert_eq!(report(out.path())["profiles"], serde_json::json!({ "shop": "unknown", "loadtest": own() }));
}

#[thorough::only]
#[tokio::test]
async fn throughput_names_the_profile_of_each_side() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = "throughput --rounds 1 --seconds 100ms --strategies atomic --measure latency --target";
    let mut command = command(&format!("{words} {}", toy.base()), out.path());
    command.arg("--against").arg(testkit::binary("last-ticket"));
    let text = repeat_until("a buyer is served", async || measure(&mut command).await).await;
    assert!(names(&text, &format!("this unknown, against {}", own())));
}

#[thorough::only]
#[tokio::test]
async fn throughput_starts_a_new_shop_per_round_and_shows_an_error_margin() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let (shop, starts) = (testkit::binary("last-ticket"), out.path().join("starts"));
    // Let a shell write the file: executing it fails (`ETXTBSY`) while this process has it open for writing.
    let write = format!(
        "printf '%s\\n' '#!/bin/sh' 'echo >>starts' 'exec {shop:?} \"$@\"' >counted; chmod +x counted"
    );
    assert_eq!(run(testkit::command("sh").args(["-c", &write]).current_dir(out.path())).await.0, Some(0));
    let words =
        "throughput --rounds 2 --seconds 100ms --strategies atomic --measure latency --against ./counted";
    let mut command = command(&format!("{words} --target {}", toy.base()), out.path());
    let text = repeat_until("a buyer is served", async || {
        std::fs::write(&starts, "").unwrap();
        measure(&mut command).await
    })
    .await;
    assert_eq!(std::fs::read_to_string(starts).unwrap(), "\n\n");
    assert!(text.lines().any(|line| line.starts_with("atomic") && line.contains(" × ± ")));
}
