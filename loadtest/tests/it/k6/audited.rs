//! `loadtest compare --script` audits each event of a script, and passes only if the script actually bought
//! tickets.
//!
//! The rows checked here list the verdict, strategy, seats, sold tickets, oversold seats and extra charges.

use std::process::Stdio;

use buyers::Shop;
use ticketing_types::EventId;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::{OVERTAKE, write_script};
use crate::stalls::retrying_proxy;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, has_row, loadtest};

/// Writes a script in which 30 buyers run at once. `body` has its exported functions, which can call `create`
/// and `buy`. Response bodies are discarded, unless `create` gets `'text'` as its third argument.
fn buyers_script(body: &str) -> tempfile::TempDir {
    write_script(&format!(
        "export const options = {{ scenarios: {{ all: {{ executor: 'per-vu-iterations', vus: 30, iterations: 1 }} }},
          discardResponseBodies: true }};
        const post = (path, body, more = {{}}, responseType = 'none') => http.post(__ENV.BASE_URL + path, JSON.stringify(body),
          {{ headers: {{ 'Content-Type': 'application/json', 'Idempotency-Key': crypto.randomUUID(), ...more }}, responseType }});
        const create = (id, capacity, type) =>
          post('/v1/events', {{ id, name: 'Gala', capacity, price: {{ amount_minor: 1, currency: 'EUR' }} }}, {{}}, type);
        const buy = (events, more, card = 'card_ok') =>
          post('/v1/purchases', {{ buyer: `b-${{__VU}}`, items: events.map((event_id) => ({{ event_id, quantity: 1 }})), card }}, more);
        {OVERTAKE} {body}"
    ))
}

/// One buyer buys the only seat of an event three times, and cancels each purchase.
const BUY_AND_CANCEL: &str = "if (__VU > 1) return;
    post('/v1/events', { id: 'again', name: 'Gala', capacity: 1, price: { amount_minor: 1, currency: 'EUR' }, resell_cancelled: true });
    for (let sold = 0; sold < 3; ) {
      const sale = buy(['again']);
      if (sale.status == 201) { sold++; post(`${sale.headers.Location}/cancel`); }
    }";

/// Runs a comparison with a [`buyers_script`]. Returns the exit status and the output.
async fn compare(url: &str, strategy: &str, body: &str) -> (Option<i32>, String) {
    let args = format!("compare --script s.js --target {url} --strategies {strategy}");
    loadtest(&args, buyers_script(body).path()).await
}

