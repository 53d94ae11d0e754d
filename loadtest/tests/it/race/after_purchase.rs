//! With `--confirm`, `--cancel`, `--hold-seconds` and `--max-per-buyer`, `loadtest race` also tests what
//! follows a purchase.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use axum::http::HeaderMap;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::order_shop::Fault::*;
use super::order_shop::{Fault, HOLD, LIMIT, RIGHT, Shop, Spec, TWICE};
use super::verdicts::seeds_or;
use crate::{command, exit, for_each_concurrent, has_phrase, run, spawn_server};

const COUNT: &str = "--count=SHOP/stats#tickets";
const CHARGES: &str = "--charges=SHOP/stats#charges";
const WEBHOOK: &str = r#"--confirm=POST /webhook {"order": "{sale.order.id}"}"#;
const RETURN_PAGE: &str = "--confirm=GET /thanks/{sale.order.id}";
const CANCEL: &str = "--cancel=POST /cancel/{sale.order.id}";
const HOLDS: &str = "--hold-seconds=HOLD";
const MAX: &str = "--max-per-buyer=LIMIT";
const ALL: &[&str] = &[COUNT, CHARGES, WEBHOOK, RETURN_PAGE, CANCEL, HOLDS, MAX];
/// These need no wait.
const WITHOUT_HOLDS: &[&str] = &[COUNT, WEBHOOK, RETURN_PAGE, CANCEL, MAX];

/// Each fault with its verdict line.
const FAULTS: [(Fault, &str); 12] = [
    (SellsToThirdClick, "Not idempotent: a repeated purchase gets a second ticket. It came while"),
    (ChargesThirdClick, "while the first was still in progress, and both were charged"),
    (
        ConfirmationRace,
        "Fulfilled twice: Repeating the confirmation of 1 seat (POST /webhook, GET /thanks/{sale.order.id}) \
         issued 4",
    ),
    (ReturnPageFulfils, "Fulfilled twice: "),
    (
        CancellationRace,
        "Released twice: Cancelling 1 ticket freed 4 seats. How to fix it: docs/sql-shop.md#cancel",
    ),
    (CancelsAgain, "Released twice: Cancelling 1 ticket freed 5 seats."),
    (ExpiresTwice, "Released twice: An expired hold of 1 seat freed 2 seats."),
    (FulfilsLatePayment, "Ticket without a seat: "),
    (RevivesCancelledOrder, "Ticket without a seat: "),
    (LimitRace, "Over the limit: One buyer's 4 simultaneous purchases got 4 tickets, for a limit of 2."),
    (ReturnPageRace, "issued 2 tickets"),
    (ChargesEachConfirmation, "One order was confirmed several times, and charged more than once."),
];

async fn race_in(folder: &Path, spec: Spec, flags: &[&str]) -> (i32, String, Arc<Shop>) {
    let shop = Shop::start(spec).await;
    let twice = if flags.contains(&"--twice=0") { String::new() } else { format!(" --twice {TWICE}") };
    let carts = if spec.has_carts { " -d {quantity}" } else { "" };
    let args =
        format!("race {}/orders/{{buyer}} --seats {} --count-wait 0{twice}{carts}", shop.origin, spec.seats);
    let fill = |flag: &&str| {
        flag.replace("SHOP", &shop.origin)
            .replace("HOLD", &HOLD.as_secs().to_string())
            .replace("LIMIT", &LIMIT.to_string())
    };
    let (status, output) = run(command(&args, folder).args(flags.iter().map(fill))).await;

    let highest_buyer = shop.records.lock().unwrap().highest_buyer;
    assert!(highest_buyer <= TWICE + (spec.seats + 20) + spec.seats + 1, "{output}");
    assert!(status == Some(exit::ERROR) || output.lines().all(|line| line.chars().count() <= 80), "{output}");
    (status.unwrap(), output, shop)
}

/// Each case has a shop, its flags, an exit status and a message.
async fn assert_cases(cases: &[(Spec, &[&str], i32, &str)]) {
    for_each_concurrent(cases, async |&(spec, flags, expected_status, message)| {
        let (status, output, _) = race_in("/".as_ref(), spec, flags).await;
        assert_eq!(status, expected_status, "{spec:?} {flags:?}\n{output}");
        assert!(has_phrase(&output, message), "{spec:?} {flags:?}: no {message:?} in\n{output}");
    })
    .await;
}

fn with(fault: Fault) -> Spec {
    Spec { fault: Some(fault), ..RIGHT }
}

