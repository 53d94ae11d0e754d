//! `lockctl` keeps its lock when its wall clock jumps an hour forwards or backwards.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use testkit::{DEADLINE, WallClock, eventually};
use tokio::time::sleep;

use crate::{Shell, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_client_whose_wall_clock_jumps_keeps_its_lock() {
    let shell = Shell::start().await;
    join_all([0, 3_600, -3_600].map(|offset_s| assert_lock_survives_jump(&shell, offset_s))).await;
}

async fn assert_lock_survives_jump(shell: &Shell, offset_s: i64) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let Some(clock) = WallClock::new(&dir.path().join("clock")) else { return };

    // The command keeps writing the time that it sees to a file, until its parent exits.
    let name = format!("gate{offset_s}");
    let time_file = dir.path().join("time");
    let script =
        format!("while kill -0 $PPID 2>/dev/null; do date +%s > {}; sleep 0.2; done", time_file.display());
    let mut command = shell.command(&["lock", &name, "--ttl", "5s", "--", "sh", "-c", &script]);
    command.envs(clock.environment()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut holder = command.spawn().expect("lockctl starts");

    // Start with offset 0, so that the clock jumps only once the command holds the lock.
    for offset_s in [0, offset_s] {
        clock.set(offset_s);
        eventually(DEADLINE, &format!("the clock of the client to be off by {offset_s} s"), async || {
            let timestamp = fs::read_to_string(&time_file).unwrap_or_default();
            WallClock::shows(timestamp.trim().parse().ok()?, offset_s).then_some(())
        })
        .await;
    }

    // Wait longer than the TTL: if the jump affected the session, it would have expired by then.
    sleep(Duration::from_secs(6)).await;
    let exit_status = holder.try_wait().expect("the process can be polled");
    assert!(exit_status.is_none(), "offset {offset_s} s: lockctl has exited");
    let stdout = text(&shell.run(&["show", &name]).await.stdout);
    assert!(stdout.starts_with(&format!("{name} has been held by")), "{stdout}");
}
