//! A program that cannot be judged gets one message and status 3 or 4, and leaves no process behind.

use crate::support::Folder;

#[test]
fn a_missing_program_is_named() {
    Folder::new().run("1 -- ./missing").shows(3, "cannot start \"./missing\": it was not found");
    Folder::new().run("1 --lang es -- ./missing").shows(3, "no se encontró");
}

#[test]
fn a_crash_shows_the_end_of_the_output() {
    let run = Folder::new().sh("1", "seq 100; echo broken >&2; exit 7");
    run.shows(3, "ended with status 7").shows(3, "| 100\n  | broken");
    assert!(!run.err.contains("| 50"));
    Folder::new().sh("1", "kill -9 $$").shows(3, "signal 9");
}

#[test]
fn a_hanging_program_is_killed() {
    Folder::new().run("1 --timeout 100ms -- sleep 600").shows(4, "hangs: no call and no end for 100ms");
}

#[test]
fn a_flood_of_output_is_ended() {
    for script in ["yes", "yes | tr -d '\n' >&2"] {
        assert!(Folder::new().sh("1", script).shows(4, "printed more than 1 MiB").err.len() < 3_000);
    }
}

#[thorough::only]
#[test]
fn endless_retries_are_ended() {
    let Some(folder) = Folder::with_python() else { return };
    folder
        .run("3 -- python3 attempts.py retries_with_the_old_token")
        .shows(4, "retries for ever")
        .shows(4, "| once more");
    folder.run("1 -- python3 attempts.py takes_new_locks").shows(4, "retries for ever");
}

#[test]
fn a_nondeterministic_program_gets_no_verdict() {
    let Some(folder) = Folder::with_curl() else { return };
    let other_call =
        r#"if mkdir call-$BUYER; then curl "$SHOP_URL/stock"; else curl "$SHOP_URL/payment"; fi"#;
    folder
        .sh("1", other_call)
        .shows(3, "acts differently")
        .shows(3, "One run: `read`. Another run: `look up`");
    let other_lock = r#"set $EVENTS; mkdir lock-$BUYER || shift; curl "$SHOP_URL/lock" -d name=$1"#;
    folder.sh("7", other_lock).shows(3, "acts differently").shows(3, "The lock changes from run to run");
}

#[test]
fn a_wrong_request_is_explained() {
    let Some(folder) = Folder::with_curl() else { return };
    for (request, reason) in [
        ("seats", "`GET /seats`: there is no such call"),
        ("lock -X POST", "`name` is missing"),
        ("stock -d seats=many", "`seats` cannot be \"many\""),
        ("stock?event=rock", "`event` cannot be \"rock\""),
        ("stock -d seats=0 -d tokn=1", "`tokn` is unknown"),
        ("stock -d {seats", "a form or a JSON object"),
    ] {
        folder.sh("1", &format!("curl $SHOP_URL/{request}")).shows(3, reason);
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn no_process_is_left_after_a_verdict_or_a_signal() {
    use rustix::process::{Pid, Signal, kill_process, test_kill_process};

    let children = "sleep 60 & echo $! >>pids; echo $(setsid sh -c 'sleep 60 >&2 & echo $!') >>pids";
    let none_is_left = |folder: &Folder| {
        let pids = folder.read("pids");
        assert!(pids.lines().count() >= 4);
        for pid in pids.lines() {
            assert!(
                test_kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap()).is_err(),
                "{pid} is left"
            );
        }
    };
    let folder = Folder::new();
    folder.sh("1", children).shows(1, "no ticket");
    none_is_left(&folder);

    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let folder = Folder::new();
        let mut judge = folder.command("1 -- sh -c").arg(format!("{children}; wait")).spawn().unwrap();
        let started = async || (folder.read("pids").lines().count() == 4).then_some(());
        testkit::eventually(testkit::DEADLINE, "both copies run", started).await;
        kill_process(Pid::from_child(&judge), signal).unwrap();
        assert_eq!(judge.wait().unwrap().code(), Some(3));
        none_is_left(&folder);
    }
}