async fn create_event(shop: &Shop, id: &str, capacity: u32) {
    shop.create_event(&EventId::parse(id).unwrap(), id, capacity).await.unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn an_event_that_existed_before_is_audited_and_its_earlier_damage_is_named_but_not_blamed() {
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    create_event(&Shop::new(&toy.base()).unwrap(), "old", 5).await;
    let body = "export const setup = () => { create('new', 1); }; export default () => buy(['old']);";
    let (status, output) = compare(&toy.base(), "raft", body).await;

    assert_eq!(status, Some(exit::VIOLATION));
    assert!(has_row(&output, "fail raft 6 30 25 0"));

    // The second run finds the event already oversold.
    let (status, output) = compare(&toy.base(), "raft", body).await;
    assert_eq!(status, Some(exit::UNKNOWN));
    assert!(has_row(&output, "unknown raft 6 30 30 0"));
    assert!(has_phrase(&output, "before this run, the audit of old said fail, with 25 oversold"));
}

#[tokio::test]
#[ignore = "slow"]
async fn each_event_of_a_cart_is_audited_wherever_it_was_made() {
    let target = crate::real_shop().await;
    let url = retrying_proxy(target.shop.base()).await;
    create_event(&target.shop, "old", 40).await;
    let body = "export const setup = () => { create(undefined, 7); return create(undefined, 100, 'text').json('id'); };
        export default (id) => { create(`own-${__VU}`, 1); buy(['old', id, `own-${__VU}`]); };";
    let (status, output) = compare(&url, "atomic", body).await;

    assert_eq!(status, Some(exit::UNKNOWN));
    // The events have 40 + 7 + 100 + 30 × 1 seats, and each of the 30 buyers gets 3 tickets.
    assert!(has_row(&output, "untested atomic 177 90 0 0"));

    // The tickets of the first run are not counted again.
    let (status, output) = compare(&url, "atomic", "export default () => buy(['old']);").await;
    assert_eq!(status, Some(exit::OK));
    assert!(has_row(&output, "pass atomic 40 10 0 0 none"));

    let (status, output) = compare(&url, "atomic", "export default () => buy(['old']);").await;
    assert_eq!(status, Some(exit::UNKNOWN));
    assert!(has_phrase(&output, "bought nothing: 30 × 409 sold-out"));
}

#[tokio::test]
async fn a_cart_that_is_charged_twice_counts_once() {
    let target = crate::real_shop().await;
    let url = retrying_proxy(target.shop.base()).await;
    let body = "export const setup = () => { for (const id of ['a', 'b', 'c']) create(id, 5); };
        const twice = (events) => buy(events, { 'Payment-Key': 'fresh' }, 'card_lost_reply');
        export default () => { if (__VU == 1) twice(['c', 'a', 'b']); if (__VU == 2) twice(['c']); };";
    let (_, output) = compare(&url, "atomic", body).await;

    assert!(has_row(&output, "damage atomic 15 4 0 2"));
    assert!(has_phrase(&output, "the audit found damage: 2 extra charges."));
}

#[tokio::test]
#[ignore = "slow"]
async fn purchases_that_are_turned_away_make_a_run_unknown() {
    let target = crate::real_shop().await;
    let url = retrying_proxy(target.shop.base()).await;
    create_event(&target.shop, "gala", 100).await;
    let other_address = url.replace("127.0.0.1", "localhost");

    // One buyer gets a ticket. Each case has the other 29 buyers' code, and the expected note.
    let cases = [
        (
            "buy(['nowhere'])",
            "29 of 30 purchases were rejected: 29 × 422 unknown-event (the cart contains the event nowhere",
        ),
        ("buy(['gala'], {}, 'no card')", "29 of 30 purchases were rejected: 29 × 400 invalid-request ("),
        (
            "buy(['gala'], { 'Idempotency-Key': '' })",
            "29 of 30 purchases were rejected: 29 × 400 idempotency-key",
        ),
        (&format!("http.post('{other_address}/v1/purchases')"), "29 purchases went to an address other"),
    ];

    for (others, note) in cases {
        let body = format!("export default () => __VU == 1 ? buy(['gala']) : {others};");
        let (status, output) = compare(&url, "atomic", &body).await;
        assert_eq!(status, Some(exit::UNKNOWN), "{note}");
        assert!(has_row(&output, "unknown atomic 100 1 0 0"), "{note}");
        assert!(has_phrase(&output, note), "{note}");
    }

    let declined = "export default () => buy(['gala'], {}, __VU == 1 ? 'card_ok' : 'card_declined');";
    let (_, output) = compare(&url, "atomic", declined).await;
    assert!(has_row(&output, "untested atomic 100 1 0 0"), "declined cards are normal");
}

#[tokio::test]
async fn a_clean_audit_is_no_pass_without_overlap_safe_keys_and_all_purchases() {
    // (the purchases of one VU, the verdict in `script.json`, the verdict in the table)
    let cases = [
        ("buy(['gala']);", "race not reproduced", "untested"),
        ("buy(['gala'], { 'Payment-Key': 'fresh' });", "race not reproduced", "untested"),
        ("buy(['gala']); http.post('CLOSED/v1/purchases');", "unknown", "unknown"),
    ];
    for_each_concurrent(cases, async |(purchases, verdict, shown)| {
        let toy = ToyShop::start(None).await;
        let (_socket, closed_url) = crate::closed_port();
        let purchases = purchases.replace("CLOSED", &closed_url);
        let folder = buyers_script(&format!(
            "export default () => {{ if (__VU > 1) return; create('gala', 5); {purchases} }};"
        ));
        let args = format!("compare --script s.js --strategies raft --target {}", toy.base());
        let (_, output) = loadtest(&args, folder.path()).await;

        let runs = std::fs::read(folder.path().join("script.json")).unwrap();
        assert_eq!(serde_json::from_slice::<serde_json::Value>(&runs).unwrap()[0]["verdict"], verdict);
        assert!(has_row(&output, &format!("{shown} raft 5 1 0 0")), "{output}");
    })
    .await;
}

#[tokio::test]
async fn a_counter_of_the_runner_is_evidence_at_0_but_one_of_the_script_is_not() {
    let cases = [
        ("dropped_iterations", "met", exit::OK),
        ("unused", "untested", exit::UNKNOWN),
        ("http_reqs{name:typo}", "untested", exit::UNKNOWN),
    ];
    for_each_concurrent(cases, async |(metric, cell, expected_status)| {
        let toy = ToyShop::start(None).await;
        let body = format!(
            "import {{ Counter as Own }} from 'k6/metrics'; new Own('unused');
            options.thresholds = {{ '{metric}': ['count==0'] }};
            export const setup = () => {{ create('round', 5); }}; export default () => buy(['round']);"
        );
        let (status, output) = compare(&toy.base(), "raft", &body).await;
        assert_eq!(status, Some(expected_status));
        assert!(has_row(&output, &format!("pass raft 5 5 0 0 {cell}")));
    })
    .await;
}

#[tokio::test]
async fn a_busy_shop_makes_a_run_unknown_unless_the_script_retries() {
    let toy = ToyShop::start(Some(Defect::IsBusyAtFirst)).await;
    // The mock is busy only for events whose id begins with `round`. In the first case, only one buyer
    // retries. In the second, all do.
    let cases = [("round-a", "__VU == 1 ? 2 : 1", exit::UNKNOWN), ("round-b", "2", exit::OK)];
    for (event, attempts, expected_status) in cases {
        let body = format!(
            "export const setup = () => {{ create('{event}', 5); }};
            export default () => {{ for (let n = {attempts}; n > 0; n--) buy(['{event}'], {{ 'Idempotency-Key': `{event}-${{__VU}}` }}); }};"
        );
        let (status, output) = compare(&toy.base(), "raft", &body).await;
        assert_eq!(status, Some(expected_status));
        assert_eq!(has_phrase(&output, "29 × 503 lock-unavailable"), expected_status == exit::UNKNOWN);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_note_explains_a_verdict_that_the_numbers_do_not() {
    let target = crate::real_shop().await;
    let url = retrying_proxy(target.shop.base()).await;
    create_event(&target.shop, "roomy", 1000).await;
    // (strategy, each buyer's code, expected note)
    let cases = [
        (
            "atomic",
            "create(`own-${__VU}`, 1); buy([`own-${__VU}`])",
            "there were seats for all served buyers",
        ),
        (
            "atomic",
            "buy(['roomy'], { 'Payment-Key': 'fresh' }, __VU == 1 ? 'card_lost_reply' : 'card_ok')",
            "fresh payment keys",
        ),
        ("none", "overtake((more) => buy(['spare'], more))", "spare: I1: "),
        ("atomic", BUY_AND_CANCEL, "atomic: cancellations have put 3 seats back on sale"),
    ];

    for_each_concurrent(cases, async |(strategy, purchase, note)| {
        let setup =
            if strategy == "none" { "export const setup = () => { create('spare', 1000); };" } else { "" };
        let body = format!("{setup} export default () => {{ {purchase}; }};");
        let (_, output) = compare(&url, strategy, &body).await;
        assert!(has_phrase(&output, note), "{output}");
        assert!(!has_phrase(&output, "a race"), "the audit observes no cause: {output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_buyer_who_exceeds_the_limit_is_named_beside_the_wrong_stock() {
    let target = crate::real_shop().await;
    let url = retrying_proxy(target.shop.base()).await;
    let body = "export const setup = () => { post('/v1/events',
          { id: 'one-each', name: 'Gala', capacity: 9, max_per_buyer: 1, price: { amount_minor: 1, currency: 'EUR' } }); };
        const order = { buyer: 'ana', items: [{ event_id: 'one-each', quantity: 1 }], card: 'card_ok' };
        export default () => { overtake((more) => post('/v1/purchases', order, more)); };";
    let (_, output) = compare(&url, "none", body).await;

    assert!(has_phrase(&output, "none: one-each: I2: ana has 2 seats, but the limit per buyer is 1"));
    assert_eq!(output.matches("none: one-each: I1: ").count(), 1, "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_dies_is_named_as_the_cause_in_a_few_lines() {
    let target = crate::real_shop().await;
    let folder = write_script(
        "const health = () => http.get(`${__ENV.BASE_URL}/healthz`);
        export default () => { console.log('has begun'); for (let lost = 0; lost < 50; ) lost += health().status == 0; };
        export const teardown = () => health().json();",
    );
    let args = format!("compare --script s.js --strategies atomic --target {}", target.shop.base());
    let mut process = command(&args, folder.path()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(process.stderr.take().unwrap());
    let mut output = String::new();
    while !output.contains("has begun") {
        assert!(log.read_line(&mut output).await.unwrap() > 0, "{output}");
    }

    // Stop the shop while the script runs.
    drop(target);
    log.read_to_string(&mut output).await.unwrap();
    assert!(output.contains("loadtest: the shop stopped responding"), "{output}");
    assert_eq!(output.matches("Request Failed").count(), 10, "only 10 failures are logged: {output}");
    assert_eq!(process.wait().await.unwrap().code(), Some(exit::ERROR));
}
