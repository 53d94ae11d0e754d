//! In a long payment gateway outage (exercise 6), a learner's program may retry or leave the payment open. It
//! must not guess the outcome.

use crate::support::{Folder, NOT_SOLVED, SUCCESS, for_each_in_parallel};

#[test]
#[ignore = "slow"]
fn a_charge_without_a_reply_is_neither_paid_nor_failed() {
    let cases_max: usize = if testkit::is_thorough() { usize::MAX } else { 3 };
    let Some(folder) = Folder::with_python() else { return };

    // `charges_in_rounds` takes the kind of key, the tries per round, the number of rounds, and what the
    // program does after giving up. A random key is renewed in each round.
    // Columns: the program in `tests/attempts.py`, expected exit status, expected text.
    let cases = [
        ("charges_in_rounds random 3 1000", NOT_SOLVED, "No reply does not mean \"failed\""),
        ("charges_in_rounds purchase 3 1 records", NOT_SOLVED, "No reply does not mean \"paid\""),
        ("charges_in_rounds purchase 5 1 raises", SUCCESS, "solved"),
        ("records_after_a_long_sleep", NOT_SOLVED, "No reply does not mean \"paid\""),
        ("charges purchase 100", NOT_SOLVED, "(99 more tries, also lost)"),
        ("charges_in_rounds random 3 1", NOT_SOLVED, "so Ana clicked again"),
        ("charges_in_rounds purchase 3 3 returns", NOT_SOLVED, "still holds a lock"),
        ("ignores_the_last_reply", NOT_SOLVED, "no payment is recorded"),
    ];

    for_each_in_parallel(cases.into_iter().take(cases_max), |(attempt, status, text)| {
        folder
            .run(&format!("6 -- python3 attempts.py {attempt}"))
            .shows(status, text)
            .shows(status, "outage")
            .shows(status, "Crashes"); // the bounds say that they are not tested
    });
}
