//! Redis, etcd and Consul under production conditions: several members, passwords, connection limits and
//! restarts.

use std::time::Duration;

use futures::future::join_all;
use guard::{ClientConfig, GuardError, Guards, RivalArgs};
use serde_json::{Value, json};
use testkit::{DEADLINE, LockServer, eventually};
use ticketing_types::Strategy;

use crate::stalls;

/// The wait timeout for a lock that must be granted.
const LONG: Duration = Duration::from_secs(30);

pub(crate) fn guards(rivals: RivalArgs) -> Guards {
    Guards::new(ClientConfig::default()).with_rivals(&rivals, Duration::from_secs(10)).expect("valid URLs")
}

pub(crate) fn etcd(etcd_urls: Vec<String>) -> Guards {
    guards(RivalArgs { etcd_urls, ..RivalArgs::default() })
}

pub(crate) async fn cycle(guards: &Guards, strategy: Strategy) -> Result<(), GuardError> {
    stalls::enter_retrying(guards, strategy, &["event/a".to_owned()], LONG).await.map(drop)
}

pub(crate) async fn call_etcd(server: &LockServer, path: &str, body: Value) -> Value {
    let answer = testkit::http_client().post(format!("{}/v3/{path}", server.url())).json(&body).send().await;
    answer.and_then(reqwest::Response::error_for_status).expect(path).json().await.expect("JSON")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_grants_every_lock_while_one_of_three_members_is_frozen_or_killed() {
    let Some(mut members) = LockServer::etcd_cluster().await else { return };
    // Make the first member, which will fail, a follower: the test must not depend on etcd's election time.
    let status = call_etcd(&members[0], "maintenance/status", json!({})).await;
    if status["leader"] == status["header"]["member_id"] {
        members.swap(0, 1);
    }
    let urls: Vec<_> = members.iter().map(LockServer::url).collect();
    for is_killed in [false, true] {
        let instances = [etcd(urls.clone()), etcd(urls.clone())];
        let buyers = join_all(instances.iter().map(async |guards| {
            for _ in 0..20 {
                cycle(guards, Strategy::Etcd).await.expect("two members are enough");
            }
        }));
        let failure = async { if is_killed { members[0].kill().await } else { members[0].pause().await } };
        tokio::join!(buyers, failure);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_gets_the_user_and_password_of_its_url_and_no_error_shows_them() {
    let Some(mut server) = LockServer::start_with("etcd", "--bcrypt-cost 4").await else { return };
    call_etcd(&server, "auth/user/add", json!({ "name": "root", "password": "se@cret" })).await;
    call_etcd(&server, "auth/user/grant", json!({ "user": "root", "role": "root" })).await;
    call_etcd(&server, "auth/enable", json!({})).await;
    let with = |login| etcd(vec![server.url().replace("http://", login)]);
    let refused =
        cycle(&with("root:a-guess@"), Strategy::Etcd).await.expect_err("a wrong password").to_string();
    assert!(refused.contains("authentication failed"), "{refused}");
    assert!(!refused.contains("a-guess"), "{refused}");

    let instances = [with("root:se%40cret@"), with("root:se%40cret@")];
    let both = async || join_all(instances.iter().map(|guards| cycle(guards, Strategy::Etcd))).await;
    assert_eq!(both().await, [Ok(()), Ok(())]);
    // A restart invalidates the auth tokens.
    server.kill().await;
    server.start_again().await;
    eventually(DEADLINE, "a new login", async || (both().await == [Ok(()), Ok(())]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_events_stay_within_the_consul_connection_limit_and_leave_no_keys() {
    let Some(server) = LockServer::start("consul").await else { return };
    let instances =
        [(); 2].map(|()| guards(RivalArgs { consul_url: Some(server.url()), ..RivalArgs::default() }));
    join_all((0..240).map(async |buyer: usize| {
        let names = [format!("event/{}", buyer / 2)];
        drop(
            stalls::enter_retrying(&instances[buyer % 2], Strategy::Consul, &names, LONG)
                .await
                .expect("a turn"),
        );
    }))
    .await;
    let (http, keys) = (testkit::http_client(), format!("{}/v1/kv/event?keys", server.url()));
    eventually(DEADLINE, "no key is left", async || {
        (http.get(&keys).send().await.ok()?.status() == 404).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_request_after_a_restart_of_redis_gets_its_lock() {
    let Some(mut server) = LockServer::start("redis").await else { return };
    let guards =
        guards(RivalArgs { redis_url: Some(server.url().replace("redis://", "")), ..RivalArgs::default() });
    let _connected =
        stalls::enter_retrying(&guards, Strategy::Redis, &["other".to_owned()], LONG).await.expect("free");
    server.kill().await;
    server.start_again().await;
    assert_eq!(cycle(&guards, Strategy::Redis).await, Ok(()));
}

#[tokio::test]
async fn an_empty_url_counts_as_not_configured() {
    let empty = Some(String::new());
    let guards =
        guards(RivalArgs { redis_url: empty.clone(), etcd_urls: vec![String::new()], consul_url: empty });
    for strategy in [Strategy::Redis, Strategy::Etcd, Strategy::Consul] {
        assert!(matches!(cycle(&guards, strategy).await, Err(GuardError::NotConfigured(_))), "{strategy}");
    }
}
