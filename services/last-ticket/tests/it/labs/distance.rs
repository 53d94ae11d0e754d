//! Lab 3 of the workshop. Its first half sells ten seats under the distributed lock. Its second half delays
//! the messages between the lock cluster's members, and times a purchase.

use reqwest::Method;
use testkit::{DEADLINE, Program, eventually};

use super::answer_first::assert_answers_first;
use super::{
    EXIT_COULD_NOT_RUN, EXIT_EFFECT_NOT_SEEN, PRESENTER_TOKEN, collapse_whitespace, lab_command,
    shop_with_a_race,
};
use crate::support::AllInOne;
use crate::support::client::send_retrying;

/// Whether the fault that delays the members' messages is armed.
async fn is_delayed(shop: &AllInOne) -> bool {
    let faults = shop.api.get("/v1/faults").await.body;
    let mut points = faults["points"].as_array().unwrap().iter();
    points.find(|point| point["point"] == "raft.round-trip").unwrap()["armed"] != 0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_3_sells_every_seat_once_and_pays_a_round_trip_for_each_lock() {
    let (shop, url) = shop_with_a_race().await;
    let mut lab = tokio::process::Command::from(lab_command(&["3", "--no-pause", "--target", &url]));
    // Only the first half needs the delay that widens the race window.
    let remove_race_delay = async {
        eventually(DEADLINE, "the delay", async || is_delayed(&shop).await.then_some(())).await;
        let request = shop.api.request(Method::DELETE, "/v1/faults/inventory.critical-section");
        send_retrying(request.bearer_auth(PRESENTER_TOKEN)).await.is(204);
    };
    let (output, ()) = tokio::join!(lab.kill_on_drop(true).output(), remove_race_delay);
    let output = output.unwrap();

    let printed = collapse_whitespace(&String::from_utf8_lossy(&output.stdout));
    assert!(printed.contains("The right answer is B: exactly 10."), "{output:?}");
    assert_answers_first(&String::from_utf8_lossy(&output.stdout));
    assert!(printed.contains("with a distributed lock 10 10 0 "), "{printed}");
    assert!(printed.contains("A typical one waited "), "{printed}");
    assert!(!printed.contains("noise"), "the lab prints no warning about noise: {printed}");
    assert!(!printed.contains("mutex"), "the lab prints no caveat about a mutex: {printed}");

    // A busy machine can hide the effect, but it cannot make a purchase faster than its round trips.
    let has_answer = printed.contains("The right answer is C: about 240 ms");
    let expected_status = if has_answer { 0 } else { EXIT_EFFECT_NOT_SEEN };
    assert_eq!(output.status.code(), Some(expected_status), "{output:?}");
    let reasons = ["so the computer is busy", "too far from three round trips", "at least one did not"];
    assert_eq!(reasons.iter().any(|reason| printed.contains(reason)), !has_answer, "{printed}");

    // A purchase takes three locks, and each costs a round trip.
    for (row, latency_min_ms) in [("one building 2 ms ", 6.0), ("two continents 80 ms ", 240.0)] {
        let (_, rest) = printed.split_once(row).expect(&printed);
        let mut cells = rest.split(' ');
        let time: f64 = cells.next().unwrap().parse().expect(&printed);
        let latency_ms = if cells.next() == Some("s") { time * 1000.0 } else { time };
        assert!(latency_ms >= latency_min_ms, "{printed}");
    }
    assert!(!is_delayed(&shop).await);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn ctrl_c_removes_the_injected_delay_from_the_target_shop() {
    let (shop, url) = shop_with_a_race().await;
    let mut lab = Program::spawn("lab", lab_command(&["3", "--no-pause", "--target", &url]).into()).unwrap();
    eventually(DEADLINE, "the delay", async || is_delayed(&shop).await.then_some(())).await;
    assert_eq!(lab.interrupt(DEADLINE).await.code(), Some(EXIT_COULD_NOT_RUN));
    // A request that sets the delay may still have been in flight.
    eventually(DEADLINE, "the end of the delay", async || (!is_delayed(&shop).await).then_some(())).await;
    shop.stop().await;
}
