//! Passwords in member URLs are redacted from the output.

/// Runs `lockctl` against a closed port, so that it reports the URL, and checks both output streams.
fn assert_redacts_password(args: &[&str]) {
    let url = format!("http://me:secret@127.0.0.1:{}", testkit::free_ports(1)[0]);
    let output = testkit::blocking_command(crate::LOCKCTL)
        .args(["--url", &url])
        .args(args)
        .output()
        .expect("lockctl starts");

    let printed = crate::text(&[output.stdout, output.stderr].concat());
    assert!(printed.contains("me:***@"), "{printed}");
    assert!(!printed.contains("secret"), "{printed}");
}

#[test]
fn status_redacts_url_passwords() {
    assert_redacts_password(&["status"]);
    assert_redacts_password(&["--json", "status"]);
}

/// Slow, because `list` retries for eight seconds.
#[test]
#[ignore = "slow"]
fn errors_redact_url_passwords() {
    assert_redacts_password(&["list"]);
}
