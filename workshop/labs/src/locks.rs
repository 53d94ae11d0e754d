//! Labs 9 and 11: several locks at once, and the lock of a program that was killed.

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
use crate::terminal::time;
use crate::words::*;

/// How long a cart of lab 9 waits for its second seat.
const WAIT: Duration = Duration::from_secs(2);
/// The session TTL where expiry is not the lab's subject. It is long because a busy machine delays
/// keep-alives.
const TTL: Duration = Duration::from_secs(10);
/// Events of lab 9, each with one buyer.
const EVENTS: u32 = 4;

/// Lab 9: locks in opposite order block each other.
pub(crate) async fn opposite_order(harness: &Harness) -> anyhow::Result<RightGuess> {
    let ana = client(harness, "Ana", TTL).await?;
    let ben = client(harness, "Ben", TTL).await?;
    let run = RunId::fresh();
    let a = format!("seat/{run}/a");
    let b = format!("seat/{run}/b");
    let only_a = [a.clone()];
    let only_b = [b.clone()];

    let first = tokio::try_join!(ana.acquire(&only_a, WAIT), ben.acquire(&only_b, WAIT))?;
    let second = tokio::join!(ana.acquire(&only_b, WAIT), ben.acquire(&only_a, WAIT));
    let one_by_one = finished([second.0.map(drop), second.1.map(drop)])?;
    tokio::try_join!(first.0.release(), first.1.release())?;

    let cart =
        async |client: &LockClient, seats: [String; 2]| client.acquire(&seats, WAIT).await?.release().await;
    let both = tokio::join!(cart(&ana, [a.clone(), b.clone()]), cart(&ben, [b, a]));
    let together = finished(both.into())?;

    let rows = [
        vec![String::new(), harness.say(FINISHED)],
        vec![harness.say(ONE_BY_ONE), harness.of(one_by_one, 2)],
        vec![harness.say(TOGETHER), harness.of(together, 2)],
    ];
    harness.table(&rows).await?;
    Ok((one_by_one == 0 && together == 2).then_some(3).ok_or(missed::NO_DEADLOCK))
}

/// The second half of lab 9: one lock for everything makes all buyers wait.
pub(crate) async fn one_for_everything(harness: &Harness) -> anyhow::Result<Effect> {
    heading(harness, ONE_LOCK).await?;
    harness.tell(FOUR_EVENTS).await?;
    let (sold_each, took_each) = sell_all(harness, Strategy::Raft).await?;
    let (sold_all, took_all) = sell_all(harness, Strategy::RaftGlobal).await?;
    let rows = [
        vec![String::new(), harness.say(FINISHED), harness.say(TIME)],
        vec![harness.say(LOCK_EACH), harness.of(sold_each, EVENTS), time(took_each)],
        vec![harness.say(LOCK_ALL), harness.of(sold_all, EVENTS), time(took_all)],
    ];
    harness.table(&rows).await?;
    if [sold_each, sold_all] != [EVENTS as usize; 2] {
        return not_seen(harness, missed::NO_TICKET).await;
    }
    if took_all <= took_each {
        return not_seen(harness, missed::NOT_SLOWER).await;
    }
    harness.conclude(&harness.say(LOCK_LITTLE)).await?;
    Ok(Effect::Seen)
}

/// Counts the carts that got their locks in time.
fn finished(carts: [Result<(), LockError>; 2]) -> Result<usize, LockError> {
    carts.into_iter().try_fold(0, |count, cart| match cart {
        Ok(()) => Ok(count + 1),
        Err(LockError::WaitTimeout) => Ok(count),
        Err(error) => Err(error),
    })
}

/// Sells one ticket of each event, all at the same moment. Each critical section takes 500 ms.
async fn sell_all(harness: &Harness, strategy: Strategy) -> anyhow::Result<(usize, Duration)> {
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
    Ok((burst.records.iter().filter(|record| record.answer.is_completed()).count(), burst.wall))
}

