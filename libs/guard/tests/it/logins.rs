//! Authentication with etcd and Redis: slow logins, rejected logins and invalidated tokens.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use guard::LockServerArgs;
use serde_json::json;
use testkit::{DEADLINE, LockServer, eventually};
use ticketing_types::Strategy;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::servers::{call_etcd, etcd_guards, guards_for, lock_and_release};

/// Replaces the `://` of a URL to add a user and a password.
const URL_CREDENTIALS: &str = "://root:secret@";

async fn add_etcd_root_user(server: &LockServer) {
    call_etcd(server, "auth/user/add", json!({ "name": "root", "password": "secret" })).await;
    call_etcd(server, "auth/user/grant", json!({ "user": "root", "role": "root" })).await;
}

/// Runs a command as the default user. Its arguments are separated by spaces.
pub(crate) fn redis_command(server: &LockServer, line: &str) {
    let mut connection =
        redis::Client::open(server.url()).expect("a URL").get_connection().expect("a connection to Redis");
    redis::Cmd::new().arg(Vec::from_iter(line.split(' '))).exec(&mut connection).expect(line);
}

/// Starts a proxy that delays every message containing the password. Returns its URL, with credentials.
async fn start_slow_login_proxy(server: &LockServer, delay: Duration) -> String {
    let url = server.url();
    let (scheme, target) = url.split_once("://").expect("a URL");
    let target: Arc<str> = target.into();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let slow_url = format!("{scheme}{URL_CREDENTIALS}{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, target.clone(), delay));
        }
    });
    slow_url
}

/// Proxies one connection, and holds back each request with the password for `delay`.
async fn forward(client: TcpStream, target: Arc<str>, delay: Duration) -> std::io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(&*target).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });

    let mut message = vec![0; 4096];
    while let length @ 1.. = from_client.read(&mut message).await? {
        if String::from_utf8_lossy(&message[..length]).contains("secret") {
            tokio::time::sleep(delay).await;
        }
        to_server.write_all(&message[..length]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_grants_the_next_lock_after_logins_are_switched_on_and_after_a_user_is_added() {
    let jwt_key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&jwt_key, "signs the tokens").unwrap();
    let flags =
        format!("--bcrypt-cost 4 --auth-token jwt,sign-method=HS256,priv-key={}", jwt_key.path().display());
    let Some(server) = LockServer::start_with("etcd", &flags).await else { return };
    add_etcd_root_user(&server).await;

    // The same client works before and after authentication is enabled.
    let guards = etcd_guards(vec![server.url().replace("://", URL_CREDENTIALS)]);
    assert_eq!(lock_and_release(&guards, Strategy::Etcd).await, Ok(()));
    call_etcd(&server, "auth/enable", json!({})).await;
    assert_eq!(lock_and_release(&guards, Strategy::Etcd).await, Ok(()));

    // Adding a user changes the auth store's revision, which invalidates the client's token.
    let login =
        call_etcd(&server, "auth/authenticate", json!({ "name": "root", "password": "secret" })).await;
    let add_user = testkit::http_client().post(format!("{}/v3/auth/user/add", server.url()));
    let add_user = add_user.header("authorization", login["token"].as_str().unwrap());
    testkit::send(add_user.json(&json!({ "name": "other", "password": "any" }))).await.is(200);
    assert_eq!(lock_and_release(&guards, Strategy::Etcd).await, Ok(()));

    // A client without credentials is rejected.
    let message =
        lock_and_release(&etcd_guards(vec![server.url()]), Strategy::Etcd).await.unwrap_err().to_string();
    assert!(message.contains("user name is empty"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_login_may_outlast_the_per_member_timeout() {
    let Some(server) = LockServer::start_with("etcd", "--bcrypt-cost 4").await else { return };
    add_etcd_root_user(&server).await;
    call_etcd(&server, "auth/enable", json!({})).await;

    // With several members, each attempt times out after 650 ms. Repeating the URL simulates them.
    let url = start_slow_login_proxy(&server, Duration::from_millis(800)).await;
    for member_count in [2, 3] {
        let guards = etcd_guards(vec![url.clone(); member_count]);
        for result in join_all((0..6).map(|_| lock_and_release(&guards, Strategy::Etcd))).await {
            assert_eq!(result, Ok(()));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_redis_login_is_retried_and_a_slow_one_succeeds() {
    let Some(server) = LockServer::start("redis").await else { return };
    let redis_guards = |url| guards_for(LockServerArgs { redis_url: Some(url), ..LockServerArgs::default() });
    let guards = redis_guards(server.url().replace("://", URL_CREDENTIALS));
    lock_and_release(&guards, Strategy::Redis).await.expect_err("the user does not exist yet");

    // Create the user, with access to all keys and commands.
    redis_command(&server, "ACL SETUSER root on >secret ~* +@all");
    eventually(DEADLINE, "a new login", async || lock_and_release(&guards, Strategy::Redis).await.ok()).await;

    // This login is slow, but finishes within the call timeout of two seconds.
    let slow = redis_guards(start_slow_login_proxy(&server, Duration::from_millis(1100)).await);
    assert_eq!(lock_and_release(&slow, Strategy::Redis).await, Ok(()));
}
