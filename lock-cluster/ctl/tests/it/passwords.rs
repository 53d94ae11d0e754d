//! A password in the URL of a node is not shown.

fn assert_hides_the_password(command: &[&str]) {
    let url = format!("http://me:secret@127.0.0.1:{}", testkit::free_ports(1)[0]);
    let run = testkit::blocking_command(crate::LOCKCTL)
        .args(["--url", &url])
        .args(command)
        .output()
        .expect("it runs");
    let output = crate::text(&[run.stdout, run.stderr].concat());
    assert!(output.contains("me:***@") && !output.contains("secret"), "{output}");
}

#[test]
fn no_status_has_the_password_of_a_url() {
    assert_hides_the_password(&["status"]);
    assert_hides_the_password(&["--json", "status"]);
}

/// `list` tries to reach a node for eight seconds.
#[thorough::only]
#[test]
fn no_error_has_the_password_of_a_url() {
    assert_hides_the_password(&["list"]);
}
