//! A service waits for a PostgreSQL server that is not running yet or is lost during the start, but not after
//! a permanent error.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use testkit::{DEADLINE, TestDb, free_ports};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::startup_error;

fn command(service: &str, url: &str) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args([service, "--listen", "127.0.0.1:0"]).env("DATABASE_URL", url);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Returns the first line of `output` that contains `text`.
async fn wait_for_line(text: &str, output: impl AsyncRead + Unpin) -> String {
    let mut lines = BufReader::new(output).lines();
    loop {
        let line = timeout(DEADLINE, lines.next_line()).await.expect(text).unwrap().expect(text);
        if line.contains(text) {
            return line;
        }
    }
}

/// Starts a service, and returns it with its "waiting for PostgreSQL" log line.
async fn start_waiting(service: &str, url: &str) -> (Child, String) {
    let mut child = command(service, url).spawn().unwrap();
    let line = wait_for_line("waiting for PostgreSQL", child.stderr.as_mut().unwrap()).await;
    (child, line)
}

/// Rejects one login as PostgreSQL does while starting up. The real phase is too short to hit reliably.
async fn reject_login(mut client: TcpStream) -> std::io::Result<()> {
    // The error's severity (S), SQLSTATE code (C) and message (M).
    const FIELDS: &[u8] = b"SFATAL\0C57P03\0Mthe database system is starting up\0\0";
    // A message's length includes the length field itself.
    const LENGTH_BYTES: u32 = 4;

    let login_length = client.read_u32().await? - LENGTH_BYTES;
    let mut login = vec![0; login_length as usize];
    client.read_exact(&mut login).await?;

    let error_length = FIELDS.len() as u32 + LENGTH_BYTES;
    let error_response = [&b"E"[..], &error_length.to_be_bytes(), FIELDS].concat();
    client.write_all(&error_response).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_service_waits_until_its_database_server_has_started() {
    let Some(db) = testkit::postgres().await else { return };
    let server = db.host().to_owned();
    let proxy_addr = format!("127.0.0.1:{}", free_ports(1)[0]);
    let url = db.url().replace(&server, &proxy_addr) + "?sslmode=disable";
    let (mut gateway, _) = start_waiting("gateway", &url).await;

    // Only now open the port. The proxy rejects two logins, and then forwards to the real server.
    let listener = TcpListener::bind(proxy_addr).await.unwrap();
    tokio::spawn(async move {
        for _ in 0..2 {
            let (client, _) = listener.accept().await.unwrap();
            _ = reject_login(client).await;
        }
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });

    wait_for_line("ready http://", gateway.stdout.as_mut().unwrap()).await;
}

/// Starts `service` behind a proxy that closes a connection if `should_cut` picks a message to the server.
async fn assert_starts_despite_cuts(
    service: &str,
    db: &TestDb,
    should_cut: impl FnMut(&str) -> bool + Send + 'static,
) {
    let should_cut = Arc::new(Mutex::new(should_cut));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = db.host().to_owned();
    let url = db.url_for(service).replace(&server, &listener.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_server, mut to_server) = TcpStream::connect(&server).await.unwrap().into_split();
            let should_cut = should_cut.clone();
            let forward = async move {
                let mut buffer = vec![0; 65536];
                while let Ok(len @ 1..) = from_client.read(&mut buffer).await
                    && !should_cut.lock().unwrap()(&String::from_utf8_lossy(&buffer[..len]))
                    && to_server.write_all(&buffer[..len]).await.is_ok()
                {}
            };
            tokio::spawn(async move {
                tokio::select! {
                    () = forward => {}
                    _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
                }
            });
        }
    });

    let mut child = command(service, &format!("{url}?sslmode=disable"))
        .env("RUST_LOG", "error")
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap();
    wait_for_line("ready http://", child.stdout.as_mut().unwrap()).await;
}

