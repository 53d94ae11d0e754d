//! `last-ticket exercise` runs the judge, which checks a learner's solution. The judge has its own tests in
//! `workshop/exercises/`.

#[test]
fn the_verdict_is_the_exit_status() {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));

    // The "solution" is the program `true`, which sells no ticket.
    let output = command.args(["exercise", "1", "--lang", "en", "--", "true"]).output().unwrap();

    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.starts_with(b"not yet: no ticket was sold"), "{output:?}");
}
