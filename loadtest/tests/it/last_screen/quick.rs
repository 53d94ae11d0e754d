//! The summary and the report of `compare --quick`.

use std::process::Stdio;

use super::{COMPARE, ShopProxy, read_page};
use crate::{command, for_each_concurrent, has_row, repeat_until_contested, run};

fn compare_args(proxy: &ShopProxy) -> String {
    format!("{COMPARE} --buyers 20 --capacity 5 --target {}", proxy.url)
}

#[tokio::test]
async fn the_counts_and_the_result_of_the_database_precede_the_table() {
    let proxy = ShopProxy::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let (_, output) =
        repeat_until_contested(command(&compare_args(&proxy), dir.path()).env("TERM", "xterm")).await;
    let lead = "\nWithout protection, the shop sold 20 tickets for 5 seats; with the lock, 5. A\n\
                conditional update also stopped the race, but retries still need a stable key.\n\
                For when to add a lock, see docs/strategies.md.\n";
    let (_, rest) = output.split_once(lead).expect("the summary's first sentence");
    let (table, notes) = rest.split_once("\n\n").unwrap();

    assert!(has_row(table, "seats oversold (database alone: a conditional update):"));
    assert!(has_row(table, "20 buyers want 5 seats 15 0 0 0"));
    assert!(notes.starts_with("All 80 buyers were served."));
    assert!(!output.contains('\x1b'), "a pipe gets no colors");

    let page = read_page(dir.path());
    assert!(page.contains("The damage in red was intended"));
    assert!(page.contains("<strong>lock alone</strong>"));
    assert!(!page.contains("<strong>raft"));
    assert!(page.contains("<th>no protection<th>lock alone<th>lock + check<th>database alone<"));
}

#[tokio::test]
async fn the_report_lists_chosen_strategies_and_charts_no_cost_of_a_single_safe_one() {
    let proxy = ShopProxy::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{} --strategies none,raft", compare_args(&proxy));
    let (_, output) = repeat_until_contested(&mut command(&args, dir.path())).await;
    assert!(has_row(&output, "Damage is expected with an unsafe strategy:"));

    let page = read_page(dir.path());
    assert!(page.contains("<code>none</code><td>No protection: shows the race condition<td>15\n"));
    assert!(!page.contains("What does a protection cost?"));
    assert!(page.contains(" --strategies &#39;none,raft&#39; --rate 100 --events 1 "));
}

#[tokio::test]
async fn a_terminal_gets_colors_unless_a_variable_disables_them() {
    /// Python code that runs its arguments in a pseudo-terminal.
    const RUN_IN_PTY: &str = "import pty, sys; pty.spawn(sys.argv[1:])";
    let Some(python) = testkit::Tool::PYTHON.since([3, 10]).find() else { return };
    let cases = [("TERM", "xterm", true), ("TERM", "dumb", false), ("NO_COLOR", "1", false)];
    for_each_concurrent(cases, async |(name, value, has_colors)| {
        let proxy = ShopProxy::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let mut command = testkit::command(&python);
        command
            .args(["-c", RUN_IN_PTY, env!("CARGO_BIN_EXE_loadtest")])
            .args(compare_args(&proxy).split(' '));
        command.current_dir(dir.path()).stdin(Stdio::null()).env("TERM", "xterm").env(name, value);
        let (_, output) = run(&mut command).await;
        let (_, table) = output.split_once("seats oversold (").unwrap();

        assert_eq!(table.contains('\x1b'), has_colors, "{name}={value}");
    })
    .await;
}

#[tokio::test]
async fn a_report_inside_the_mount_of_a_container_is_named_by_its_host_path() {
    // (value of `--out`, the path that the output shows)
    let cases = [("mounted/a", "C:/host/a"), ("mounted-not", "mounted-not")];
    for_each_concurrent(cases, async |(folder, shown_path)| {
        let proxy = ShopProxy::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let mount = format!("C:/host:{}/mounted", dir.path().canonicalize().unwrap().display());
        let mut command =
            command(&format!("{} --strategies raft --out {folder}", compare_args(&proxy)), dir.path());
        let (_, output) = run(command.env("LOADTEST_REPORT_MOUNT", mount)).await;

        assert!(output.contains(&format!("\nCharts: {shown_path}/report.html\n")));
        assert!(output.contains(&format!("\nwrote {shown_path}/report.json\n")));
    })
    .await;
}
