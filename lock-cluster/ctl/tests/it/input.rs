//! Lenient parsing of URLs, durations and token files, and machines with a proxy or no CA certificates.

use lock_node::Secret;

use crate::{Shell, lockctl};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn urls_durations_and_token_files_work_as_people_write_them() {
    let shell = Shell::start_with(|config| config.client_token = Secret::new("for clients")).await;

    // Some Windows editors add a byte order mark and CRLF.
    let token_file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&token_file, "\u{feff}for clients\r\n").expect("written");

    // The URLs have no scheme, a space after the comma and a trailing slash.
    let url = shell.url().replace("http://127.0.0.1", "localhost");
    let args = ["lock", "gate", "--ttl", "1m30s", "--wait", "10.5s", "--", "true"];
    let mut command = lockctl(&format!("{url}, {url}/"), &args);
    command.env_remove("LOCK_ADMIN_TOKEN").env("LOCK_CLIENT_TOKEN_FILE", token_file.path());

    let output = command.output().await.expect("lockctl starts");
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_needs_no_certificates_and_follows_no_proxy() {
    let shell = Shell::start().await;
    let empty_dir = tempfile::tempdir().expect("a folder");

    // This proxy never responds, so a request through it would fail.
    let silent_proxy = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let proxy_url = format!("http://{}", silent_proxy.local_addr().expect("an address"));

    let mut command = shell.command(&["status"]);
    command.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", empty_dir.path());
    command.env("HTTP_PROXY", proxy_url);
    let output = command.output().await.expect("lockctl starts");
    assert!(output.status.success(), "{output:?}");
}
