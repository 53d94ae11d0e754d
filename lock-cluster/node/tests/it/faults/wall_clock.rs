//! Nodes whose wall clocks jump by an hour. (`lockctl` has the same test for a client.)

use std::fs;
use std::path::Path;
use std::time::Duration;

use testkit::WallClock;

use super::Cluster;
use super::raw_session::{RawSession, client, until_free};
use crate::cluster::{EXPIRES_WITHIN, WAIT};

const TTL: Duration = Duration::from_secs(3);
/// The TTL of the session that is kept alive.
const TTL_LIVING: Duration = Duration::from_secs(30);

/// The simulation's `no_wall_clock_is_read` checks the same in the source code.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_wall_clock_jumps_ends_no_live_session_and_keeps_no_dead_one() {
    let dir = tempfile::tempdir().unwrap();
    let clocks: Option<Vec<_>> = (0..3).map(|at| WallClock::new(&dir.path().join(format!("{at}")))).collect();
    let Some(clocks) = clocks else { return };
    let cluster = Cluster::start_with(|at| {
        let mut environment = clocks[at].environment();
        environment.push(("RUST_LOG".to_owned(), "info,service_kit=debug".to_owned()));
        environment
    })
    .await;
    let living = client(&cluster, "living", TTL_LIVING).await;
    let grant = living.acquire(&["own".to_owned()], WAIT).await.unwrap();

    for offset_s in [3_600, -3_600, 0] {
        let leader = cluster.leader().await;
        let dead = RawSession::open(&cluster, TTL).await;
        let (status, _) = dead.acquire("dead", Duration::ZERO).await;
        assert!(status.is_success(), "{status}");
        clocks[leader].set(offset_s);
        let lived = until_free(&cluster, "dead", EXPIRES_WITHIN).await - dead.opened;
        assert!(lived >= TTL, "offset {offset_s} s: the session ended early, after {lived:?}");
        assert!(!grant.is_lost(), "offset {offset_s} s: a live session was lost");
        let logged_s = last_logged_s(&cluster.log(leader)).expect("the node logs its answers");
        assert!(WallClock::shows(logged_s, offset_s), "the clock of the leader did not jump");
    }
    grant.release().await.unwrap();
}

/// Returns the time of the last log line, in Unix seconds.
fn last_logged_s(log: &Path) -> Option<i64> {
    let text = String::from_utf8_lossy(&fs::read(log).ok()?).into_owned();
    let stamp = |line: &str| {
        let (_, time) = line.split_once(r#""timestamp":""#)?;
        let time = time.get(.."2026-01-01T00:00:00".len())?;
        let time = chrono::NaiveDateTime::parse_from_str(time, "%Y-%m-%dT%H:%M:%S").ok()?;
        Some(time.and_utc().timestamp())
    };
    text.lines().rev().find_map(stamp)
}
