//! The judge tries several initial states of the shop (*worlds*), so a program that is correct only for the
//! task's state does not pass. The programs are in `tests/attempts.py`.

use crate::support::{Folder, NOT_SOLVED, SUCCESS};

/// One program, and the verdict that it must get.
struct Case {
    exercise: usize,
    /// The arguments that select the program in `attempts.py`.
    attempt: &'static str,
    status: i32,
    /// A part of the expected output.
    text: &'static str,
}

fn assert_verdicts(cases: &[Case]) {
    let Some(folder) = Folder::with_python() else { return };
    for &Case { exercise, attempt, status, text } in cases {
        folder.run(&format!("{exercise} -- python3 attempts.py {attempt}")).shows(status, text);
    }
}

#[test]
#[ignore = "slow"]
fn a_lost_update_shows_with_more_seats() {
    let lost_update = "the stock ends at 1, and should be 0. The program must also work for 2 seats";
    assert_verdicts(&[
        Case { exercise: 2, attempt: "writes_what_it_read_first", status: NOT_SOLVED, text: lost_update },
        Case { exercise: 4, attempt: "retries_with_the_old_number", status: NOT_SOLVED, text: lost_update },
        Case {
            exercise: 1,
            attempt: "locks_only_the_last_seats",
            status: NOT_SOLVED,
            text: "must also work for 100 seats",
        },
    ]);
}

#[test]
#[ignore = "slow"]
fn a_program_must_not_rely_on_the_initial_token_or_version() {
    assert_verdicts(&[
        Case {
            exercise: 3,
            attempt: "sends_the_token_as_version",
            status: NOT_SOLVED,
            text: "must also work for 100 seats",
        },
        Case {
            exercise: 1,
            attempt: "trusts_the_first_version",
            status: NOT_SOLVED,
            text: "1 ticket for 0 seats",
        },
    ]);
}

#[test]
#[ignore = "slow"]
fn each_purchase_needs_its_own_key() {
    let never_charged =
        "Ana (purchase 2) was never charged. The program must also work for two purchases of one buyer";
    assert_verdicts(&[
        Case { exercise: 5, attempt: "charges constant 1", status: NOT_SOLVED, text: never_charged },
        Case { exercise: 5, attempt: "charges buyer 1", status: NOT_SOLVED, text: never_charged },
        Case { exercise: 6, attempt: "charges buyer 9", status: NOT_SOLVED, text: never_charged },
        Case {
            exercise: 6,
            attempt: "charges constant 9",
            status: NOT_SOLVED,
            text: "Both purchases have the same key",
        },
    ]);
}

#[test]
#[ignore = "slow"]
fn each_event_has_its_own_stock() {
    assert_verdicts(&[
        Case {
            exercise: 7,
            attempt: "reads_one_event",
            status: NOT_SOLVED,
            text: "must also work for stocks of 1 (rock) and 2 (jazz)",
        },
        Case {
            exercise: 7,
            attempt: "adds_the_stocks",
            status: NOT_SOLVED,
            text: "must also work for stocks of 0 (rock) and 2 (jazz)",
        },
        Case { exercise: 7, attempt: "sorts_only_equal_stocks", status: NOT_SOLVED, text: "a deadlock" },
    ]);
}

#[test]
#[ignore = "slow"]
fn carts_that_share_one_event_must_share_a_lock() {
    let cause = "Both want rock, but their locks have different names";
    assert_verdicts(&[Case {
        exercise: 7,
        attempt: "locks_the_cart joined",
        status: NOT_SOLVED,
        text: cause,
    }]);
    if testkit::is_thorough() {
        assert_verdicts(&[
            Case { exercise: 7, attempt: "locks_the_cart first", status: NOT_SOLVED, text: cause },
            Case { exercise: 7, attempt: "locks_the_cart last", status: NOT_SOLVED, text: cause },
            Case {
                exercise: 7,
                attempt: "ignores_the_cart",
                status: NOT_SOLVED,
                text: "Take the events from `EVENTS`",
            },
        ]);
    }
}

#[test]
#[ignore = "slow"]
fn a_buyer_who_takes_both_locks_together_passes_with_each_pair_of_stocks() {
    let Some(folder) = Folder::with_python() else { return };
    let output = folder
        .run("7 -- python3 attempts.py locks_together")
        .shows(SUCCESS, "solved")
        .stdout
        .replace('\n', " ");
    for (rock, jazz) in [(1, 1), (1, 2), (2, 1), (0, 2), (2, 0), (100, 50)] {
        assert!(output.contains(&format!("stocks of {rock} (rock) and {jazz} (jazz)")), "{output}");
    }
}

#[test]
#[ignore = "slow"]
fn one_buyer_may_give_up_in_a_conflict_but_not_both() {
    assert_verdicts(&[
        Case { exercise: 7, attempt: "gives_up 1", status: NOT_SOLVED, text: "no ticket was sold" },
        Case { exercise: 7, attempt: "gives_up 3", status: NOT_SOLVED, text: "(ends without unlock)" },
        Case {
            exercise: 3,
            attempt: "sends_the_token_once",
            status: SUCCESS,
            text: "one buyer can give up although a seat is free",
        },
    ]);
}

#[test]
#[ignore = "slow"]
fn the_verdict_says_what_was_tried_and_mentions_repeated_calls_only_if_there_are_any() {
    let Some(folder) = Folder::with_python() else { return };
    // Columns: language, the expected list of worlds, the word that mentions repeated calls.
    let cases = [
        ("en", "Cases: 1 seat; 2 seats; 0 seats; 100 seats.", "repeated"),
        ("es", "Casos: 1 asiento; 2 asientos; 0 asientos; 100 asientos.", "repetida"),
    ];

    for (lang, worlds, repeat_word) in cases {
        let judge = |attempt| folder.run(&format!("1 --lang {lang} -- python3 attempts.py {attempt}"));
        let loop_free_output = judge("locked gala sell").shows(SUCCESS, "").stdout.replace('\n', " ");
        assert!(loop_free_output.contains(worlds), "{loop_free_output}");
        assert!(!loop_free_output.contains(repeat_word), "{loop_free_output}");

        // There is no "Note" or "Nota" about a buyer who gives up.
        assert!(!loop_free_output.contains("Not"), "{loop_free_output}");

        // A failing verdict also mentions repeated calls only if the program has a loop.
        assert!(!judge("sell").shows(NOT_SOLVED, "").stdout.contains(repeat_word));
        judge("polls 5").shows(NOT_SOLVED, repeat_word);
    }
}
