//! Connections to servers that require TLS or a token, and redaction of passwords in URLs.

use testkit::{DEADLINE, LockServer, Program};

use crate::support::client::{cart, send_retrying};
use crate::support::program::command;
use crate::support::{ApiClient, free_ports};

/// Starts the shop with these variables, and buys a ticket.
async fn assert_sells(strategy: &str, variables: &[(&str, &str)]) {
    assert_sells_after(|| (), strategy, variables).await;
}

/// Like [`assert_sells`], but calls `after_start` between the startup and the purchase.
async fn assert_sells_after(after_start: impl FnOnce(), strategy: &str, variables: &[(&str, &str)]) {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = command(dir.path(), &ports);
    command.envs(variables.iter().copied());
    let mut program = Program::spawn("last-ticket", command).unwrap();
    program.ready(DEADLINE).await;
    after_start();

    let api = ApiClient::at(&ports);
    let event = api.event("e", 1).await;
    let order = cart("ana", "card_ok", &[event.as_str()]);
    send_retrying(api.purchase("k", &order).header("lock-strategy", strategy)).await.is(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_consul_token_comes_from_a_variable_or_is_reloaded_from_a_file() {
    let token = LockServer::CONSUL_TOKEN;
    let acl_flags = format!(
        r#"-hcl primary_datacenter="dc1" -hcl acl{{enabled=true,default_policy="deny",tokens={{master="{token}"}}}}"#
    );
    let Some(consul) = LockServer::start_with("consul", &acl_flags).await else { return };
    assert_sells("consul", &[("CONSUL_URL", &consul.url()), ("CONSUL_HTTP_TOKEN", token)]).await;

    // The shop starts with an invalid token in the file, and must pick up its replacement.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "has-expired").unwrap();
    let renew = || std::fs::write(&file, token).unwrap();
    let path = file.path().to_str().unwrap();
    assert_sells_after(renew, "consul", &[("CONSUL_URL", &consul.url()), ("CONSUL_HTTP_TOKEN_FILE", path)])
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn redis_is_reached_over_tls() {
    let dir = tempfile::tempdir().unwrap();
    let port = testkit::free_ports(1)[0];
    let [key, certificate] = ["key", "certificate"].map(|name| dir.path().join(name).display().to_string());
    let flags =
        format!("--tls-port {port} --tls-key-file {key} --tls-cert-file {certificate} --tls-auth-clients no");

    // Create a self-signed certificate for Redis.
    let openssl_args = "req -x509 -newkey rsa:2048 -nodes -subj /CN=redis \
        -addext subjectAltName=IP:127.0.0.1 \
        -addext basicConstraints=critical,CA:FALSE -keyout key -out certificate";
    let Some(openssl) = testkit::Tool::OPENSSL.find() else { return };
    let openssl_output =
        testkit::command(openssl).args(openssl_args.split(' ')).current_dir(dir.path()).output().await;
    let Some(_redis) = LockServer::start_with("redis", &flags).await else { return };
    assert!(openssl_output.unwrap().status.success());

    let url = format!("rediss://127.0.0.1:{port}");
    assert_sells("redis", &[("REDIS_URL", &url), ("SSL_CERT_FILE", &certificate)]).await;
}

#[tokio::test]
async fn neither_help_nor_an_error_shows_the_password_of_a_url() {
    let dir = tempfile::tempdir().unwrap();
    for (variable, scheme) in
        [("DATABASE_URL", "postgres"), ("REDIS_URL", "redis"), ("ETCD_URLS", "http"), ("CONSUL_URL", "http")]
    {
        for args in [&["--help"][..], &["inventory", "--help"], &["inventory", "--listen", "127.0.0.1:0"]] {
            let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
            command
                .args(args)
                .env(variable, format!("{scheme}://me:hunter2@127.0.0.1:no-port"))
                .current_dir(dir.path());

            let output = command.output().await.unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(!text.is_empty(), "{variable}, {args:?}: {text}");
            assert!(!text.contains("hunter2"), "{variable}, {args:?}: {text}");
        }
    }
}
