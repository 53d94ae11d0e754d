//! Tests [`testkit::Program`], which starts, pauses and kills child processes. Shell scripts stand in for the
//! services, which print `ready <url>` once they have started.

use testkit::DEADLINE;

fn spawn_shell(script: &str) -> testkit::Program {
    let mut command = testkit::command("sh");
    command.args(["-c", script]);
    testkit::Program::spawn("shell", command).unwrap()
}

#[tokio::test]
async fn a_program_says_when_it_is_ready() {
    let mut program = spawn_shell("echo starting; echo ready http://127.0.0.1:1; exec sleep 600");
    assert_eq!(program.ready(DEADLINE).await, "http://127.0.0.1:1");
    program.kill().await;
}

#[tokio::test]
#[should_panic(expected = "exited before it was ready")]
async fn a_program_that_ends_early_fails_the_test_at_once() {
    spawn_shell("echo no").ready(DEADLINE).await;
}

#[tokio::test]
async fn a_paused_program_continues() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let mut program = spawn_shell("trap 'exit 7' TERM; echo ready go; while :; do sleep 0.05; done");
    program.ready(DEADLINE).await;

    program.pause().await;
    let stat_path = format!("/proc/{}/stat", program.pid().unwrap());
    testkit::eventually(DEADLINE, "the process to be stopped", async || {
        // `T`: the process was stopped by a signal.
        let stat = std::fs::read_to_string(&stat_path).ok()?;
        stat.contains(") T ").then_some(())
    })
    .await;

    // The exit code comes from the trap, which proves that the script is running again.
    program.resume().await;
    assert_eq!(program.terminate(DEADLINE).await.code(), Some(7));
}

#[tokio::test]
async fn a_dropped_program_is_killed() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let program = spawn_shell("exec sleep 600");
    let stat_path = format!("/proc/{}/stat", program.pid().unwrap());

    drop(program);

    testkit::eventually(DEADLINE, "the process to be gone", async || {
        // `Z` (zombie): the process was killed, but not yet reaped.
        let stat = std::fs::read_to_string(&stat_path).unwrap_or_default();
        (stat.is_empty() || stat.contains(") Z ")).then_some(())
    })
    .await;
}
