//! A program that cannot be judged gets an explanation instead of a verdict, and leaves no process behind.

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, UNKNOWN};

#[test]
fn a_missing_program_is_named() {
    Folder::new().run("1 -- ./missing").shows(COULD_NOT_RUN, "cannot start \"./missing\": it was not found");
    Folder::new().run("1 --lang es -- ./missing").shows(COULD_NOT_RUN, "no se encontró");
}

#[test]
fn a_crash_shows_the_end_of_the_output() {
    let run = Folder::new().sh("1", "seq 100; echo broken >&2; exit 7");
    run.shows(COULD_NOT_RUN, "ended with status 7").shows(COULD_NOT_RUN, "| 100\n  | broken");
    assert!(!run.stderr.contains("| 50"), "only the last lines should be quoted: {run:?}");

    Folder::new().sh("1", "kill -9 $$").shows(COULD_NOT_RUN, "signal 9");
}

#[test]
fn a_hanging_program_is_killed() {
    Folder::new().run("1 --timeout 100ms -- sleep 600").shows(UNKNOWN, "hangs: no call and no end for 100ms");
}

#[test]
fn a_flood_of_output_is_ended() {
    for script in ["yes", "yes | tr -d '\n' >&2"] {
        let run = Folder::new().sh("1", script);
        run.shows(UNKNOWN, "printed more than 1 MiB");
        // The message quotes at most 2,000 bytes of the output.
        assert!(run.stderr.len() < 3_000);
    }
}

#[test]
#[ignore = "slow"]
fn endless_retries_are_ended() {
    let Some(folder) = Folder::with_python() else { return };
    folder
        .run("3 -- python3 attempts.py retries_with_the_old_token")
        .shows(UNKNOWN, "retries for ever")
        .shows(UNKNOWN, "| once more");
    folder.run("1 -- python3 attempts.py takes_new_locks").shows(UNKNOWN, "retries for ever");
}

#[test]
fn a_nondeterministic_program_gets_no_verdict() {
    let Some(folder) = Folder::with_curl() else { return };

    // `mkdir` succeeds only in a buyer's first run, so later runs act differently.
    let other_call =
        r#"if mkdir call-$BUYER; then curl "$SHOP_URL/stock"; else curl "$SHOP_URL/payment"; fi"#;
    folder
        .sh("1", other_call)
        .shows(COULD_NOT_RUN, "acts differently")
        .shows(COULD_NOT_RUN, "One run: `read`. Another run: `look up`");

    let other_lock = r#"set $EVENTS; mkdir lock-$BUYER || shift; curl "$SHOP_URL/lock" -d name=$1"#;
    folder
        .sh("7", other_lock)
        .shows(COULD_NOT_RUN, "acts differently")
        .shows(COULD_NOT_RUN, "The lock changes from run to run");
}

#[test]
fn a_wrong_request_is_explained() {
    let Some(folder) = Folder::with_curl() else { return };
    // Columns: the path with curl's flags, expected explanation.
    let cases = [
        ("seats", "`GET /seats`: there is no such call"),
        ("lock -X POST", "`name` is missing"),
        ("stock -d seats=many", "`seats` cannot be \"many\""),
        ("stock?event=rock", "`event` cannot be \"rock\""),
        ("stock -d seats=0 -d tokn=1", "`tokn` is unknown"),
        ("stock -d {seats", "a form or a JSON object"),
    ];

    for (request, reason) in cases {
        folder.sh("1", &format!("curl $SHOP_URL/{request}")).shows(COULD_NOT_RUN, reason);
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn no_process_is_left_after_a_verdict_or_a_signal() {
    use rustix::process::{Pid, Signal, kill_process, test_kill_process};

    // Both copies of the program start two children: one in their process group, and one outside it.
    const CHILD_COUNT: usize = 4;
    let start_children = "sleep 60 & echo $! >>pids; echo $(setsid sh -c 'sleep 60 >&2 & echo $!') >>pids";
    let assert_no_child_left = |folder: &Folder| {
        let pids = folder.read("pids");
        assert!(pids.lines().count() >= CHILD_COUNT);
        for pid in pids.lines() {
            let process = Pid::from_raw(pid.parse().unwrap()).unwrap();
            assert!(test_kill_process(process).is_err(), "process {pid} still exists");
        }
    };

    // After a verdict.
    let folder = Folder::new();
    folder.sh("1", start_children).shows(NOT_SOLVED, "no ticket");
    assert_no_child_left(&folder);

    // After a signal to the judge.
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let folder = Folder::new();
        let mut judge = folder.command("1 -- sh -c").arg(format!("{start_children}; wait")).spawn().unwrap();
        let started = async || (folder.read("pids").lines().count() == CHILD_COUNT).then_some(());
        testkit::eventually(testkit::DEADLINE, "both copies run", started).await;

        kill_process(Pid::from_child(&judge), signal).unwrap();
        assert_eq!(judge.wait().unwrap().code(), Some(COULD_NOT_RUN));
        assert_no_child_left(&folder);
    }
}
