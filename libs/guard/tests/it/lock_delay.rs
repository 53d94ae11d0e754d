//! Consul's lock-delay: a key stays unavailable for a while after another client's session is invalidated.

use std::fs;
use std::time::{Duration, Instant};

use guard::{Entry, GuardError, LockServerArgs};
use serde_json::json;
use testkit::{DEADLINE, LockServer, send};
use ticketing_types::Strategy;

use crate::servers::guards_for;
use crate::stalls::enter_retrying;

const KEY: &str = "event/a";

/// Starts a lock-delay of `delay` on [`KEY`], and then requests that lock.
async fn enter_during_lock_delay(
    server: &LockServer,
    delay: &str,
    wait: Duration,
) -> Result<Entry, GuardError> {
    let guards = guards_for(LockServerArgs { consul_url: Some(server.url()), ..LockServerArgs::default() });
    let http = testkit::http_client();
    let put = |path: &str| http.put(format!("{}/v1/{path}", server.url()));

    // Act as another client, whose session is destroyed while it holds the key.
    let created = send(put("session/create").json(&json!({ "LockDelay": delay }))).await;
    let session = created.body["ID"].as_str().expect("a session");
    assert_eq!(send(put(&format!("kv/{KEY}?acquire={session}"))).await.body, true);
    send(put(&format!("session/destroy/{session}"))).await.is(200);

    enter_retrying(&guards, Strategy::Consul, &[KEY.to_owned()], wait).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_waits_out_a_lock_delay_and_pauses_between_attempts() {
    let log_dir = tempfile::tempdir().unwrap();
    let flags = format!("-log-level warn -log-file {}/", log_dir.path().display());
    let Some(server) = LockServer::start_with("consul", &flags).await else { return };

    let started_at = Instant::now();
    let attempts = testkit::repeat_until("an attempt during the lock-delay", async || {
        drop(enter_during_lock_delay(&server, "2s", DEADLINE).await.expect("the lock"));

        // Consul logs a warning for each attempt that it rejects.
        let log_file = fs::read_dir(&log_dir).unwrap().next().expect("a log file").unwrap().path();
        let attempts = fs::read_to_string(log_file).unwrap().matches("due to lock-delay").count();
        (attempts > 0).then_some(attempts)
    })
    .await;

    // The client waits 250 ms between attempts, so it stays below five per second.
    let attempts_max = 5.0 * started_at.elapsed().as_secs_f64();
    assert!(attempts as f64 <= attempts_max, "{attempts} attempts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lock_delay_that_outlasts_the_wait_is_a_lock_wait_timeout() {
    let Some(server) = LockServer::start("consul").await else { return };
    let entered = enter_during_lock_delay(&server, "60s", Duration::from_secs(1)).await;
    assert_eq!(entered.map(drop), Err(GuardError::WaitTimeout));
}
