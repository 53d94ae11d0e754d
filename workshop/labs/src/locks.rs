//! Labs 9 and 11: several locks at once, and the lock of a program that was killed.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use buyers::{Plan, Progress, RunId, burst};
use lock_client::{ClientConfig, LockClient, LockError};
use ticketing_types::Strategy;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{Harness, fault};
use crate::missed;
use crate::second_half::{heading, not_seen};
use crate::terminal::format_duration;
use crate::words::*;

/// How long a buyer of lab 9 waits for a lock.
const LOCK_WAIT: Duration = Duration::from_secs(2);
/// The session TTL where expiry is not the lab's subject. It is long because a busy machine delays
/// keep-alives.
const SESSION_TTL: Duration = Duration::from_secs(10);
/// The number of events in the second half of lab 9. Each has one buyer.
const EVENTS: u32 = 4;

/// The two session TTLs that lab 11 compares, in seconds.
const SHORT_TTL_S: u64 = 2;
const LONG_TTL_S: u64 = 5;
/// How long the next client of lab 11 waits for the killed holder's lock.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The right option of lab 9: "neither gets both seats".
const GUESS_NEITHER: usize = 3;
/// The right option of lab 11: "until the session of the first program has expired".
const GUESS_UNTIL_EXPIRY: usize = 2;

/// Lab 9: locks in opposite order block each other.
pub(crate) async fn opposite_order(harness: &Harness) -> anyhow::Result<RightGuess> {
    let ana = connect_client(harness, "Ana", SESSION_TTL).await?;
    let ben = connect_client(harness, "Ben", SESSION_TTL).await?;
    let run = RunId::fresh();
    let seat_a = format!("seat/{run}/a");
    let seat_b = format!("seat/{run}/b");
    let only_a = [seat_a.clone()];
    let only_b = [seat_b.clone()];

    // Each buyer locks one seat, and then waits for the other's: a deadlock.
    let (ana_grant, ben_grant) =
        tokio::try_join!(ana.acquire(&only_a, LOCK_WAIT), ben.acquire(&only_b, LOCK_WAIT))?;
    let (ana_second, ben_second) =
        tokio::join!(ana.acquire(&only_b, LOCK_WAIT), ben.acquire(&only_a, LOCK_WAIT));
    let one_by_one = count_served([ana_second.map(drop), ben_second.map(drop)])?;
    tokio::try_join!(ana_grant.release(), ben_grant.release())?;

    // A request for both seats gets all or none, so their order does not matter.
    let lock_both = async |client: &LockClient, seats: [String; 2]| {
        client.acquire(&seats, LOCK_WAIT).await?.release().await
    };
    let results =
        tokio::join!(lock_both(&ana, [seat_a.clone(), seat_b.clone()]), lock_both(&ben, [seat_b, seat_a]));
    let together = count_served(results.into())?;

    let rows = [
        vec![String::new(), harness.text(BUYERS_SERVED)],
        vec![harness.text(ONE_BY_ONE), harness.ratio(one_by_one, 2)],
        vec![harness.text(TOGETHER), harness.ratio(together, 2)],
    ];
    harness.print_table(&rows).await?;
    let is_seen = one_by_one == 0 && together == 2;
    Ok(if is_seen { Ok(GUESS_NEITHER) } else { Err(missed::NO_DEADLOCK) })
}

/// The second half of lab 9: one lock for everything makes all buyers wait.
pub(crate) async fn one_for_everything(harness: &Harness) -> anyhow::Result<Effect> {
    heading(harness, ONE_LOCK).await?;
    harness.print_text(FOUR_EVENTS).await?;

    let per_event = sell_all(harness, Strategy::Raft).await?;
    let global = sell_all(harness, Strategy::RaftGlobal).await?;
    let rows = [
        vec![String::new(), harness.text(BUYERS_SERVED), harness.text(TIME)],
        vec![
            harness.text(LOCK_EACH),
            harness.ratio(per_event.sold, EVENTS),
            format_duration(per_event.duration),
        ],
        vec![harness.text(LOCK_ALL), harness.ratio(global.sold, EVENTS), format_duration(global.duration)],
    ];
    harness.print_table(&rows).await?;

    if per_event.sold != EVENTS as usize || global.sold != EVENTS as usize {
        return not_seen(harness, missed::NO_TICKET).await;
    }
    if global.duration <= per_event.duration {
        return not_seen(harness, missed::NOT_SLOWER).await;
    }
    harness.conclude(&harness.text(WHY_ONE_LOCK_IS_SLOW)).await?;
    Ok(Effect::Seen)
}

