//! Lenient parsing of URLs, durations and token files, size limits for files, and machines with a proxy or no
//! CA certificates.

use lock_node::Secret;

use crate::{EXIT_FAILURE, Shell, lockctl, text};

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

#[tokio::test]
async fn a_token_of_two_lines_is_rejected_with_its_source() {
    let mut command = lockctl(&format!("127.0.0.1:{}", testkit::free_ports(1)[0]), &["status"]);
    let output = command.env("LOCK_ADMIN_TOKEN", "one\ntwo").output().await.expect("lockctl starts");
    assert_eq!(output.status.code(), Some(EXIT_FAILURE), "{output:?}");
    assert!(text(&output.stderr).contains("the token in LOCK_ADMIN_TOKEN has a line break"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_huge_or_endless_file_is_rejected_with_its_name_and_the_limit() {
    const HUGE_BYTES: u64 = 2 << 30;
    let shell = Shell::start().await;
    // The file is sparse, so it needs no disk space.
    let huge_file = tempfile::NamedTempFile::new().expect("a file");
    huge_file.as_file().set_len(HUGE_BYTES).expect("the file grows");
    let huge = huge_file.path().to_str().expect("UTF-8");

    let assert_too_large = |output: std::process::Output, file: &str| {
        assert_eq!(output.status.code(), Some(EXIT_FAILURE), "{output:?}");
        let expected = format!("{file} is too large: the limit is 1 MiB");
        assert!(text(&output.stderr).contains(&expected), "{output:?}");
    };
    for file in [huge, "/dev/zero"] {
        assert_too_large(shell.run(&["restore", file]).await, file);
        for flag in ["--token-file", "--client-token-file"] {
            let mut command = shell.command(&["status", flag, file]);
            let output = command.env_remove("LOCK_ADMIN_TOKEN").output().await.expect("lockctl starts");
            assert_too_large(output, file);
        }
    }

    assert_too_large(shell.run(&["backup", huge]).await, huge);
    assert_eq!(huge_file.path().metadata().expect("the file").len(), HUGE_BYTES, "the file was replaced");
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
