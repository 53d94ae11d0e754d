//! `last-ticket exercise` reaches the judge. The judge has its own tests in `workshop/exercises/`.

#[test]
fn the_verdict_is_the_exit_status() {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));
    let run = command.args(["exercise", "1", "--lang", "en", "--", "true"]).output().unwrap();
    assert_eq!(run.status.code(), Some(1));
    assert!(run.stdout.starts_with(b"not yet: no ticket was sold"), "{run:?}");
}