#[tokio::test]
async fn a_pass_names_the_requests_that_were_repeated_and_a_race_in_one_fails() {
    let passed = "A repeated confirmation issues one ticket (POST /webhook; GET /thanks/{sale.order.id}). \
        A repeated cancellation frees its seat once (POST /cancel/{sale.order.id}). A late payment gets no \
        ticket (POST /webhook; GET /thanks/{sale.order.id}).";
    let never_expires = |spec| Spec { expires: false, ..spec };
    assert_cases(&[
        (never_expires(RIGHT), WITHOUT_HOLDS, exit::OK, passed),
        (never_expires(with(CancellationRace)), WITHOUT_HOLDS, exit::VIOLATION, FAULTS[4].1),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_fails_only_the_case_of_its_fault() {
    for_each_concurrent(seeds_or(if testkit::is_thorough() { "0..96" } else { "0..16" }), async |seed| {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let fault = FAULTS.get(seed as usize % 16);
        let needs_resale = matches!(fault, Some((CancellationRace | CancelsAgain, _)));
        let spec = Spec {
            seats: rng.random_range(22..40),
            fault: fault.map(|(fault, _)| *fault),
            refusal: *[200, 409, 422].choose(rng).unwrap(),
            repeat_status: *[200, 404, 409, 500].choose(rng).unwrap(),
            counts_cancelled: rng.random(),
            resells_cancelled: needs_resale || rng.random_bool(0.7),
            cancels_unpaid: rng.random(),
            reseats_late_payment: rng.random(),
            has_carts: rng.random(),
            ..RIGHT
        };

        let (status, output, _) = race_in("/".as_ref(), spec, ALL).await;

        let context = format!("seed {seed}: {spec:?}\n{output}");
        assert_eq!(status, if fault.is_some() { exit::VIOLATION } else { exit::OK }, "{context}");
        assert!(
            has_phrase(&output, fault.map_or("An expired hold frees its seat once", |(_, line)| line)),
            "{context}"
        );
        assert_eq!(output.matches("How to fix it").count(), usize::from(fault.is_some()), "{context}");
        assert!(has_phrase(&output, &format!("sold {0} tickets for {0} seats", spec.seats)), "{context}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_case_runs_with_only_the_flags_that_it_needs_or_says_what_it_lacks() {
    let lasting = |spec| Spec { expires: false, ..spec };
    let few_seats = Spec { seats: 6, ..lasting(RIGHT) };
    let paid_only = Spec { cancels_unpaid: false, ..lasting(RIGHT) };
    let wrong_page = "--confirm=GET /missing/{sale.order.id}";
    let rounds: &[_] = &[ALL, &["--rounds=3", "--reset=SHOP/reset"]].concat();
    assert_cases(&[
        (lasting(with(CancelsAgain)), &[CANCEL, "--twice=0"], exit::VIOLATION, "freed 5 seats"),
        (with(ExpiresTwice), &[WEBHOOK, HOLDS, "--twice=0"], exit::VIOLATION, "freed 2 seats"),
        (with(FulfilsLatePayment), &[COUNT, WEBHOOK, HOLDS, "--twice=0"], exit::VIOLATION, "without a seat"),
        (lasting(with(FulfilsLatePayment)), &[COUNT, WEBHOOK, CANCEL], exit::VIOLATION, "without a seat"),
        (RIGHT, rounds, exit::OK, "Round 3 of 3"),
        (paid_only, &[COUNT, WEBHOOK, CANCEL], exit::OK, "A first payment after the release was not tested"),
        (Spec { resells_cancelled: false, ..lasting(RIGHT) }, &[CANCEL], exit::OK, "frees no seat"),
        (lasting(RIGHT), &[COUNT, WEBHOOK, HOLDS], exit::OK, "expiry (no seat came back)"),
        (
            Spec { counts_holds: true, ..RIGHT },
            &[COUNT, WEBHOOK, HOLDS],
            exit::OK,
            "expiry (a count of confirmed tickets)",
        ),
        (lasting(RIGHT), &[WEBHOOK], exit::OK, "confirmations (--count)"),
        (Spec { has_carts: true, ..lasting(RIGHT) }, &[COUNT, WEBHOOK], exit::OK, "sold 20 tickets"),
        (
            Spec { first_fulfilment_status: 500, repeat_status: 409, ..lasting(RIGHT) },
            &[COUNT, WEBHOOK],
            exit::OK,
            "sold 20 tickets",
        ),
        (lasting(with(OrdersAgain)), &[COUNT, WEBHOOK], exit::UNKNOWN, "looks like a second order"),
        (RIGHT, &[WEBHOOK, MAX], exit::ERROR, "--max-per-buyer needs --count"),
        (RIGHT, &[COUNT, HOLDS], exit::ERROR, "--hold-seconds needs --confirm"),
        (few_seats, &[COUNT, WEBHOOK, "--max-per-buyer=3", "--twice=0"], exit::OK, "limits (more seats)"),
        (
            lasting(RIGHT),
            &[COUNT, WEBHOOK, wrong_page],
            exit::OK,
            "GET /missing/{sale.order.id}, which got only 404",
        ),
        (
            lasting(RIGHT),
            &[COUNT, wrong_page],
            exit::UNKNOWN,
            "did not accept an order's first GET /missing/{sale.order.id}: 404",
        ),
        (
            lasting(RIGHT),
            &["--cancel=POST /missing"],
            exit::UNKNOWN,
            "did not accept an order's first POST /missing: 404",
        ),
        (
            lasting(RIGHT),
            &[COUNT, "--confirm=GET /thanks/{sale.id}"],
            exit::UNKNOWN,
            "no text or number for {sale.id}",
        ),
        (
            lasting(RIGHT),
            &[COUNT, "--confirm=GET /stats"],
            exit::UNKNOWN,
            "ticket count rose by 0 instead of",
        ),
        (RIGHT, &["--confirm=/webhook"], exit::ERROR, "--confirm: expected METHOD URL"),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_seat_that_comes_back_late_or_goes_to_a_waiting_list_is_counted_for_its_own_release() {
    let lagging = |release_lag, spec| Spec { release_lag, reseats_late_payment: true, ..spec };
    let waiting = |spec| Spec { has_waiting_list: true, counts_cancelled: true, expires: false, ..spec };
    let (cancels, expires) = (&[COUNT, WEBHOOK, CANCEL], &[COUNT, WEBHOOK, CANCEL, HOLDS]);
    let too_late = "A released seat did not come back in time";
    assert_cases(&[
        (lagging(1, Spec { expires: false, ..RIGHT }), cancels, exit::OK, "frees its seat once"),
        (
            lagging(1, Spec { expires: false, ..with(CancelsAgain) }),
            cancels,
            exit::VIOLATION,
            "freed 5 seats",
        ),
        // The expired seat comes back together with the cancelled one.
        (lagging(5, RIGHT), expires, exit::UNKNOWN, too_late),
        (lagging(5, with(CancelsAgain)), expires, exit::VIOLATION, "Released twice: Cancelling"),
        (waiting(RIGHT), cancels, exit::OK, "frees its seat once"),
        (waiting(with(CancellationRace)), cancels, exit::VIOLATION, "freed 4 seats"),
        // The cancelled seat, which never comes back, does not excuse the expired order's ticket.
        (
            Spec { resells_cancelled: false, ..with(FulfilsLatePayment) },
            expires,
            exit::VIOLATION,
            "without a seat",
        ),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_script_pays_once_for_each_order_and_only_the_shop_gets_the_headers_of_the_purchase() {
    let at_gateway = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&at_gateway);
    let gateway =
        spawn_server(axum::Router::new().fallback(async move |headers: HeaderMap, body: String| {
            log.lock().unwrap().push((headers, body))
        }))
        .await;
    let folder = tempfile::tempdir().unwrap();
    let script = "import http from 'k6/http';
        import { race } from './race/run.js';
        race({
          prepare(buyer, purchase) {
            buyer.jar.set(buyer.origin, 'session', 'cookie');
            purchase.headers.authorization = 'login';
          },
          confirm(buyer, sale) {
            const order = sale.json('order.id');
            http.post(__ENV.GATEWAY, order);
            const body = JSON.stringify({ order, text: '{buyer}' });
            return [{ method: 'POST', url: '/webhook', body, headers: { signature: 's' } }, `GET ${__ENV.GATEWAY}`];
          },
          cancel: () => 'POST /cancel/{sale.order.id}',
        });";
    fs::write(folder.path().join("s.js"), script).unwrap();

    let flags = [COUNT, HOLDS, MAX, "--script=s.js", &format!("--env=GATEWAY={gateway}")];
    let (status, output, shop) = race_in(folder.path(), RIGHT, &flags).await;

    assert_eq!(status, exit::OK, "{output}");
    assert!(
        has_phrase(&output, "A late payment gets no ticket") && has_phrase(&output, "repeated steps"),
        "{output}"
    );
    let at_gateway = at_gateway.lock().unwrap();
    let mut paid =
        Vec::from_iter(at_gateway.iter().map(|(_, order)| order).filter(|order| !order.is_empty()));
    assert!(paid.len() > RIGHT.seats && paid.len() < at_gateway.len());
    paid.sort();
    assert!(paid.is_sorted_by(|one, next| one != next), "{paid:?}");
    assert!(
        at_gateway
            .iter()
            .all(|(headers, _)| !headers.contains_key("authorization") && !headers.contains_key("cookie"))
    );

    let follow_ups = &shop.records.lock().unwrap().follow_ups;
    for (path, headers) in follow_ups {
        assert_eq!([&headers["authorization"], &headers["cookie"]], ["login", "session=cookie"]);
        assert_eq!(headers.contains_key("signature"), path == "/webhook");
        assert_eq!(
            follow_ups
                .iter()
                .filter(|(_, other)| other["idempotency-key"] == headers["idempotency-key"])
                .count(),
            1
        );
    }
}
