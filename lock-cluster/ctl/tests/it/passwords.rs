//! Passwords in member URLs are redacted from the output.

fn assert_hides_the_password(command: &[&str]) {
    let url = format!("http://me:secret@127.0.0.1:{}", testkit::free_ports(1)[0]);
    let run = testkit::blocking_command(crate::LOCKCTL)
        .args(["--url", &url])
        .args(command)
        .output()
        .expect("it runs");
    let output = crate::text(&[run.stdout, run.stderr].concat());
    assert!(output.contains("me:***@"), "{output}");
    assert!(!output.contains("secret"), "{output}");
}

#[test]
fn status_redacts_url_passwords() {
    assert_hides_the_password(&["status"]);
    assert_hides_the_password(&["--json", "status"]);
}

/// Slow, because `list` retries for eight seconds.
#[thorough::only]
#[test]
fn errors_redact_url_passwords() {
    assert_hides_the_password(&["list"]);
}