/// Lab 11: a program is killed while it has the lock. The next one waits until the session of the first has
/// expired.
pub(crate) async fn holder_killed(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let (short, long, in_go) =
        tokio::join!(next_waits(harness, 2), next_waits(harness, 5), next_waits_in_go(harness));
    let short = short?;
    let long = long?;
    let session = |seconds, wait| vec![format!("{} {seconds} s", harness.say(SESSION)), time(wait)];
    let mut rows = vec![vec![String::new(), harness.say(NEXT_WAITS)], session(2, short), session(5, long)];
    rows.extend(in_go.iter().map(|wait| vec!["article.go".to_owned(), time(*wait)]));
    harness.table(&rows).await?;
    let is_seen = short > Duration::from_secs(1) && long > short;
    let effect = quiz.answer(is_seen.then_some(2).ok_or(missed::OTHER_WAITS)).await?;
    // A container would not find the Go that the learner installs.
    if let Err(reason) = in_go
        && !exercises::plan::is_in_compose()
    {
        harness.conclude(&reason.to_string()).await?;
    }
    Ok(effect)
}

/// Measures how long the next client waits after the holder stops its keep-alives, as if it were killed.
async fn next_waits(harness: &Harness, seconds: u64) -> anyhow::Result<Duration> {
    let name = [format!("invoices/{}", RunId::fresh())];
    let killed = client(harness, "killed", Duration::from_secs(seconds)).await?;
    let grant = killed.acquire(&name, WAIT).await?;
    let _silence = grant.pause_keep_alive();
    let begun = Instant::now();
    let _grant = client(harness, "next", TTL).await?.acquire(&name, Duration::from_secs(30)).await?;
    Ok(begun.elapsed())
}

/// Kills `workshop/labs/article.go` while it has the lock, and returns how long its next run waits. The error
/// says what to install.
async fn next_waits_in_go(harness: &Harness) -> anyhow::Result<Duration> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("article.go"), include_str!("../article.go"))?;
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut build = Command::new("go");
    build.args(["build", "article.go"]).current_dir(folder.path()).stderr(Stdio::piped());
    let build = harness.tether.spawn(&mut build).with_context(|| harness.say(GET_GO))?;
    harness.pager.note(&harness.say(COMPILING)); // the first time, Go also compiles its library
    let built = build.wait_with_output().await?;
    ensure!(built.status.success(), "go build article.go: {}", String::from_utf8_lossy(&built.stderr));
    let urls = lock_urls(harness).await?.join(",");
    let lock = async || {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut program = Command::new(folder.path().join("article"));
        program.env("LOCK_URLS", &urls).stderr(Stdio::piped());
        program.envs(harness.lock_token.iter().map(|token| ("LOCK_CLIENT_TOKEN", token.expose())));
        let mut program = harness.tether.spawn(&mut program)?;
        let mut log = BufReader::new(program.stderr.take().context("stderr is a pipe")?).lines();
        while !log.next_line().await?.context("article.go got no lock")?.contains("lock acquired") {}
        anyhow::Ok(program)
    };
    lock().await?.kill().await?;
    let begun = Instant::now();
    lock().await?;
    Ok(begun.elapsed())
}

/// Connects a lock client with this session TTL.
async fn client(harness: &Harness, label: &str, ttl: Duration) -> anyhow::Result<LockClient> {
    let urls = lock_urls(harness).await?;
    let token = harness.lock_token.as_ref().map(|token| token.expose().to_owned());
    let config = ClientConfig { label: label.to_owned(), ttl, token, ..ClientConfig::new(urls) };
    let client = LockClient::connect(config).await?;
    client.check(TTL).await.with_context(|| harness.say(NO_LOCK_NODES))?;
    Ok(client)
}

async fn lock_urls(harness: &Harness) -> anyhow::Result<Vec<String>> {
    let topology = harness.shop.topology().await?;
    let nodes = topology["cluster"]["nodes"].as_array().into_iter().flatten();
    Ok(nodes.filter_map(|node| node["url"].as_str().map(str::to_owned)).collect())
}
