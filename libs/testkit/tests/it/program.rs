//! Tests starting, pausing and killing programs.

use testkit::DEADLINE;

fn shell(script: &str) -> testkit::Program {
    let mut command = testkit::command("sh");
    command.args(["-c", script]);
    testkit::Program::spawn("shell", command).unwrap()
}

#[tokio::test]
async fn a_program_says_when_it_is_ready() {
    let mut program = shell("echo starting; echo ready http://127.0.0.1:1; exec sleep 600");
    assert_eq!(program.ready(DEADLINE).await, "http://127.0.0.1:1");
    program.kill().await;
}

#[tokio::test]
#[should_panic(expected = "exited before it was ready")]
async fn a_program_that_ends_early_fails_the_test_at_once() {
    shell("echo no").ready(DEADLINE).await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_paused_program_continues() {
    let mut program = shell("trap 'exit 7' TERM; echo ready go; while :; do sleep 0.05; done");
    program.ready(DEADLINE).await;
    program.pause().await;
    let state = format!("/proc/{}/stat", program.pid().unwrap());
    testkit::eventually(DEADLINE, "the process to be stopped", async || {
        std::fs::read_to_string(&state).ok()?.contains(") T ").then_some(())
    })
    .await;
    program.resume().await;
    assert_eq!(program.terminate(DEADLINE).await.code(), Some(7));
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_dropped_program_is_killed() {
    let program = shell("exec sleep 600");
    let proc = format!("/proc/{}/stat", program.pid().unwrap());
    drop(program);
    testkit::eventually(DEADLINE, "the process to be gone", async || {
        // `Z` (zombie): the process was killed, but not yet reaped.
        let stat = std::fs::read_to_string(&proc).unwrap_or_default();
        (stat.is_empty() || stat.contains(") Z ")).then_some(())
    })
    .await;
}
