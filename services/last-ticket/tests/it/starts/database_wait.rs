//! A service waits for a PostgreSQL server that is not running yet.

use std::process::Stdio;

use testkit::{DEADLINE, free_ports};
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

async fn line_with(text: &str, output: impl AsyncRead + Unpin) -> String {
    let mut lines = BufReader::new(output).lines();
    loop {
        let line = timeout(DEADLINE, lines.next_line()).await.expect(text).unwrap().expect(text);
        if line.contains(text) {
            return line;
        }
    }
}

/// Starts a service, and returns it with its "waiting for PostgreSQL" log line.
async fn waiting(service: &str, url: &str) -> (Child, String) {
    let mut child = command(service, url).spawn().unwrap();
    let line = line_with("waiting for PostgreSQL", child.stderr.as_mut().unwrap()).await;
    (child, line)
}

/// Rejects one login as PostgreSQL does while starting up. The real phase is too short to hit reliably.
async fn answer_starting_up(mut client: TcpStream) -> std::io::Result<()> {
    const FIELDS: &[u8] = b"SFATAL\0C57P03\0Mthe database system is starting up\0\0";
    let mut login = vec![0; client.read_u32().await? as usize - 4];
    client.read_exact(&mut login).await?;
    client.write_all(&[&b"E"[..], &(FIELDS.len() as u32 + 4).to_be_bytes(), FIELDS].concat()).await
}

#[thorough::only]
#[tokio::test]
async fn a_service_waits_until_its_database_server_has_started() {
    let Some(db) = testkit::postgres().await else { return };
    let (address, server) = (format!("127.0.0.1:{}", free_ports(1)[0]), db.host().to_owned());
    let (mut gateway, _) =
        waiting("gateway", &(db.url().replace(&server, &address) + "?sslmode=disable")).await;

    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        for _ in 0..2 {
            _ = answer_starting_up(listener.accept().await.unwrap().0).await;
        }
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    line_with("ready http://", gateway.stdout.as_mut().unwrap()).await;
}

#[tokio::test]
async fn the_wait_names_the_server_and_ends_at_sigterm_or_at_its_limit() {
    let closed = format!("127.0.0.1:{}", free_ports(1)[0]);
    // This name is too long for DNS, so no name server is asked.
    let unknown = "x".repeat(64);
    for (service, host) in [("inventory", &closed), ("billing", &unknown), ("checkout", &closed)] {
        let url = format!("postgres://me:QZX@{host}/shop");
        let (mut child, line) = waiting(service, &url).await;
        assert!(line.contains(host), "{line}");
        assert!(line.contains("120s"), "{line}");
        assert!(!line.contains("QZX"), "{line}");
        testkit::signal(child.id().unwrap(), "TERM");
        assert!(timeout(DEADLINE, child.wait()).await.unwrap().unwrap().success());

        let why = startup_error(command(service, &url).env("DATABASE_WAIT_MS", "1")).await;
        assert!(why.contains("not available within 1ms"), "{why}");
        assert!(!why.contains("QZX"), "{why}");
    }
}

#[thorough::only]
#[tokio::test]
async fn a_rejected_login_or_a_malformed_url_fails_without_a_wait() {
    let Some(db) = testkit::postgres().await else { return };
    let stranger = format!("postgres://stranger:wrong@{}/shop", db.host());
    for (url, cause) in [(stranger, "\"stranger\""), (format!("{}?sslmode=on", db.url()), "sslmode must be")]
    {
        let why = startup_error(&mut command("gateway", &url)).await;
        assert!(why.contains(cause), "{why}");
    }
}
