//! Every report with timings names the build profiles of the shop and the load test.

use std::path::Path;

use testkit::repeat_until;

use crate::toy::ToyShop;
use crate::{command, exit, has_phrase, loadtest, read_report, run};

/// Returns the profile of this build. For the usual profiles, that is the name of the output folder.
pub(crate) fn current() -> &'static str {
    let folder = Path::new(env!("CARGO_BIN_EXE_loadtest")).parent().unwrap().file_name().unwrap();
    let usual = ["debug", "demo", "release"].into_iter().find(|name| folder == *name);
    usual.unwrap_or(service_kit::profile::NAME)
}

/// Whether `text` lists `shops` (such as `shop debug`), and then the load test's profile.
pub(crate) fn are_listed(text: &str, shops: &str) -> bool {
    has_phrase(text, &format!("Build profiles: {shops}, load test {}.", current()))
}

/// Returns the output of `throughput`, unless it has served no buyer. A short measurement may consist of one
/// purchase, and that can get a 503 during an election.
async fn measure(command: &mut tokio::process::Command) -> Option<String> {
    let (status, output) = run(command).await;
    assert_ne!(status, Some(exit::VIOLATION), "{output}");
    (!output.contains("buyers was served")).then_some(output)
}

#[tokio::test]
async fn a_shop_that_does_not_name_its_profile_is_unknown() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --strategies raft --capacity 2 --buyers 5 --rounds 1 --no-storm --target";
    let (_, output) = loadtest(&format!("{args} {}", toy.base()), dir.path()).await;
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();

    assert!(are_listed(&output, "shop unknown"));
    assert!(are_listed(&page, "shop unknown"));
    assert_eq!(
        read_report(dir.path())["profiles"],
        serde_json::json!({ "shop": "unknown", "loadtest": current() })
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn throughput_names_the_profile_of_each_side() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "throughput --rounds 1 --seconds 100ms --strategies atomic --measure latency --target";
    let mut command = command(&format!("{args} {}", toy.base()), dir.path());
    command.arg("--against").arg(testkit::binary("last-ticket"));
    let output = repeat_until("a buyer is served", async || measure(&mut command).await).await;

    assert!(are_listed(&output, &format!("this unknown, against {}", current())));
}

#[tokio::test]
#[ignore = "slow"]
async fn throughput_starts_a_new_shop_per_round_and_shows_an_error_margin() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let shop = testkit::binary("last-ticket");
    let starts = dir.path().join("starts");

    // The wrapper `counted` appends an empty line to `starts` each time it starts the shop.
    // Let a shell write the file: executing it fails (`ETXTBSY`) while this process has it open for writing.
    let write_wrapper = format!(
        "printf '%s\\n' '#!/bin/sh' 'echo >>starts' 'exec {shop:?} \"$@\"' >counted; chmod +x counted"
    );
    let (status, _) = run(testkit::command("sh").args(["-c", &write_wrapper]).current_dir(dir.path())).await;
    assert_eq!(status, Some(0));

    let args =
        "throughput --rounds 2 --seconds 100ms --strategies atomic --measure latency --against ./counted";
    let mut command = command(&format!("{args} --target {}", toy.base()), dir.path());
    let output = repeat_until("a buyer is served", async || {
        std::fs::write(&starts, "").unwrap();
        measure(&mut command).await
    })
    .await;
    assert_eq!(std::fs::read_to_string(starts).unwrap(), "\n\n");
    assert!(output.lines().any(|line| line.starts_with("atomic") && line.contains(" × ± ")));
}
