//! In a long outage, a program may retry or leave the payment open. It must not guess the outcome.

use crate::support::{Folder, for_each_in_parallel};

#[thorough::only]
#[test]
fn a_charge_without_a_reply_is_neither_paid_nor_failed() {
    const CASES: usize = if thorough::enabled!() { usize::MAX } else { 3 };
    let Some(folder) = Folder::with_python() else { return };
    let cases = [
        ("charges_in_rounds random 3 1000", 1, "No reply does not mean \"failed\""),
        ("charges_in_rounds purchase 3 1 records", 1, "No reply does not mean \"paid\""),
        ("charges_in_rounds purchase 5 1 raises", 0, "solved"),
        ("records_after_a_long_sleep", 1, "No reply does not mean \"paid\""),
        ("charges purchase 100", 1, "(99 more tries, also lost)"),
        ("charges_in_rounds random 3 1", 1, "so Ana clicked again"),
        ("charges_in_rounds purchase 3 3 returns", 1, "still holds a lock"),
        ("ignores_the_last_reply", 1, "no payment is recorded"),
    ];
    for_each_in_parallel(cases.into_iter().take(CASES), |(attempt, status, text)| {
        folder
            .run(&format!("6 -- python3 attempts.py {attempt}"))
            .shows(status, text)
            .shows(status, "outage");
    });
}
