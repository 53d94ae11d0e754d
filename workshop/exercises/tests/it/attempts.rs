//! Wrong fixes fail with the shortest interleaving, and alternative correct solutions pass. The programs are
//! in `attempts.py`.

use crate::support::Folder;

const OVERSOLD: &str = "2 tickets for 1 seat";
const TWICE: &str = "Ana was charged twice";

fn check(number: usize, wrong: &[(&str, &str, usize)], right: &[&str]) {
    let Some(folder) = Folder::with_python() else { return };
    let judge = |attempt| folder.run(&format!("{number} -- python3 attempts.py {attempt}"));
    for &(attempt, reason, steps) in wrong {
        judge(attempt).fails(reason, steps);
    }
    for &attempt in right {
        judge(attempt).shows(0, "solved");
    }
}

#[test]
fn the_race_needs_a_distributed_lock_or_a_version() {
    let wrong =
        [("ben_sleeps sell", OVERSOLD, 4), ("reads 2", OVERSOLD, 6), ("locked buyer sell", OVERSOLD, 6)];
    check(1, &wrong, &["optimistic"]);
}

#[thorough::only]
#[test]
fn the_lock_must_cover_the_read_and_the_write() {
    let wrong = [
        ("reads_before_the_lock", OVERSOLD, 6),
        ("ben_sleeps reads_before_the_lock", OVERSOLD, 6),
        ("locked buyer sell", OVERSOLD, 6),
    ];
    check(2, &wrong, &["reads_again_under_the_lock"]);
}

#[thorough::only]
#[test]
fn no_check_by_the_paused_holder_helps() {
    check(
        3,
        &[("checks_the_lock plain", OVERSOLD, 9), ("reads_twice plain", OVERSOLD, 9)],
        &["optimistic", "polls 1000"],
    );
}

#[thorough::only]
#[test]
fn a_token_on_the_write_does_not_stop_the_holder_who_writes_first() {
    check(
        4,
        &[("checks_the_lock fenced", OVERSOLD, 9), ("reads_twice fenced", OVERSOLD, 9)],
        &["fences_the_read"],
    );
}

#[thorough::only]
#[test]
fn a_double_click_needs_something_that_both_clicks_share() {
    let wrong = [("looks_twice", TWICE, 6), ("locked random pay", TWICE, 6), ("charges random 1", TWICE, 2)];
    check(5, &wrong, &["claims", "charges purchase 1", "waits_for_the_first_click"]);
}

#[test]
fn a_lost_reply_needs_retries_with_one_key_for_each_purchase() {
    let wrong = [
        ("charges fresh 9", TWICE, 2),
        ("charges constant 9", "Ben was never charged", 4),
        ("charges purchase 2", "Ben was never charged", 5),
    ];
    check(6, &wrong, &["charges random 1000"]);
}

#[thorough::only]
#[test]
fn a_buyer_must_not_keep_one_lock_and_wait_for_the_other() {
    let wrong = [
        ("ben_sleeps locks_as_given", "a deadlock", 4),
        ("polls_the_second_lock kept", "a deadlock", 6),
        ("one_event_at_a_time", "Ana must get one ticket for each event", 14),
    ];
    check(7, &wrong, &[]);
}

#[thorough::only]
#[test]
fn a_buyer_may_poll_the_second_lock_if_it_releases_the_first() {
    check(7, &[], &["polls_the_second_lock released"]);
}

#[thorough::only]
#[test]
fn a_loop_that_ends_is_followed_to_its_end() {
    check(1, &[("reads 10", OVERSOLD, 22), ("polls 20", OVERSOLD, 25)], &[]);
}

#[thorough::only]
#[test]
fn a_program_must_serve_each_buyer_while_there_are_seats() {
    Folder::new().run("1 -- true").shows(1, "no ticket was sold");
    Folder::new().run("5 -- true").shows(1, "Ana was never charged");
    let wrong =
        [("only_ana", "only 1 ticket for 2 seats", 2), ("locked gala writes_zero", "the stock ends at 0", 7)];
    check(1, &wrong, &[]);
    let Some(folder) = Folder::with_python() else { return };
    folder.run("1 -- python3 attempts.py only_ana").shows(1, "must also work for 2 seats");
}

#[thorough::only]
#[test]
fn a_lock_must_be_released_on_every_path() {
    const KEPT: &str = "Ana ended and still holds a lock";
    check(1, &[("keeps_the_lock_if sold-out", KEPT, 3)], &[]);
    check(5, &[("keeps_the_lock_if_paid", KEPT, 9)], &[]);
    if thorough::enabled!() {
        check(4, &[("keeps_the_lock_if refused", "Ben ended and still holds a lock", 8)], &[]);
    }
}

#[test]
fn a_charge_must_be_recorded() {
    check(5, &[("forgets_the_record", "Ana was charged, but no payment is recorded", 2)], &[]);
}

#[test]
fn merged_orders_are_all_counted() {
    let Some(folder) = Folder::with_curl() else { return };
    let script = r#"curl "$SHOP_URL/payment"; curl -X POST "$SHOP_URL/charge" -H "Idempotency-Key: $PURCHASE"; curl -X POST "$SHOP_URL/payment""#;
    // Two sequences of three calls have 6! / (3! 3!) = 20 orders, in each of the two worlds.
    folder.sh("5", script).shows(0, "Orders tried: 40.");
}

#[thorough::only]
#[test]
fn random_names_look_the_same_in_each_run() {
    let Some(folder) = Folder::with_python() else { return };
    let judge = || folder.run("1 -- python3 attempts.py locked random sell");
    assert_eq!(judge().shows(1, "lock (random name #2)").out, judge().out);
}

#[thorough::only]
#[test]
fn a_key_from_the_clock_does_not_pass() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("5 -- python3 attempts.py charges clock 1").shows(1, TWICE);
}

#[thorough::only]
#[test]
fn a_client_that_gives_up_on_a_held_call_gets_the_same_verdict() {
    let Some(folder) = Folder::with_curl() else { return };
    // In their second run, both copies run at once. Ben then makes his call only after Ana has given up on
    // hers. Her timeout leaves time to send the call, also if the machine stalls for 2 seconds.
    let script = r#"
        if mkdir first-$BUYER || ! mkdir second-$BUYER; then exec curl "$SHOP_URL/stock" -d seats=0; fi
        if [ $BUYER = ana ]; then curl -m 4 "$SHOP_URL/stock" -d seats=0 || touch gave-up; exit; fi
        until [ -e gave-up ]; do sleep 0.1; done
        curl "$SHOP_URL/stock" -d seats=0"#;
    folder.sh("1", script).fails(OVERSOLD, 2);
    assert!(folder.path("gave-up").exists());
}

#[thorough::only]
#[test]
fn a_sleep_that_the_judge_cannot_wait_for_makes_the_verdict_unknown() {
    let Some(folder) = Folder::with_curl() else { return };
    let script = r#"
        for delay in 0 0 600; do curl -f "$SHOP_URL/lock" -d name=$PURCHASE -d wait=false && break; sleep $delay; done
        curl "$SHOP_URL/payment" -X POST | grep false || curl "$SHOP_URL/charge" -X POST
        curl "$SHOP_URL/unlock" -d name=$PURCHASE"#;
    folder.sh("5 --timeout 5s", script).shows(4, "unknown: ").shows(4, "shorten its sleeps");
}
