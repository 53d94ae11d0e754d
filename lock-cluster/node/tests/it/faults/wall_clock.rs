//! Nodes whose wall clocks jump by an hour. (`lockctl` has the same test for a client.)
//!
//! Session expiry must not depend on the wall clock: a session with keep-alives survives each jump, and one
//! without them still expires, but not before its TTL.

use std::fs;
use std::path::Path;
use std::time::Duration;

use testkit::WallClock;

use super::Cluster;
use super::raw_session::{RawSession, client, until_free};
use crate::cluster::{EXPIRY_TIMEOUT, WAIT};

/// The TTL of the sessions that get no keep-alives.
const DEAD_TTL: Duration = Duration::from_secs(3);
/// The TTL of the session that is kept alive.
const LIVE_TTL: Duration = Duration::from_secs(30);
const HOUR_S: i64 = 3_600;

/// The simulation's `only_a_restore_reads_the_wall_clock` checks the same in the source code.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_node_whose_wall_clock_jumps_ends_no_live_session_and_keeps_no_dead_one() {
    let dir = tempfile::tempdir().unwrap();
    let clocks: Option<Vec<_>> = (0..3).map(|at| WallClock::new(&dir.path().join(format!("{at}")))).collect();

    // Without `libfaketime`, the test is reported as skipped.
    let Some(clocks) = clocks else { return };
    let cluster = Cluster::start_with(|at| {
        let mut environment = clocks[at].environment();

        // Log each response, so that the log has a recent timestamp.
        environment.push(("RUST_LOG".to_owned(), "info,service_kit=debug".to_owned()));
        environment
    })
    .await;
    let live_client = client(&cluster, "living", LIVE_TTL).await;
    let grant = live_client.acquire(&["own".to_owned()], WAIT).await.unwrap();

    for offset_s in [HOUR_S, -HOUR_S, 0] {
        let leader = cluster.leader().await;
        let dead_session = RawSession::open(&cluster, DEAD_TTL).await;
        let (status, _) = dead_session.acquire("dead", Duration::ZERO).await;
        assert!(status.is_success(), "{status}");

        clocks[leader].set(offset_s);
        let lifetime = until_free(&cluster, "dead", EXPIRY_TIMEOUT).await - dead_session.opened_at;
        assert!(lifetime >= DEAD_TTL, "offset {offset_s} s: the session ended early, after {lifetime:?}");
        assert!(!grant.is_lost(), "offset {offset_s} s: a live session was lost");

        // Check that the jump has really reached the node.
        let logged_s = last_logged_s(&cluster.log_file(leader)).expect("the node logs its responses");
        assert!(WallClock::shows(logged_s, offset_s), "the clock of the leader did not jump");
    }
    grant.release().await.unwrap();
}

/// Returns the time of the last log line, in Unix seconds.
fn last_logged_s(log: &Path) -> Option<i64> {
    let text = String::from_utf8_lossy(&fs::read(log).ok()?).into_owned();
    let parse_timestamp = |line: &str| {
        let (_, time) = line.split_once(r#""timestamp":""#)?;
        let time = time.get(.."2026-01-01T00:00:00".len())?;
        Some(format!("{time}Z").parse::<timestamp::Timestamp>().ok()?.unix_seconds())
    };
    text.lines().rev().find_map(parse_timestamp)
}
