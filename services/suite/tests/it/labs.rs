//! The labs of the workshop, as a learner runs them: each must show its effect.

use std::process::{Command, Output};
use std::time::Duration;

use reqwest::Method;

use crate::support::AllInOne;

fn lab(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_last-ticket"));
    command.arg("lab").args(args).output().unwrap()
}

/// Runs a lab, and returns what it printed.
#[track_caller]
fn shows_its_effect(args: &[&str]) -> String {
    let run = lab(&[args, &["--no-pause"]].concat());
    let (said, errors) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    eprintln!("{said}\n{errors}");
    assert_eq!(run.status.code(), Some(0));
    said.into_owned()
}

#[test]
fn lab_1_sells_seats_twice_without_a_lock() {
    let said = shows_its_effect(&["1"]);
    assert!(said.contains("4 of 6 orders sell the seat twice"));
    assert!(said.contains("last-ticket lab 2"), "the next lab is named");
}

#[test]
fn lab_2_needs_more_than_a_mutex_with_two_instances() {
    let said = shows_its_effect(&["2", "--lang", "es"]);
    assert!(said.contains("last-ticket lab 3 --lang es"), "the next lab has the same language");
}

#[test]
fn lab_3_sells_every_seat_once_with_a_shared_lock() {
    shows_its_effect(&["3"]);
}

#[test]
fn lab_4_loses_no_purchase_with_the_leader() {
    shows_its_effect(&["4"]);
}

#[test]
fn lab_5_refuses_the_write_of_a_holder_whose_lock_has_expired() {
    shows_its_effect(&["5"]);
}

#[test]
fn lab_6_charges_twice_without_a_stable_key() {
    shows_its_effect(&["6"]);
}

#[test]
fn lab_7_sells_without_a_lock_cluster() {
    shows_its_effect(&["7"]);
}

#[test]
fn lab_8_oversells_if_the_lock_is_released_before_the_write() {
    shows_its_effect(&["8"]);
}

#[test]
fn lab_9_ends_a_deadlock_by_its_time_limit() {
    shows_its_effect(&["9"]);
}

#[test]
fn lab_10_finishes_the_purchase_of_a_dead_checkout() {
    shows_its_effect(&["10"]);
}

#[test]
fn lab_11_waits_for_the_session_of_a_killed_program() {
    shows_its_effect(&["11"]);
}

#[test]
fn a_lab_that_does_not_exist_is_refused_before_anything_starts() {
    for number in ["0", "12", "race"] {
        let run = lab(&[number]);
        assert_eq!(run.status.code(), Some(3), "{number}");
        let said = String::from_utf8_lossy(&run.stderr);
        assert!(
            said.contains(&format!("there is no lab {number}. `last-ticket lab` lists all labs")),
            "{said}"
        );
    }
    let list = lab(&[]);
    assert_eq!(list.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&list.stdout).contains(" 11  "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_of_the_target_shows_the_result() {
    let suite = AllInOne::on_sqlite().await;
    let target = format!("127.0.0.1:{}", suite.door.ports().front_door);
    tokio::task::spawn_blocking(move || shows_its_effect(&["6", "--target", &target])).await.unwrap();
    let mut stream = suite.door.request(Method::GET, "/v1/stream").send().await.unwrap();
    let mut text = String::new();
    while !text.contains("[\"the same key for each try\",\"ticket\",\"1 × 49.00 EUR\"]") {
        let chunk = tokio::time::timeout(Duration::from_secs(10), stream.chunk()).await.expect(&text);
        text.push_str(&String::from_utf8_lossy(&chunk.unwrap().unwrap()));
    }
    suite.stop().await;
}

#[test]
fn a_lab_without_an_answer_of_its_target_says_so() {
    let port = testkit::free_ports(1)[0];
    let run = lab(&["1", "--no-pause", "--target", &format!("http://me:hunter2@127.0.0.1:{port}")]);
    assert_eq!(run.status.code(), Some(3));
    let said = String::from_utf8_lossy(&run.stderr);
    assert!(said.contains("no shop answers there"), "{said}");
    assert!(!said.contains("hunter2") && !String::from_utf8_lossy(&run.stdout).contains("hunter2"), "{said}");
}
