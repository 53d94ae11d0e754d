//! With `--payment-proxy`, `loadtest race` loses payment replies, and the charge count decides the verdict.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::observations::RATE_LIMIT;
use super::payment_shop::{API_KEY, Flow, Handling, RIGHT, Shop, Spec, Stub};
use super::verdicts::seeds_or;
use crate::{command, exit, for_each_concurrent, has_phrase, loadtest, run};

const COUNT: &str = " --count SHOP/tickets";
const PASSED: &str = "A lost payment reply causes no extra charge";
const ANOTHER_KEY: &str = "retried with another Idempotency-Key header";
const NO_KEY: &str = "retried without an Idempotency-Key header";
const GAVE_UP: &str = "it took a lost reply for a failed payment";
const LAST_RETRY: &str = "a call that keeps failing was not tested";
const STUB_IGNORES_KEYS: &str = "The stub ignores idempotency keys";

/// Runs `loadtest race` with the proxy, and checks its claims against the records. In `flags`, `SHOP` stands
/// for the origin.
async fn race(spec: Spec, flags: &str) -> (i32, String) {
    let shop = Shop::start(spec).await;
    // Only a shop that works after its response needs the default wait.
    let is_late = matches!(
        spec.flow,
        Flow::CaptureAfterResponse | Flow::CaptureBesideResponse | Flow::ChargeAfterResponse
    );
    let wait = if is_late || !spec.backoff.is_zero() || spec.flow == Flow::ChargeWithTimeout {
        ""
    } else {
        " --count-wait 0"
    };
    let flags = flags.replace("SHOP", &shop.origin);
    let args = format!("race {} {}{wait}{flags}", shop.flags(), shop.proxy_flag());
    let (status, output) = loadtest(&args, "/".as_ref()).await;

    let records = shop.records.lock().unwrap();
    let is_overcharged = records.is_overcharged(spec);
    let context = format!("{spec:?}{flags}: charges {:?}\n{output}", records.charges);
    for (claim, is_true) in [
        ("Overcharged:", is_overcharged),
        (PASSED, !is_overcharged && is_right(spec)),
        (LAST_RETRY, is_late || spec.library_retries > 5 || spec.flow == Flow::ChargeImpatiently),
        (
            ANOTHER_KEY,
            matches!(
                spec.handling,
                Handling::FreshKey
                    | Handling::LeaksSeat
                    | Handling::ConfirmsAndPaysAgain
                    | Handling::FreshKeyAfterTimeout
            ),
        ),
        (NO_KEY, spec.handling == Handling::NoKey),
        (GAVE_UP, matches!(spec.handling, Handling::GivesUp(_) | Handling::GivesUpAfterTimeout)),
        (STUB_IGNORES_KEYS, matches!(spec.stub, Stub::IgnoresKeys | Stub::Constant | Stub::RejectsRepeats)),
        (RATE_LIMIT, false),
        ("Oversold:", false),
        ("Not idempotent:", false),
        ("Ticket denied:", false),
        (API_KEY, false),
    ] {
        assert!(is_true || !has_phrase(&output, claim), "false claim {claim:?}: {context}");
    }
    match status {
        Some(exit::OK) => assert!(is_right(spec), "false pass: {context}"),
        Some(exit::VIOLATION) => {
            assert!(!is_right(spec), "false failure: {context}");
            assert!(output.contains("\n\nOvercharged: "), "the worst finding comes first: {context}");
            assert!(output.contains("\nHow to fix it: docs/sql-shop.md#3-pay\n"), "{context}");
        }
        _ => assert_eq!(status, Some(exit::UNKNOWN), "{context}"),
    }
    // The help promises at most --twice + --buyers + --seats + 1.
    let twice = ((spec.seats - 1) / 2).min(5);
    assert!(records.highest_buyer <= twice + (spec.seats + 20) + spec.seats + 1, "{context}");
    assert!(output.lines().all(|line| line.chars().count() <= 80), "{context}");
    (status.unwrap(), output)
}

fn is_right(spec: Spec) -> bool {
    use Handling::*;
    matches!(spec.handling, Resumes | Voids | ReconcilesLater | Asks | Confirms)
}

/// Each case has a shop, more flags, an exit status and a message.
async fn assert_cases(cases: &[(Spec, &str, i32, &str)]) {
    for_each_concurrent(cases, async |&(spec, flags, expected_status, message)| {
        let (status, output) = race(spec, flags).await;
        assert_eq!(status, expected_status, "{spec:?}{flags}\n{output}");
        assert!(has_phrase(&output, message), "{spec:?}{flags}: no {message:?} in\n{output}");
    })
    .await;
}

fn with(handling: Handling) -> Spec {
    Spec { handling, ..RIGHT }
}

