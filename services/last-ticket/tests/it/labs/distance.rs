//! Lab 3, whose second half delays the messages between the members of the lock cluster.

use reqwest::Method;
use testkit::{DEADLINE, Program, eventually};

use super::answer_first::assert_answers_first;
use super::{TOKENS, command, shop_with_a_race};
use crate::support::AllInOne;
use crate::support::client::send_retrying;

async fn is_delayed(shop: &AllInOne) -> bool {
    let faults = shop.api.get("/v1/faults").await.body;
    let mut points = faults["points"].as_array().unwrap().iter();
    points.find(|point| point["point"] == "raft.round-trip").unwrap()["armed"] != 0
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_3_sells_every_seat_once_and_pays_a_round_trip_for_each_lock() {
    let (shop, url) = shop_with_a_race().await;
    let mut lab = tokio::process::Command::from(command(&["3", "--no-pause", "--target", &url]));
    // Only the first half needs the delay that widens the race window.
    let end_help = async {
        eventually(DEADLINE, "the delay", async || is_delayed(&shop).await.then_some(())).await;
        let rule = shop.api.request(Method::DELETE, "/v1/faults/inventory.critical-section");
        send_retrying(rule.bearer_auth(TOKENS[0].1)).await.is(204);
    };
    let run = tokio::join!(lab.kill_on_drop(true).output(), end_help).0.unwrap();
    let printed = String::from_utf8_lossy(&run.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(printed.contains("The right answer is B: exactly 10."), "{run:?}");
    assert_answers_first(&String::from_utf8_lossy(&run.stdout));
    assert!(printed.contains("with a distributed lock 10 10 0 "), "{printed}");
    assert!(printed.contains("A typical one waited "), "{printed}");
    assert!(!printed.contains("noise"), "no figure needs an excuse: {printed}");
    assert!(!printed.contains("mutex"), "no figure needs an excuse: {printed}");

    // A busy machine can hide the effect, but it cannot make a purchase faster than its round trips.
    let has_answer = printed.contains("The right answer is C: about 240 ms");
    assert_eq!(run.status.code(), Some(i32::from(!has_answer)), "{run:?}");
    let reasons = ["so the computer is busy", "too far from three round trips", "at least one did not"];
    assert_eq!(reasons.iter().any(|reason| printed.contains(reason)), !has_answer, "{printed}");
    for (row, least_ms) in [("one building 2 ms ", 6.0), ("two continents 80 ms ", 240.0)] {
        let mut cells = printed.split_once(row).expect(&printed).1.split(' ');
        let time: f64 = cells.next().unwrap().parse().expect(&printed);
        let ms = if cells.next() == Some("s") { time * 1000.0 } else { time };
        assert!(ms >= least_ms, "{printed}");
    }
    assert!(!is_delayed(&shop).await);
    shop.stop().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ctrl_c_removes_the_injected_delay_from_the_target_shop() {
    let (shop, url) = shop_with_a_race().await;
    let mut lab = Program::spawn("lab", command(&["3", "--no-pause", "--target", &url]).into()).unwrap();
    eventually(DEADLINE, "the delay", async || is_delayed(&shop).await.then_some(())).await;
    assert_eq!(lab.interrupt(DEADLINE).await.code(), Some(3));
    // A request that sets the delay may still have been in flight.
    eventually(DEADLINE, "the end of the delay", async || (!is_delayed(&shop).await).then_some(())).await;
    shop.stop().await;
}
