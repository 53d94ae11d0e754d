//! The summary and the report of `compare --quick`.

use std::process::Stdio;

use super::{COMPARE, ShopProxy, page};
use crate::{command, for_each_at_once, repeat_until_contested, run};

fn words(proxy: &ShopProxy) -> String {
    format!("{COMPARE} --buyers 20 --capacity 5 --target {}", proxy.url)
}

#[tokio::test]
async fn the_counts_precede_the_table_and_the_report_charts_no_cost_of_a_single_strategy() {
    let proxy = ShopProxy::start(None).await;
    let out = tempfile::tempdir().unwrap();
    let (_, text) = repeat_until_contested(command(&words(&proxy), out.path()).env("TERM", "xterm")).await;
    let lead = "\nWithout a lock, the shop sold 20 tickets for 5 seats; with the lock, 5.\n\n";
    let (_, rest) = text.split_once(lead).expect("the lead");
    let (table, notes) = rest.split_once("\n\n").unwrap();
    assert!(table.contains("20 buyers want 5 seats"));
    assert!(notes.starts_with("Damage is expected with an unsafe strategy"));
    assert!(!text.contains('\x1b'), "a pipe gets no colors");

    let page = page(out.path());
    assert!(!page.contains("What does a protection cost?"));
    assert!(page.contains(" throughput --strategies raft,atomic --charge-strategy unique</code>"));
}

#[tokio::test]
async fn a_terminal_gets_colors_unless_a_variable_disables_them() {
    const TERMINAL: &str = "import pty, sys; pty.spawn(sys.argv[1:])";
    let Some(python) = testkit::Tool::PYTHON.since([3, 10]).find() else { return };
    let cases = [("TERM", "xterm", true), ("TERM", "dumb", false), ("NO_COLOR", "1", false)];
    for_each_at_once(cases, async |(name, value, has_colors)| {
        let proxy = ShopProxy::start(None).await;
        let out = tempfile::tempdir().unwrap();
        let mut command = testkit::command(&python);
        command.args(["-c", TERMINAL, env!("CARGO_BIN_EXE_loadtest")]).args(words(&proxy).split(' '));
        command.current_dir(out.path()).stdin(Stdio::null()).env("TERM", "xterm").env(name, value);
        let (_, text) = run(&mut command).await;
        let (_, table) = text.split_once("seats oversold:").unwrap();
        assert_eq!(table.contains('\x1b'), has_colors, "{name}={value}");
    })
    .await;
}

#[tokio::test]
async fn a_report_inside_the_mount_of_a_container_is_named_by_its_host_path() {
    let cases = [("mounted/a", "C:/host/a"), ("mounted-not", "mounted-not")];
    for_each_at_once(cases, async |(folder, shown)| {
        let proxy = ShopProxy::start(None).await;
        let out = tempfile::tempdir().unwrap();
        let mount = format!("C:/host:{}/mounted", out.path().canonicalize().unwrap().display());
        let mut command = command(&format!("{} --strategies raft --out {folder}", words(&proxy)), out.path());
        let (_, text) = run(command.env("LOADTEST_REPORT_MOUNT", mount)).await;
        assert!(text.contains(&format!("\nCharts: {shown}/report.html\n")));
        assert!(text.contains(&format!("\nwrote {shown}/report.json\n")));
    })
    .await;
}