#[tokio::test]
async fn a_fresh_key_fails_and_a_stable_one_passes() {
    let fresh_key = format!("/v1/charges was lost, and the shop {ANOTHER_KEY}");
    assert_cases(&[
        (RIGHT, "", exit::OK, PASSED),
        (with(Handling::FreshKey), "", exit::VIOLATION, &fresh_key),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn each_way_to_handle_a_lost_reply_gets_its_verdict() {
    let captures = Spec { flow: Flow::AuthorizeAndCapture, ..with(Handling::FreshKey) };
    assert_cases(&[
        (Spec { library_retries: 6, ..RIGHT }, "", exit::OK, LAST_RETRY),
        (captures, "", exit::VIOLATION, "/capture was lost"),
        (with(Handling::NoKey), "", exit::VIOLATION, NO_KEY),
        (with(Handling::GivesUp(402)), "", exit::VIOLATION, GAVE_UP),
        (with(Handling::ReconcilesLater), "", exit::UNKNOWN, "no other buyer got the seat"),
        (with(Handling::Confirms), "", exit::OK, "a later retry was not tested"),
        (Spec { flow: Flow::ChargeAfterResponse, ..with(Handling::Asks) }, COUNT, exit::OK, PASSED),
        (
            Spec { flow: Flow::ChargeWithTimestamp, ..with(Handling::FreshKey) },
            "",
            exit::VIOLATION,
            ANOTHER_KEY,
        ),
        (Spec { flow: Flow::ChargeImpatiently, ..RIGHT }, "", exit::OK, PASSED),
        (Spec { flow: Flow::Direct, ..RIGHT }, "", exit::UNKNOWN, "payment URL to http://127.0.0.1:"),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_stub_neither_hides_a_fresh_key_nor_gets_a_correct_shop_blamed() {
    let (fresh, replay) = (with(Handling::FreshKey), " --replay-keys");
    let ignores_keys = Spec { stub: Stub::IgnoresKeys, ..RIGHT };
    let rejects_repeats = Spec { stub: Stub::RejectsRepeats, ..RIGHT };
    assert_cases(&[
        (Spec { stub: Stub::Redirects, ..fresh }, "", exit::UNKNOWN, "around the proxy"),
        // The first buyer after the lone one and the two who repeat loses a reply.
        (Spec { stub: Stub::DeclinesInBody(4), ..fresh }, "", exit::VIOLATION, ANOTHER_KEY),
        (Spec { stub: Stub::DeclinesInBody(4), ..RIGHT }, "", exit::OK, PASSED),
        (ignores_keys, "", exit::UNKNOWN, "Add --replay-keys"),
        (Spec { flow: Flow::ChargeAtPayPal, ..ignores_keys }, "", exit::UNKNOWN, STUB_IGNORES_KEYS),
        (rejects_repeats, "", exit::UNKNOWN, "rejected that with 400"),
        (ignores_keys, replay, exit::OK, "--replay-keys was on"),
        (rejects_repeats, replay, exit::OK, PASSED),
        (Spec { stub: Stub::IgnoresKeys, ..fresh }, replay, exit::VIOLATION, ANOTHER_KEY),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_handles_a_closed_connection_can_still_mishandle_a_timeout() {
    let impatient =
        |handling, library_retries| Spec { flow: Flow::ChargeWithTimeout, library_retries, ..with(handling) };
    let patient = Spec { backoff: Duration::from_secs(1), ..RIGHT };
    assert_cases(&[
        (
            impatient(Handling::Resumes, 2),
            "",
            exit::OK,
            "A timeout causes no extra charge (POST /v1/charges)",
        ),
        (impatient(Handling::Voids, 0), COUNT, exit::OK, "A timeout causes no extra charge"),
        (
            impatient(Handling::FreshKeyAfterTimeout, 2),
            "",
            exit::VIOLATION,
            &format!("timed out, and the shop {ANOTHER_KEY}"),
        ),
        (
            impatient(Handling::GivesUpAfterTimeout, 0),
            COUNT,
            exit::VIOLATION,
            "timed out, and the shop gave up",
        ),
        (patient, "", exit::OK, "timeouts (a payment timeout under 5 × --count-wait)"),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_charges_in_its_confirmation_loses_its_replies_there() {
    let cases = [
        (Handling::Resumes, exit::OK, PASSED),
        (Handling::Confirms, exit::OK, "a later retry was not tested"),
        (Handling::FreshKey, exit::VIOLATION, ANOTHER_KEY),
    ];
    for_each_concurrent(cases, async |(handling, expected_status, message)| {
        let shop = Shop::start(Spec { flow: Flow::ChargeInConfirmation, ..with(handling) }).await;
        let args = format!("race {} {} --count-wait 0", shop.flags(), shop.proxy_flag());
        let (status, output) = run(command(&args, "/".as_ref()).arg("--confirm=POST /pay/{key}")).await;
        assert!(status == Some(expected_status) && has_phrase(&output, message), "{handling:?}\n{output}");
    })
    .await;
}

#[tokio::test]
async fn without_the_proxy_a_fresh_key_passes_and_the_output_names_that_gap() {
    let shop = Shop::start(Spec { flow: Flow::Direct, ..with(Handling::FreshKey) }).await;
    let (status, output) = loadtest(&format!("race {} --count-wait 0", shop.flags()), "/".as_ref()).await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(output.contains("\nNot tested: lost replies, timeouts (--payment-proxy)"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_that_loses_replies_gets_a_true_verdict() {
    use {Flow::*, Handling::*};
    for_each_concurrent(seeds_or(if testkit::is_thorough() { "0..64" } else { "0..4" }), async |seed| {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let flows = [Charge, CustomerAndCharge, TokenAndCharge, AuthorizeAndCapture];
        let handlings = [
            Resumes,
            Resumes,
            Voids,
            ReconcilesLater,
            FreshKey,
            NoKey,
            LeaksSeat,
            GivesUp(402),
            GivesUp(500),
        ];
        let stubs = [Stub::HonoursKeys, Stub::Declines(rng.random_range(1..=5)), Stub::IgnoresKeys];
        let spec = Spec {
            seats: rng.random_range(9..=20),
            flow: *flows.choose(rng).unwrap(),
            handling: *handlings.choose(rng).unwrap(),
            library_retries: *[0, 1, 2].choose(rng).unwrap(),
            backoff: Duration::ZERO,
            stub: *stubs.choose_weighted(rng, |&stub| if stub == Stub::IgnoresKeys { 1 } else { 3 }).unwrap(),
        };

        let (status, output) = race(spec, if rng.random_bool(0.5) { COUNT } else { "" }).await;

        // `race` has ruled out a wrong verdict. Only these shops may get none.
        let may_be_unknown = spec.handling == ReconcilesLater || spec.stub == Stub::IgnoresKeys;
        assert!(status != exit::UNKNOWN || may_be_unknown, "seed {seed}: {spec:?}\n{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn calls_after_the_response_lose_their_replies_too() {
    let queue = |handling| Spec { flow: Flow::ChargeAfterResponse, ..with(handling) };
    let captures = |handling| Spec { flow: Flow::CaptureAfterResponse, ..with(handling) };
    let late = |handling| Spec { flow: Flow::CaptureBesideResponse, ..with(handling) };
    assert_cases(&[
        (captures(Handling::Resumes), "", exit::OK, "/capture)"),
        (captures(Handling::FreshKey), "", exit::VIOLATION, "/capture was lost"),
        (late(Handling::Resumes), "", exit::OK, "/capture)"),
        (late(Handling::FreshKey), "", exit::VIOLATION, "/capture was lost"),
        (queue(Handling::Resumes), COUNT, exit::OK, PASSED),
        (queue(Handling::FreshKey), COUNT, exit::VIOLATION, ANOTHER_KEY),
        (queue(Handling::GivesUp(402)), COUNT, exit::VIOLATION, GAVE_UP),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_pass_needs_the_retry_of_a_shop_that_backs_off() {
    let slow =
        |flow, handling, seconds| Spec { flow, backoff: Duration::from_secs(seconds), ..with(handling) };
    let (captures, queue) = (Flow::CaptureAfterResponse, Flow::ChargeAfterResponse);
    assert_cases(&[
        (slow(captures, Handling::Resumes, 3), "", exit::OK, PASSED),
        (slow(captures, Handling::FreshKey, 3), "", exit::VIOLATION, ANOTHER_KEY),
        (slow(queue, Handling::FreshKey, 3), COUNT, exit::VIOLATION, ANOTHER_KEY),
        (slow(Flow::Charge, Handling::ConfirmsAndPaysAgain, 6), "", exit::VIOLATION, ANOTHER_KEY),
        (slow(captures, Handling::FreshKey, 3600), "", exit::UNKNOWN, "made no further call"),
        (slow(queue, Handling::FreshKey, 3600), "", exit::UNKNOWN, "made no further call"),
    ])
    .await;
}

#[tokio::test]
async fn a_payment_call_that_fails_the_first_purchase_is_named() {
    let shop = Shop::start(RIGHT).await;
    // The shop itself has no payment routes.
    let args =
        format!("race {} --count-wait 0 --payment-proxy {}={}", shop.flags(), shop.proxy_port, shop.origin);
    let (status, output) = loadtest(&args, "/".as_ref()).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(has_phrase(&output, "payment call POST /v1/charges got status 404"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_pass_needs_a_lost_reply_to_each_call_that_can_charge() {
    let fresh = with(Handling::FreshKey);
    let rounds = " --rounds 2 --reset SHOP/reset";
    assert_cases(&[
        // The stub declines the first buyer after the lone one and the two who repeat.
        (Spec { stub: Stub::Declines(4), ..RIGHT }, "", exit::OK, PASSED),
        (Spec { stub: Stub::Declines(4), ..with(Handling::GivesUp(402)) }, "", exit::VIOLATION, GAVE_UP),
        (Spec { flow: Flow::TokenAndCharge, ..RIGHT }, "", exit::OK, "no extra charge (POST /v1/charges)"),
        (Spec { flow: Flow::CustomerAndCharge, ..fresh }, "", exit::VIOLATION, "/v1/charges was lost"),
        (Spec { flow: Flow::FiveCalls, ..fresh }, "", exit::UNKNOWN, "5 payment calls, but only 4"),
        (
            Spec { flow: Flow::CustomerAndCharge, stub: Stub::Constant, ..RIGHT },
            "",
            exit::UNKNOWN,
            STUB_IGNORES_KEYS,
        ),
        (with(Handling::LeaksSeat), "", exit::VIOLATION, "10 charges for 9 purchases"),
        (with(Handling::GivesUp(500)), "", exit::VIOLATION, GAVE_UP),
        (with(Handling::Voids), "", exit::OK, PASSED),
        (RIGHT, rounds, exit::OK, "no extra charge in round 1"),
        (fresh, rounds, exit::VIOLATION, "Round 1 of 2"),
    ])
    .await;
}

#[tokio::test]
async fn a_declined_first_card_does_not_end_a_round() {
    // With 3 seats, the first buyer clicks twice. With 1, the first card is that of the final burst's winner.
    for_each_concurrent([10, 3, 1], async |seats| {
        let shop = Shop::start(Spec { seats, flow: Flow::Direct, stub: Stub::Declines(1), ..RIGHT }).await;
        let flags = format!("{} --count-wait 0 --rounds 2 --reset {}/reset", shop.flags(), shop.origin);
        let (status, output) = loadtest(&format!("race {flags}"), "/".as_ref()).await;
        assert_eq!(status, Some(exit::OK), "{output}");
        assert!(output.contains("Round 2 of 2") && output.contains("  402 "), "{output}");
    })
    .await;
}

#[tokio::test]
async fn a_proxy_that_cannot_work_is_rejected_before_the_first_purchase() {
    let shop = Shop::start(RIGHT).await;
    let busy_port = shop.origin.rsplit(':').next().unwrap();
    let cases = [
        ("--seats 10 PROXY", "needs --charges"),
        ("--seats 10 CHARGES PROXY --twice 0", "cannot be retried safely"),
        ("--seats 8 CHARGES PROXY", "--seats must be at least 9"),
        ("--seats 10 CHARGES PROXY --twice 3", "--seats must be at least 11"),
        ("--seats 12 CHARGES PROXY -d {quantity}", "--seats must be at least 13"),
        ("--seats 10 CHARGES --payment-proxy 4001", "expected [ADDRESS:]PORT=URL"),
        ("--seats 10 CHARGES --payment-proxy 4001=4000", "expected [ADDRESS:]PORT=URL"),
        ("--seats 10 CHARGES --payment-proxy 0=STUB", "expected [ADDRESS:]PORT=URL"),
        ("--seats 10 CHARGES --payment-proxy 4001=ftp://127.0.0.1", "expected [ADDRESS:]PORT=URL"),
        ("--seats 10 CHARGES --payment-proxy 4001=http://me:hunter2@127.0.0.1", "only a host"),
        ("--seats 10 CHARGES --payment-proxy 4001=localhost:4001", "another port than the stub"),
        ("--seats 10 CHARGES --payment-proxy BUSY=STUB", "cannot listen on 127.0.0.1:"),
    ];
    for_each_concurrent(cases, async |(flags, message)| {
        let flags = flags
            .replace("PROXY", &format!("--payment-proxy {}=STUB", testkit::free_ports(1)[0]))
            .replace("CHARGES", "--charges STUB/charges")
            .replace("STUB", &shop.stub_origin)
            .replace("BUSY", busy_port);
        let (status, output) = loadtest(&format!("race {}/buy/1 {flags}", shop.origin), "/".as_ref()).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert!(has_phrase(&output, message) && !output.contains("hunter2"), "{output}");
    })
    .await;
    assert_eq!(shop.records.lock().unwrap().highest_buyer, 0);
}
