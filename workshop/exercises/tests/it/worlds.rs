//! Programs that are correct only for the task's initial state do not pass. They are in `attempts.py`.

use crate::support::Folder;

/// Checks for each attempt the status and a part of the output.
fn check(attempts: &[(usize, &str, i32, &str)]) {
    let Some(folder) = Folder::with_python() else { return };
    for &(number, attempt, status, text) in attempts {
        folder.run(&format!("{number} -- python3 attempts.py {attempt}")).shows(status, text);
    }
}

#[thorough::only]
#[test]
fn a_lost_update_shows_with_more_seats() {
    let lost = "the stock ends at 1, and should be 0. The program must also work for 2 seats";
    check(&[
        (2, "writes_what_it_read_first", 1, lost),
        (4, "retries_with_the_old_number", 1, lost),
        (1, "locks_only_the_last_seats", 1, "must also work for 100 seats"),
    ]);
}

#[thorough::only]
#[test]
fn a_program_must_not_rely_on_the_initial_token_or_version() {
    check(&[
        (3, "sends_the_token_as_version", 1, "must also work for 100 seats"),
        (1, "trusts_the_first_version", 1, "1 ticket for 0 seats"),
    ]);
}

#[thorough::only]
#[test]
fn each_purchase_needs_its_own_key() {
    let free =
        "Ana (purchase 2) was never charged. The program must also work for two purchases of one buyer";
    check(&[
        (5, "charges constant 1", 1, free),
        (5, "charges buyer 1", 1, free),
        (6, "charges buyer 9", 1, free),
        (6, "charges constant 9", 1, "Both purchases have the same key"),
    ]);
}

#[thorough::only]
#[test]
fn each_event_has_its_own_stock() {
    check(&[
        (7, "reads_one_event", 1, "must also work for stocks of 1 (rock) and 2 (jazz)"),
        (7, "adds_the_stocks", 1, "must also work for stocks of 0 (rock) and 2 (jazz)"),
        (7, "sorts_only_equal_stocks", 1, "a deadlock"),
    ]);
}

#[thorough::only]
#[test]
fn carts_that_share_one_event_must_share_a_lock() {
    let cause = "Both want rock, but their locks have different names";
    check(&[(7, "locks_the_cart joined", 1, cause)]);
    if thorough::enabled!() {
        check(&[
            (7, "locks_the_cart first", 1, cause),
            (7, "locks_the_cart last", 1, cause),
            (7, "ignores_the_cart", 1, "Take the events from `EVENTS`"),
        ]);
    }
}

#[thorough::only]
#[test]
fn a_buyer_who_takes_both_locks_together_passes_with_each_pair_of_stocks() {
    let Some(folder) = Folder::with_python() else { return };
    let said =
        folder.run("7 -- python3 attempts.py locks_together").shows(0, "solved").out.replace('\n', " ");
    for (rock, jazz) in [(1, 1), (1, 2), (2, 1), (0, 2), (2, 0), (100, 50)] {
        assert!(said.contains(&format!("stocks of {rock} (rock) and {jazz} (jazz)")), "{said}");
    }
}

#[thorough::only]
#[test]
fn one_buyer_may_give_up_in_a_conflict_but_not_both() {
    check(&[
        (7, "gives_up 1", 1, "no ticket was sold"),
        (7, "gives_up 3", 1, "(ends without unlock)"),
        (3, "sends_the_token_once", 0, "one buyer can give up although a seat is free"),
    ]);
}

#[thorough::only]
#[test]
fn the_verdict_says_what_was_tried_and_mentions_repeated_calls_only_if_there_are_any() {
    let Some(folder) = Folder::with_python() else { return };
    for (lang, cases, word) in [
        ("en", "Cases: 1 seat; 2 seats; 0 seats; 100 seats.", "repeated"),
        ("es", "Casos: 1 asiento; 2 asientos; 0 asientos; 100 asientos.", "repetida"),
    ] {
        let judge = |attempt| folder.run(&format!("1 --lang {lang} -- python3 attempts.py {attempt}"));
        let straight = judge("locked gala sell").shows(0, "").out.replace('\n', " ");
        assert!(straight.contains(cases), "{straight}");
        assert!(!straight.contains(word), "{straight}");
        assert!(!straight.contains("Not"), "{straight}");
        assert!(!judge("sell").shows(1, "").out.contains(word));
        judge("polls 5").shows(1, word);
    }
}
