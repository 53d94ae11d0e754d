//! Wrong fixes fail with the shortest interleaving, and alternative correct solutions pass. The programs are
//! functions in `tests/attempts.py`: the attempt `charges fresh 9` runs `charges("fresh", "9")`.

use crate::support::{Folder, NOT_SOLVED, SUCCESS, UNKNOWN};

const OVERSOLD: &str = "2 tickets for 1 seat";
const CHARGED_TWICE: &str = "Ana was charged twice";

/// A program that the judge must reject.
struct WrongFix {
    /// The arguments that select the program in `attempts.py`.
    attempt: &'static str,
    reason: &'static str,
    /// The length of the interleaving that the judge must show.
    steps: usize,
}

/// Asserts that in this exercise, each wrong fix fails as described and each correct one passes.
fn assert_verdicts(exercise: usize, wrong_fixes: &[WrongFix], correct_fixes: &[&str]) {
    let Some(folder) = Folder::with_python() else { return };
    let judge = |attempt| folder.run(&format!("{exercise} -- python3 attempts.py {attempt}"));
    for &WrongFix { attempt, reason, steps } in wrong_fixes {
        judge(attempt).fails(reason, steps);
    }
    for &attempt in correct_fixes {
        judge(attempt).shows(SUCCESS, "solved");
    }
}

#[test]
fn the_race_needs_a_distributed_lock_or_a_version() {
    let wrong_fixes = [
        WrongFix { attempt: "ben_sleeps sell", reason: OVERSOLD, steps: 4 },
        WrongFix { attempt: "reads 2", reason: OVERSOLD, steps: 6 },
        WrongFix { attempt: "locked buyer sell", reason: OVERSOLD, steps: 6 },
    ];
    assert_verdicts(1, &wrong_fixes, &["optimistic"]);
}

#[test]
#[ignore = "slow"]
fn the_lock_must_cover_the_read_and_the_write() {
    let wrong_fixes = [
        WrongFix { attempt: "reads_before_the_lock", reason: OVERSOLD, steps: 6 },
        WrongFix { attempt: "ben_sleeps reads_before_the_lock", reason: OVERSOLD, steps: 6 },
        WrongFix { attempt: "locked buyer sell", reason: OVERSOLD, steps: 6 },
    ];
    assert_verdicts(2, &wrong_fixes, &["reads_again_under_the_lock"]);
}

#[test]
#[ignore = "slow"]
fn no_check_by_the_paused_holder_helps() {
    let wrong_fixes = [
        WrongFix { attempt: "checks_the_lock plain", reason: OVERSOLD, steps: 9 },
        WrongFix { attempt: "reads_twice plain", reason: OVERSOLD, steps: 9 },
    ];
    assert_verdicts(3, &wrong_fixes, &["optimistic", "polls 1000"]);
}

#[test]
#[ignore = "slow"]
fn a_token_on_the_write_does_not_stop_the_holder_who_writes_first() {
    let wrong_fixes = [
        WrongFix { attempt: "checks_the_lock fenced", reason: OVERSOLD, steps: 9 },
        WrongFix { attempt: "reads_twice fenced", reason: OVERSOLD, steps: 9 },
    ];
    assert_verdicts(4, &wrong_fixes, &["fences_the_read"]);
}

#[test]
#[ignore = "slow"]
fn a_double_click_needs_something_that_both_clicks_share() {
    let wrong_fixes = [
        WrongFix { attempt: "looks_twice", reason: CHARGED_TWICE, steps: 6 },
        WrongFix { attempt: "locked random pay", reason: CHARGED_TWICE, steps: 6 },
        WrongFix { attempt: "charges random 1", reason: CHARGED_TWICE, steps: 2 },
    ];
    assert_verdicts(5, &wrong_fixes, &["claims", "charges purchase 1", "waits_for_the_first_click"]);
}

#[test]
fn a_lost_reply_needs_retries_with_one_key_for_each_purchase() {
    let wrong_fixes = [
        WrongFix { attempt: "charges fresh 9", reason: CHARGED_TWICE, steps: 2 },
        WrongFix { attempt: "charges constant 9", reason: "Ben was never charged", steps: 4 },
        WrongFix { attempt: "charges purchase 2", reason: "Ben was never charged", steps: 5 },
    ];
    assert_verdicts(6, &wrong_fixes, &["charges random 1000"]);
}

#[test]
#[ignore = "slow"]
fn a_buyer_must_not_keep_one_lock_and_wait_for_the_other() {
    let wrong_fixes = [
        WrongFix { attempt: "ben_sleeps locks_as_given", reason: "a deadlock", steps: 4 },
        WrongFix { attempt: "polls_the_second_lock kept", reason: "a deadlock", steps: 6 },
        WrongFix {
            attempt: "one_event_at_a_time",
            reason: "Ana must get one ticket for each event",
            steps: 14,
        },
    ];
    assert_verdicts(7, &wrong_fixes, &[]);
}

#[test]
#[ignore = "slow"]
fn a_buyer_may_poll_the_second_lock_if_it_releases_the_first() {
    assert_verdicts(7, &[], &["polls_the_second_lock released"]);
}

