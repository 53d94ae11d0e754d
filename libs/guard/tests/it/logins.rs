//! Authentication with etcd and Redis: slow logins, rejected logins and invalidated tokens.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use guard::RivalArgs;
use serde_json::json;
use testkit::{DEADLINE, LockServer, eventually};
use ticketing_types::Strategy;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::servers::{call_etcd, cycle, etcd, guards};

const USER: &str = "://root:secret@";

async fn add_root(server: &LockServer) {
    call_etcd(server, "auth/user/add", json!({ "name": "root", "password": "secret" })).await;
    call_etcd(server, "auth/user/grant", json!({ "user": "root", "role": "root" })).await;
}

pub(crate) fn redis_command(server: &LockServer, line: &str) {
    let mut connection = redis::Client::open(server.url()).expect("a URL").get_connection().expect("it runs");
    redis::Cmd::new().arg(Vec::from_iter(line.split(' '))).exec(&mut connection).expect(line);
}

/// Starts a proxy that delays every message containing the password. Returns its URL, with credentials.
async fn with_slow_login(server: &LockServer, delay: Duration) -> String {
    let url = server.url();
    let (scheme, target) = url.split_once("://").expect("a URL");
    let target: Arc<str> = target.into();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let slow_url = format!("{scheme}{USER}{}", listener.local_addr().expect("it listens"));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, target.clone(), delay));
        }
    });
    slow_url
}

async fn forward(client: TcpStream, target: Arc<str>, delay: Duration) -> std::io::Result<()> {
    let (mut requests, mut to_client) = client.into_split();
    let (mut answers, mut to_server) = TcpStream::connect(&*target).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut answers, &mut to_client).await });
    let mut message = vec![0; 4096];
    while let length @ 1.. = requests.read(&mut message).await? {
        if String::from_utf8_lossy(&message[..length]).contains("secret") {
            tokio::time::sleep(delay).await;
        }
        to_server.write_all(&message[..length]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_grants_the_next_lock_after_logins_are_switched_on_and_after_a_user_is_added() {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, "signs the tokens").unwrap();
    let flags =
        format!("--bcrypt-cost 4 --auth-token jwt,sign-method=HS256,priv-key={}", key.path().display());
    let Some(server) = LockServer::start_with("etcd", &flags).await else { return };
    add_root(&server).await;
    let guards = etcd(vec![server.url().replace("://", USER)]);
    assert_eq!(cycle(&guards, Strategy::Etcd).await, Ok(()));
    call_etcd(&server, "auth/enable", json!({})).await;
    assert_eq!(cycle(&guards, Strategy::Etcd).await, Ok(()));

    let login =
        call_etcd(&server, "auth/authenticate", json!({ "name": "root", "password": "secret" })).await;
    let add = testkit::http_client().post(format!("{}/v3/auth/user/add", server.url()));
    let add = add.header("authorization", login["token"].as_str().unwrap());
    testkit::send(add.json(&json!({ "name": "other", "password": "any" }))).await.is(200);
    assert_eq!(cycle(&guards, Strategy::Etcd).await, Ok(()));

    let without_user = cycle(&etcd(vec![server.url()]), Strategy::Etcd).await.unwrap_err().to_string();
    assert!(without_user.contains("user name is empty"), "{without_user}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_login_may_outlast_the_per_member_timeout() {
    let Some(server) = LockServer::start_with("etcd", "--bcrypt-cost 4").await else { return };
    add_root(&server).await;
    call_etcd(&server, "auth/enable", json!({})).await;
    let url = with_slow_login(&server, Duration::from_millis(800)).await;
    for members in [2, 3] {
        let guards = etcd(vec![url.clone(); members]);
        for entered in join_all((0..6).map(|_| cycle(&guards, Strategy::Etcd))).await {
            assert_eq!(entered, Ok(()));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_redis_login_is_retried_and_a_slow_one_succeeds() {
    let Some(server) = LockServer::start("redis").await else { return };
    let at = |url| guards(RivalArgs { redis_url: Some(url), ..RivalArgs::default() });
    let guards = at(server.url().replace("://", USER));
    cycle(&guards, Strategy::Redis).await.expect_err("the user does not exist yet");
    redis_command(&server, "ACL SETUSER root on >secret ~* +@all");
    eventually(DEADLINE, "a new login", async || cycle(&guards, Strategy::Redis).await.ok()).await;

    let slow = at(with_slow_login(&server, Duration::from_millis(1100)).await);
    assert_eq!(cycle(&slow, Strategy::Redis).await, Ok(()));
}