#[tokio::test]
async fn a_service_waits_again_if_it_loses_its_server_while_it_migrates_or_reads_its_id() {
    let Some(db) = testkit::postgres().await else { return };
    let statements =
        Arc::new(Mutex::new(vec!["create table database_id", "select id from database_id union"]));
    let remaining = statements.clone();
    let cut_each_once = move |message: &str| {
        remaining.lock().unwrap().extract_if(.., |statement| message.contains(*statement)).count() > 0
    };
    assert_starts_despite_cuts("gateway", &db, cut_each_once).await;
    assert_eq!(*statements.lock().unwrap(), [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_service_survives_the_loss_of_its_server_at_each_statement_of_its_start() {
    let Some(db) = testkit::postgres().await else { return };
    let start = |service| {
        let mut seen = BTreeSet::new();
        // Binary parts, such as a statement's number, differ between attempts.
        let cut_each_once = move |message: &str| {
            let words: String = message.chars().filter(char::is_ascii_lowercase).take(60).collect();
            words.len() > 20 && seen.insert(words)
        };
        assert_starts_despite_cuts(service, &db, cut_each_once)
    };
    futures::future::join_all(["inventory", "billing", "checkout", "gateway"].map(start)).await;
}

#[tokio::test]
async fn the_wait_names_the_server_and_ends_at_sigterm_or_at_its_limit() {
    let closed_port = format!("127.0.0.1:{}", free_ports(1)[0]);
    // This name is too long for DNS, so no name server is asked.
    let unknown_host = "x".repeat(64);
    for (service, host) in
        [("inventory", &closed_port), ("billing", &unknown_host), ("checkout", &closed_port)]
    {
        // The password, QZX, must never be printed.
        let url = format!("postgres://me:QZX@{host}/shop");
        let (mut child, line) = start_waiting(service, &url).await;
        assert!(line.contains(host), "{line}");
        assert!(line.contains("120s"), "{line}");
        assert!(!line.contains("QZX"), "{line}");

        testkit::signal(child.id().unwrap(), "TERM");
        assert!(timeout(DEADLINE, child.wait()).await.unwrap().unwrap().success());

        let error = startup_error(command(service, &url).env("DATABASE_WAIT_MS", "1")).await;
        assert!(error.contains("not available within 1ms"), "{error}");
        assert!(!error.contains("QZX"), "{error}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_rejected_login_or_a_malformed_url_fails_without_a_wait() {
    let Some(db) = testkit::postgres().await else { return };
    let stranger = format!("postgres://stranger:wrong@{}/shop", db.host());
    for (url, cause) in [(stranger, "\"stranger\""), (format!("{}?sslmode=on", db.url()), "sslmode must be")]
    {
        let error = startup_error(&mut command("gateway", &url)).await;
        assert!(error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_revocation_list_in_the_home_folder_fails_before_any_connection() {
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join(".postgresql")).unwrap();
    for name in ["root.crt", "root.crl"] {
        std::fs::write(home.path().join(".postgresql").join(name), "").unwrap();
    }

    let mut command = command("gateway", &format!("postgres://me@127.0.0.1:{}/shop", free_ports(1)[0]));
    command.env("HOME", home.path()).envs([("PGREQUIRESSL", "1"), ("DATABASE_WAIT_MS", "1")]);
    let error = startup_error(&mut command).await;
    assert!(error.contains("root.crl may revoke"), "{error}");
}

#[tokio::test]
#[ignore = "slow"]
async fn pgrequiressl_rejects_a_server_without_tls_unless_sslmode_is_set() {
    let Some(db) = testkit::own_postgres().await else { return };
    let error = startup_error(command("gateway", db.url()).env("PGREQUIRESSL", "1")).await;
    assert!(error.contains("does not support TLS"), "{error}");

    // Columns: the URL's query, PGREQUIRESSL and PGSSLMODE.
    for (query, require_ssl, mode) in [("", "0", ""), ("", "1", "prefer"), ("?sslmode=disable", "1", "")] {
        let mut command = command("gateway", &format!("{}{query}", db.url()));
        let mut child = command.envs([("PGREQUIRESSL", require_ssl), ("PGSSLMODE", mode)]).spawn().unwrap();
        wait_for_line("ready", child.stdout.as_mut().unwrap()).await;
    }
}
