//! Consul's lock-delay: a key stays unavailable for a while after another client's session is invalidated.

use std::fs;
use std::time::{Duration, Instant};

use guard::{Entry, GuardError, RivalArgs};
use serde_json::json;
use testkit::{DEADLINE, LockServer, send};
use ticketing_types::Strategy;

use crate::servers::guards;
use crate::stalls::enter_retrying;

const KEY: &str = "event/a";

async fn enter_during_lock_delay(
    server: &LockServer,
    delay: &str,
    wait: Duration,
) -> Result<Entry, GuardError> {
    let guards = guards(RivalArgs { consul_url: Some(server.url()), ..RivalArgs::default() });
    let http = testkit::http_client();
    let put = |path: &str| http.put(format!("{}/v1/{path}", server.url()));
    let created = send(put("session/create").json(&json!({ "LockDelay": delay }))).await;
    let session = created.body["ID"].as_str().expect("a session");
    assert_eq!(send(put(&format!("kv/{KEY}?acquire={session}"))).await.body, true);
    send(put(&format!("session/destroy/{session}"))).await.is(200);
    enter_retrying(&guards, Strategy::Consul, &[KEY.to_owned()], wait).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_waits_out_a_lock_delay_and_pauses_between_attempts() {
    let logs = tempfile::tempdir().unwrap();
    let flags = format!("-log-level warn -log-file {}/", logs.path().display());
    let Some(server) = LockServer::start_with("consul", &flags).await else { return };
    let started = Instant::now();
    let attempts = testkit::repeat_until("an attempt during the lock-delay", async || {
        drop(enter_during_lock_delay(&server, "2s", DEADLINE).await.expect("the lock"));
        let log = fs::read_dir(&logs).unwrap().next().expect("a log file").unwrap().path();
        let attempts = fs::read_to_string(log).unwrap().matches("due to lock-delay").count();
        (attempts > 0).then_some(attempts)
    })
    .await;
    assert!(attempts as f64 <= 5.0 * started.elapsed().as_secs_f64(), "{attempts} attempts");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_delay_that_outlasts_the_wait_is_a_lock_wait_timeout() {
    let Some(server) = LockServer::start("consul").await else { return };
    let entered = enter_during_lock_delay(&server, "60s", Duration::from_secs(1)).await;
    assert_eq!(entered.map(drop), Err(GuardError::WaitTimeout));
}
