//! A loop that ends by itself is interrupted like other calls, and the verdict says when orders were left
//! out.

use crate::support::Folder;

const ALL_TRIED: &str = "solved: each order has the right outcome";
const NOT_ALL_TRIED: &str = "but not all orders were tried";

#[thorough::only]
#[test]
fn buyers_who_retry_in_step_and_give_up_sell_nothing() {
    let Some(folder) = Folder::with_python() else { return };
    // The generated programs of `mutants` include three tries.
    let tries: &[u32] = if thorough::enabled!() { &[2, 5] } else { &[2] };
    for tries in tries {
        folder
            .run(&format!("7 -- python3 attempts.py releases_and_retries {tries}"))
            .shows(1, "no ticket was sold. It happens when both copies run in step");
    }
}

#[thorough::only]
#[test]
fn many_reads_under_the_lock_do_not_protect_a_later_write() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("2 -- python3 attempts.py reads_under_the_lock 3").shows(1, "2 tickets for 1 seat");
    if thorough::enabled!() {
        folder.run("2 --lang es -- python3 attempts.py reads_under_the_lock 10").shows(1, "avanzan a la par");
    }
}

#[thorough::only]
#[test]
fn a_loop_is_also_interrupted_where_the_copies_are_not_in_step() {
    let Some(folder) = Folder::with_python() else { return };
    for tries in [6, 100].into_iter().take(if thorough::enabled!() { 2 } else { 1 }) {
        folder
            .run(&format!("1 -- python3 attempts.py forgets_to_read_in_the_last_try {tries}"))
            .shows(1, "An order that shows it");
    }
}

#[thorough::only]
#[test]
fn the_verdict_says_whether_all_orders_of_a_loop_were_tried() {
    let Some(folder) = Folder::with_python() else { return };
    let judge =
        |lang, tries| folder.run(&format!("5 --lang {lang} -- python3 attempts.py tries_to_pay {tries}"));
    assert!(!judge("en", 5).shows(0, ALL_TRIED).out.contains("repeated"));
    judge("en", 1000).shows(0, NOT_ALL_TRIED).shows(0, "repeated");
    judge("es", 1000).shows(0, "no se probaron todos los órdenes");
}

#[thorough::only]
#[test]
fn a_right_program_whose_loop_has_too_many_orders_passes_and_is_told_so() {
    let Some(folder) = Folder::with_python() else { return };
    folder.run("5 -- python3 attempts.py takes_the_lock_often 8").shows(0, NOT_ALL_TRIED);
}
