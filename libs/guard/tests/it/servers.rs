//! Redis, etcd and Consul under production conditions: several members, passwords, connection limits and
//! restarts.

use std::assert_matches;
use std::time::Duration;

use futures::future::join_all;
use guard::{ClientConfig, GuardError, Guards, LockServerArgs};
use serde_json::{Value, json};
use testkit::{DEADLINE, LockServer, eventually};
use ticketing_types::Strategy;

use crate::stalls;

/// The wait timeout for a lock that must be granted.
const LONG_WAIT: Duration = Duration::from_secs(30);

/// Returns the guards of a new service instance that uses these Redis, etcd or Consul servers.
pub(crate) fn guards_for(lock_servers: LockServerArgs) -> Guards {
    Guards::new(ClientConfig::default())
        .with_lock_servers(&lock_servers, Duration::from_secs(10))
        .expect("valid URLs")
}

pub(crate) fn etcd_guards(etcd_urls: Vec<String>) -> Guards {
    guards_for(LockServerArgs { etcd_urls, ..LockServerArgs::default() })
}

pub(crate) async fn lock_and_release(guards: &Guards, strategy: Strategy) -> Result<(), GuardError> {
    stalls::enter_retrying(guards, strategy, &["event/a".to_owned()], LONG_WAIT).await.map(drop)
}

/// Calls etcd's JSON API without authentication. Panics on an error status.
pub(crate) async fn call_etcd(server: &LockServer, path: &str, body: Value) -> Value {
    let response =
        testkit::http_client().post(format!("{}/v3/{path}", server.url())).json(&body).send().await;
    response.and_then(reqwest::Response::error_for_status).expect(path).json().await.expect("JSON")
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

    // The first round freezes that member, and the second kills it.
    for is_killed in [false, true] {
        let instances = [etcd_guards(urls.clone()), etcd_guards(urls.clone())];
        let buyers = join_all(instances.iter().map(async |guards| {
            for _ in 0..20 {
                lock_and_release(guards, Strategy::Etcd).await.expect("two members are enough");
            }
        }));
        let fail_member =
            async { if is_killed { members[0].kill().await } else { members[0].pause().await } };
        tokio::join!(buyers, fail_member);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_gets_the_user_and_password_of_its_url_and_no_error_shows_them() {
    let Some(mut server) = LockServer::start_with("etcd", "--bcrypt-cost 4").await else { return };
    call_etcd(&server, "auth/user/add", json!({ "name": "root", "password": "se@cret" })).await;
    call_etcd(&server, "auth/user/grant", json!({ "user": "root", "role": "root" })).await;
    call_etcd(&server, "auth/enable", json!({})).await;

    // The credentials replace the scheme, which is optional.
    let guards_with_login = |login| etcd_guards(vec![server.url().replace("http://", login)]);
    let message = lock_and_release(&guards_with_login("root:a-guess@"), Strategy::Etcd)
        .await
        .expect_err("a wrong password")
        .to_string();
    assert!(message.contains("authentication failed"), "{message}");
    assert!(!message.contains("a-guess"), "{message}");

    // The `@` in the password is percent-encoded.
    let instances = [guards_with_login("root:se%40cret@"), guards_with_login("root:se%40cret@")];
    let lock_on_both =
        async || join_all(instances.iter().map(|guards| lock_and_release(guards, Strategy::Etcd))).await;
    assert_eq!(lock_on_both().await, [Ok(()), Ok(())]);

    // A restart invalidates the auth tokens.
    server.kill().await;
    server.start_again().await;
    eventually(DEADLINE, "a new login", async || (lock_on_both().await == [Ok(()), Ok(())]).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_events_stay_within_the_consul_connection_limit_and_leave_no_keys() {
    let Some(server) = LockServer::start("consul").await else { return };
    let instances = [(); 2]
        .map(|()| guards_for(LockServerArgs { consul_url: Some(server.url()), ..LockServerArgs::default() }));

    // Consul accepts 200 connections, fewer than there are buyers. Each event has one buyer per instance.
    join_all((0..240).map(async |buyer: usize| {
        let names = [format!("event/{}", buyer / 2)];
        let guards = &instances[buyer % 2];
        drop(stalls::enter_retrying(guards, Strategy::Consul, &names, LONG_WAIT).await.expect("the lock"));
    }))
    .await;

    let http = testkit::http_client();
    let keys_url = format!("{}/v1/kv/event?keys", server.url());
    eventually(DEADLINE, "no key is left", async || {
        let response = http.get(&keys_url).send().await.ok()?;
        (response.status() == reqwest::StatusCode::NOT_FOUND).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_request_after_a_restart_of_redis_gets_its_lock() {
    let Some(mut server) = LockServer::start("redis").await else { return };
    let url_without_scheme = server.url().replace("redis://", "");
    let guards =
        guards_for(LockServerArgs { redis_url: Some(url_without_scheme), ..LockServerArgs::default() });

    // Open the connection that the restart will close.
    let _connected = stalls::enter_retrying(&guards, Strategy::Redis, &["other".to_owned()], LONG_WAIT)
        .await
        .expect("free");

    server.kill().await;
    server.start_again().await;
    assert_eq!(lock_and_release(&guards, Strategy::Redis).await, Ok(()));
}

#[tokio::test]
async fn an_empty_url_counts_as_not_configured() {
    let empty = Some(String::new());
    let guards = guards_for(LockServerArgs {
        redis_url: empty.clone(),
        etcd_urls: vec![String::new()],
        consul_url: empty,
    });
    for strategy in [Strategy::Redis, Strategy::Etcd, Strategy::Consul] {
        assert_matches!(
            lock_and_release(&guards, strategy).await,
            Err(GuardError::NotConfigured(_)),
            "{strategy}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_response_of_etcd_or_consul_names_the_limit() {
    let url = testkit::oversized_server(200).await;
    let servers =
        LockServerArgs { etcd_urls: vec![url.clone()], consul_url: Some(url), ..LockServerArgs::default() };
    let guards = guards_for(servers);
    for strategy in [Strategy::Etcd, Strategy::Consul] {
        // The last attempt of a call may also time out.
        eventually(DEADLINE, "an error that names the limit", async || {
            let error = lock_and_release(&guards, strategy).await.expect_err("no lock");
            error.to_string().contains("exceeds the limit of 4 MiB").then_some(())
        })
        .await;
    }
}
