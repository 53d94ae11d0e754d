//! A client whose wall clock jumps by an hour.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use testkit::{DEADLINE, WallClock, eventually};
use tokio::time::sleep;

use crate::{Shell, text};

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_whose_wall_clock_jumps_keeps_its_lock() {
    let shell = Shell::start().await;
    join_all([0, 3_600, -3_600].map(|offset_s| keeps_its_lock(&shell, offset_s))).await;
}

async fn keeps_its_lock(shell: &Shell, offset_s: i64) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let Some(clock) = WallClock::new(&dir.path().join("clock")) else { return };
    let (name, shown) = (format!("gate{offset_s}"), dir.path().join("shown"));
    let script =
        format!("while kill -0 $PPID 2>/dev/null; do date +%s > {}; sleep 0.2; done", shown.display());
    let mut command = shell.command(&["lock", &name, "--ttl", "5s", "--", "sh", "-c", &script]);
    command.envs(clock.environment()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut client = command.spawn().expect("it runs");

    // Start with offset 0, so that the clock jumps only once the command holds the lock.
    for offset_s in [0, offset_s] {
        clock.set(offset_s);
        eventually(DEADLINE, &format!("the clock of the client to be off by {offset_s} s"), async || {
            let shown = fs::read_to_string(&shown).unwrap_or_default();
            WallClock::shows(shown.trim().parse().ok()?, offset_s).then_some(())
        })
        .await;
    }
    // Wait longer than the TTL: if the jump affected the session, it would have expired by then.
    sleep(Duration::from_secs(6)).await;
    assert!(client.try_wait().expect("it can be waited for").is_none(), "offset {offset_s} s: it gave up");
    let lock = text(&shell.run(&["show", &name]).await.stdout);
    assert!(lock.starts_with(&format!("{name} has been held by")), "{lock}");
}