#[test]
#[ignore = "slow"]
fn a_loop_that_ends_is_followed_to_its_end() {
    let wrong_fixes = [
        WrongFix { attempt: "reads 10", reason: OVERSOLD, steps: 22 },
        WrongFix { attempt: "polls 20", reason: OVERSOLD, steps: 25 },
    ];
    assert_verdicts(1, &wrong_fixes, &[]);
}

#[test]
#[ignore = "slow"]
fn a_program_must_serve_each_buyer_while_there_are_seats() {
    Folder::new().run("1 -- true").shows(NOT_SOLVED, "no ticket was sold");
    Folder::new().run("5 -- true").shows(NOT_SOLVED, "Ana was never charged");
    let wrong_fixes = [
        WrongFix { attempt: "only_ana", reason: "only 1 ticket for 2 seats", steps: 2 },
        WrongFix { attempt: "locked gala writes_zero", reason: "the stock ends at 0", steps: 7 },
    ];
    assert_verdicts(1, &wrong_fixes, &[]);
    let Some(folder) = Folder::with_python() else { return };
    folder.run("1 -- python3 attempts.py only_ana").shows(NOT_SOLVED, "must also work for 2 seats");
}

#[test]
#[ignore = "slow"]
fn a_lock_must_be_released_on_every_path() {
    const KEPT_LOCK: &str = "Ana ended and still holds a lock";
    let wrong_fixes = [WrongFix { attempt: "keeps_the_lock_if sold-out", reason: KEPT_LOCK, steps: 3 }];
    assert_verdicts(1, &wrong_fixes, &[]);
    let wrong_fixes = [WrongFix { attempt: "keeps_the_lock_if_paid", reason: KEPT_LOCK, steps: 9 }];
    assert_verdicts(5, &wrong_fixes, &[]);
    if testkit::is_thorough() {
        let wrong_fixes = [WrongFix {
            attempt: "keeps_the_lock_if refused",
            reason: "Ben ended and still holds a lock",
            steps: 8,
        }];
        assert_verdicts(4, &wrong_fixes, &[]);
    }
}

#[test]
fn a_charge_must_be_recorded() {
    let wrong_fixes = [WrongFix {
        attempt: "forgets_the_record",
        reason: "Ana was charged, but no payment is recorded",
        steps: 2,
    }];
    assert_verdicts(5, &wrong_fixes, &[]);
}

#[test]
fn merged_orders_are_all_counted() {
    let Some(folder) = Folder::with_curl() else { return };
    let script = r#"curl "$SHOP_URL/payment"; curl -X POST "$SHOP_URL/charge" -H "Idempotency-Key: $PURCHASE"; curl -X POST "$SHOP_URL/payment""#;
    // Two sequences of three calls have 6! / (3! 3!) = 20 interleavings, in each of two initial states.
    folder.sh("5", script).shows(SUCCESS, "Orders tried: 40.");
}

#[test]
#[ignore = "slow"]
fn random_names_look_the_same_in_each_run() {
    let Some(folder) = Folder::with_python() else { return };
    let judge = || folder.run("1 -- python3 attempts.py locked random sell");

    let first = judge();
    first.shows(NOT_SOLVED, "lock (random name #2)");
    let second = judge();
    assert_eq!(first.stdout, second.stdout);
}

#[test]
#[ignore = "slow"]
fn a_key_from_the_clock_does_not_pass() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("5 -- python3 attempts.py charges clock 1").shows(NOT_SOLVED, CHARGED_TWICE);
}

#[test]
#[ignore = "slow"]
fn a_client_that_gives_up_on_a_held_call_gets_the_same_verdict() {
    let Some(folder) = Folder::with_curl() else { return };
    // `mkdir` succeeds only once, which singles out each buyer's second run. In that run, both processes run
    // at once, and Ben calls only after Ana's call has timed out. Her 4-second timeout is long enough to send
    // the call even if the machine stalls for 2 seconds.
    let script = r#"
        if mkdir first-$BUYER || ! mkdir second-$BUYER; then exec curl "$SHOP_URL/stock" -d seats=0; fi
        if [ $BUYER = ana ]; then curl -m 4 "$SHOP_URL/stock" -d seats=0 || touch gave-up; exit; fi
        until [ -e gave-up ]; do sleep 0.1; done
        curl "$SHOP_URL/stock" -d seats=0"#;
    folder.sh("1", script).fails(OVERSOLD, 2);
    assert!(folder.path("gave-up").exists());
}

#[test]
#[ignore = "slow"]
fn a_sleep_that_the_judge_cannot_wait_for_makes_the_verdict_unknown() {
    let Some(folder) = Folder::with_curl() else { return };
    let script = r#"
        for delay in 0 0 600; do curl -f "$SHOP_URL/lock" -d name=$PURCHASE -d wait=false && break; sleep $delay; done
        curl "$SHOP_URL/payment" -X POST | grep false || curl "$SHOP_URL/charge" -X POST
        curl "$SHOP_URL/unlock" -d name=$PURCHASE"#;
    folder.sh("5 --timeout 5s", script).shows(UNKNOWN, "unknown: ").shows(UNKNOWN, "shorten its sleeps");
}
