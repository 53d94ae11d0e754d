//! The judge interleaves the calls of a bounded loop like any others, and its verdict says when interleavings
//! ("orders") were left out. The programs are in `tests/attempts.py`.

use crate::support::{Folder, NOT_SOLVED, SUCCESS};

const ALL_TRIED: &str = "solved: each order has the right outcome";
const NOT_ALL_TRIED: &str = "but not all orders were tried";

#[test]
#[ignore = "slow"]
fn buyers_who_retry_in_step_and_give_up_sell_nothing() {
    let Some(folder) = Folder::with_python() else { return };
    // `mutants.rs` covers three tries.
    let try_counts: &[u32] = if testkit::is_thorough() { &[2, 5] } else { &[2] };
    for tries in try_counts {
        folder
            .run(&format!("7 -- python3 attempts.py releases_and_retries {tries}"))
            .shows(NOT_SOLVED, "no ticket was sold. It happens when both copies run in step");
    }
}

#[test]
#[ignore = "slow"]
fn many_reads_under_the_lock_do_not_protect_a_later_write() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("2 -- python3 attempts.py reads_under_the_lock 3").shows(NOT_SOLVED, "2 tickets for 1 seat");
    if testkit::is_thorough() {
        folder
            .run("2 --lang es -- python3 attempts.py reads_under_the_lock 10")
            .shows(NOT_SOLVED, "avanzan a la par");
    }
}

#[test]
#[ignore = "slow"]
fn a_loop_is_also_interrupted_where_the_copies_are_not_in_step() {
    let Some(folder) = Folder::with_python() else { return };
    let try_counts: &[u32] = if testkit::is_thorough() { &[6, 100] } else { &[6] };
    for tries in try_counts {
        folder
            .run(&format!("1 -- python3 attempts.py forgets_to_read_in_the_last_try {tries}"))
            .shows(NOT_SOLVED, "An order that shows it");
    }
}

#[test]
#[ignore = "slow"]
fn the_verdict_says_whether_all_orders_of_a_loop_were_tried() {
    let Some(folder) = Folder::with_python() else { return };
    let judge =
        |lang, tries| folder.run(&format!("5 --lang {lang} -- python3 attempts.py tries_to_pay {tries}"));

    // A short loop is searched exhaustively.
    let run = judge("en", 5);
    run.shows(SUCCESS, ALL_TRIED);
    assert!(!run.stdout.contains("repeated"));

    // The middle iterations of a long loop are not interrupted.
    judge("en", 1000).shows(SUCCESS, NOT_ALL_TRIED).shows(SUCCESS, "repeated");
    judge("es", 1000).shows(SUCCESS, "no se probaron todos los órdenes");
}

#[test]
#[ignore = "slow"]
fn a_right_program_whose_loop_has_too_many_orders_passes_and_is_told_so() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("5 -- python3 attempts.py takes_the_lock_often 8").shows(SUCCESS, NOT_ALL_TRIED);
}