/// Counts the buyers who got their locks in time. Fails on any error other than a lock wait timeout.
fn count_served(results: [Result<(), LockError>; 2]) -> Result<usize, LockError> {
    let mut served = 0;
    for result in results {
        match result {
            Ok(()) => served += 1,
            Err(LockError::WaitTimeout) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(served)
}

/// The result of [`sell_all`].
struct Sale {
    sold: usize,
    duration: Duration,
}

/// Sells one ticket of each event, all at the same moment. Each critical section takes 500 ms.
async fn sell_all(harness: &Harness, strategy: Strategy) -> anyhow::Result<Sale> {
    let plan = Plan {
        events: EVENTS,
        capacity: 1,
        buyers: EVENTS,
        storm: None,
        fault: Some(fault("inventory.critical-section", "delay=500ms")?),
        ..Plan::new(RunId::fresh(), strategy)
    };
    harness.shop.prepare(&plan).await?;
    let burst = burst::release(&harness.shop, &plan, &Progress::default()).await;
    let sold = burst.records.iter().filter(|record| record.response.is_completed()).count();
    Ok(Sale { sold, duration: burst.wall })
}

/// Lab 11: a program is killed while it has the lock. The next one waits until the session of the first has
/// expired.
pub(crate) async fn holder_killed(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let (short_wait, long_wait, go_wait) = tokio::join!(
        wait_after_kill(harness, SHORT_TTL_S),
        wait_after_kill(harness, LONG_TTL_S),
        wait_after_kill_in_go(harness)
    );
    let short_wait = short_wait?;
    let long_wait = long_wait?;

    let session =
        |seconds, wait| vec![format!("{} {seconds} s", harness.text(SESSION)), format_duration(wait)];
    let mut rows = vec![
        vec![String::new(), harness.text(NEXT_WAITS)],
        session(SHORT_TTL_S, short_wait),
        session(LONG_TTL_S, long_wait),
    ];
    rows.extend(go_wait.iter().map(|wait| vec!["article.go".to_owned(), format_duration(*wait)]));
    harness.print_table(&rows).await?;

    let is_seen = short_wait > Duration::from_secs(SHORT_TTL_S) / 2 && long_wait > short_wait;
    let right = if is_seen { Ok(GUESS_UNTIL_EXPIRY) } else { Err(missed::UNEXPECTED_WAITS) };
    let effect = quiz.reveal(right).await?;

    // Say why the Go row is missing, except in a container, where the learner cannot install Go.
    if let Err(reason) = go_wait
        && !exercises::plan::is_in_compose()
    {
        harness.conclude(&reason.to_string()).await?;
    }
    Ok(effect)
}

/// Measures how long the next client waits after the holder stops its keep-alives, as if it were killed.
async fn wait_after_kill(harness: &Harness, ttl_s: u64) -> anyhow::Result<Duration> {
    let name = [format!("invoices/{}", RunId::fresh())];
    let killed = connect_client(harness, "killed", Duration::from_secs(ttl_s)).await?;
    let grant = killed.acquire(&name, LOCK_WAIT).await?;
    let _keep_alive_pause = grant.pause_keep_alive();

    let started_at = Instant::now();
    let _grant = connect_client(harness, "next", SESSION_TTL).await?.acquire(&name, TAKEOVER_TIMEOUT).await?;
    Ok(started_at.elapsed())
}

/// Kills `workshop/labs/article.go` while it has the lock, and returns how long its next run waits. If Go is
/// missing, the error says how to install it.
async fn wait_after_kill_in_go(harness: &Harness) -> anyhow::Result<Duration> {
    let folder = tempfile::tempdir()?;
    build_go_program(harness, folder.path()).await?;

    let urls = lock_urls(harness).await?.join(",");
    let start_holder = async || {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut program = Command::new(folder.path().join("article"));
        program.env("LOCK_URLS", &urls).stderr(Stdio::piped());
        program.envs(harness.lock_token.iter().map(|token| ("LOCK_CLIENT_TOKEN", token.expose())));
        let mut program = harness.process_group.spawn(&mut program)?;
        let mut log = BufReader::new(program.stderr.take().context("stderr is a pipe")?).lines();
        loop {
            let line = log.next_line().await?.context("article.go got no lock")?;
            if line.contains("lock acquired") {
                return anyhow::Ok(program);
            }
        }
    };

    start_holder().await?.kill().await?;
    let started_at = Instant::now();
    start_holder().await?;
    Ok(started_at.elapsed())
}

/// Compiles `article.go` to the executable `article` in `folder`.
async fn build_go_program(harness: &Harness, folder: &Path) -> anyhow::Result<()> {
    std::fs::write(folder.join("article.go"), include_str!("../article.go"))?;
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut build = Command::new("go");
    build.args(["build", "article.go"]).current_dir(folder).stderr(Stdio::piped());
    let build = harness.process_group.spawn(&mut build).with_context(|| harness.text(GET_GO))?;
    harness.pager.note(&harness.text(COMPILING)); // the first time, Go also compiles its library
    let build_output = build.wait_with_output().await?;
    ensure!(
        build_output.status.success(),
        "go build article.go: {}",
        String::from_utf8_lossy(&build_output.stderr)
    );
    Ok(())
}

async fn connect_client(harness: &Harness, label: &str, ttl: Duration) -> anyhow::Result<LockClient> {
    let urls = lock_urls(harness).await?;
    let token = harness.lock_token.as_ref().map(|token| token.expose().to_owned());
    let config = ClientConfig { label: label.to_owned(), ttl, token, ..ClientConfig::new(urls) };
    let client = LockClient::connect(config).await?;
    client.check(SESSION_TTL).await.with_context(|| harness.text(NEEDS_LOCK_TOKEN))?;
    Ok(client)
}

async fn lock_urls(harness: &Harness) -> anyhow::Result<Vec<String>> {
    Ok(harness.shop.topology().await?.cluster.nodes.into_iter().map(|member| member.instance.url).collect())
}
