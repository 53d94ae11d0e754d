//! A password in the URL of a node is not shown.

use std::process::Command;

#[test]
fn no_output_has_the_password_of_a_url() {
    let url = format!("http://me:secret@127.0.0.1:{}", testkit::free_ports(1)[0]);
    for command in [&["status"][..], &["--json", "status"], &["list"]] {
        let run =
            Command::new(env!("CARGO_BIN_EXE_lockctl")).args(["--url", &url]).args(command).output().unwrap();
        let output = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
        assert!(output.contains("me:***@") && !output.contains("secret"), "{output}");
    }
}
