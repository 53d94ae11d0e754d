//! Tests the payment gateway's ledger: idempotency, voids, refunds and lookups. A call that moves money takes
//! an idempotency key, such as `k-1`, and a reference (payment id), such as `p-1`.

use futures::future::join_all;
use serde_json::json;
use testkit::{Reply, TestDb, send};

use crate::support::{AUTHORIZED_ONCE, CAPTURED_ONCE, Gateway, Totals, authorize_body, capture_body};

testkit::for_each_engine! {
    async fn the_same_key_sent_many_times_at_once_is_one_charge(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let calls = (0..20).map(|_| gateway.authorize("k-1", "p-1", "card_ok"));
        let replies = join_all(calls).await;
        let created = replies.iter().filter(|reply| reply.status == 201).count();
        assert_eq!(created, 1);
        assert!(replies.iter().all(|reply| reply.id() == replies[0].id()));
        assert_eq!(gateway.totals("p-1").await, Some(AUTHORIZED_ONCE));

        let id = &replies[0].id();
        let captures = join_all((0..20).map(|_| gateway.capture("k-2", "p-1", id))).await;
        assert!(captures.iter().all(|reply| reply.is_success()));
        assert_eq!(gateway.totals("p-1").await, Some(CAPTURED_ONCE));
        gateway.stop().await;
    }

    async fn a_key_with_another_body_is_refused_also_for_another_reference(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let id = gateway.authorize("k-1", "p-1", "card_ok").await.id();

        let calls_with_same_key = [
            ("/v1/authorizations", authorize_body("k-1", "p-1", "card_slow")),
            ("/v1/authorizations", authorize_body("k-1", "p-2", "card_ok")),
            ("/v1/captures", capture_body("k-1", "p-1", &id)),
            ("/v1/voids", json!({"key": "k-1", "reference": "p-1"})),
        ];
        for (path, body) in calls_with_same_key {
            assert_eq!(gateway.call(path, body).await.outcome(), (422, "key-reused"), "{path}");
        }
        assert_eq!(gateway.totals("p-1").await, Some(AUTHORIZED_ONCE));
        assert_eq!(gateway.totals("p-2").await, None);
        gateway.stop().await;
    }

    async fn a_void_closes_the_reference_unless_it_was_captured(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let id = gateway.authorize("k-1", "p-1", "card_ok").await.id();
        assert_eq!(gateway.void("v-1", "p-1").await.status, 201);
        assert_eq!(gateway.void("v-1", "p-1").await.status, 200);
        assert_eq!(gateway.capture("c-1", "p-1", &id).await.outcome(), (409, "authorization-voided"));
        let late = gateway.authorize("k-2", "p-1", "card_ok").await;
        assert_eq!(late.outcome(), (409, "reference-closed"));

        assert_eq!(gateway.void("v-2", "p-2").await.status, 201, "a void needs no earlier authorization");
        let late = gateway.authorize("k-3", "p-2", "card_ok").await;
        assert_eq!(late.outcome(), (409, "reference-closed"));

        // After a capture, it is too late to void.
        let id = gateway.authorize("k-4", "p-3", "card_ok").await.id();
        assert_eq!(gateway.capture("c-3", "p-3", &id).await.status, 201);
        assert_eq!(gateway.void("v-3", "p-3").await.outcome(), (409, "already-captured"));
        gateway.stop().await;
    }

    async fn a_void_and_an_authorization_at_once_leave_nothing_reserved(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        for round in 0..10 {
            let reference = format!("p-{round}");
            let key = format!("k-{round}");
            let void_key = format!("v-{round}");
            let (authorized, voided) = futures::join!(
                gateway.authorize(&key, &reference, "card_ok"),
                gateway.void(&void_key, &reference),
            );

            assert_eq!(voided.status, 201);
            // Either call may have come first.
            if authorized.status == 201 {
                let captured = gateway.capture(&format!("c-{round}"), &reference, &authorized.id()).await;
                assert_eq!(captured.outcome(), (409, "authorization-voided"));
            } else {
                assert_eq!(authorized.outcome(), (409, "reference-closed"));
            }
        }
        gateway.stop().await;
    }

    async fn a_batch_capture_is_idempotent_and_omits_rejected_captures(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let mut calls = Vec::new();
        for n in 1..=3 {
            let reference = format!("p-{n}");
            let authorized = gateway.authorize(&format!("a-{n}"), &reference, "card_ok").await;
            calls.push(capture_body(&format!("c-{n}"), &reference, &authorized.id()));
        }
        // Two of the four captures will be rejected: p-3 is voided, and p-4 was never authorized.
        gateway.void("v-3", "p-3").await;
        calls.push(capture_body("c-4", "p-4", "no-such-authorization"));

        let first = gateway.call("/v1/captures/many", json!({"captures": calls})).await.body;
        assert_eq!(first.as_array().map(Vec::len), Some(2), "{first}");

        let replay = gateway.call("/v1/captures/many", json!({"captures": calls})).await.body;
        assert_eq!(replay[1]["id"], first[1]["id"]);
        for reference in ["p-1", "p-2"] {
            assert_eq!(gateway.totals(reference).await, Some(CAPTURED_ONCE));
        }
        assert_eq!(gateway.totals("p-3").await, Some(AUTHORIZED_ONCE));
        gateway.stop().await;
    }

    async fn refunds_at_once_never_exceed_what_was_captured(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let id = gateway.authorize("k-1", "p-1", "card_ok").await.id();
        gateway.capture("k-2", "p-1", &id).await;

        // The captured 500 cents cover five of these twelve refunds.
        let keys: Vec<_> = (0..12).map(|n| format!("r-{n}")).collect();
        let replies: Vec<Reply> = join_all(keys.iter().map(|key| gateway.refund(key, "p-1", 100))).await;
        assert_eq!(replies.iter().filter(|reply| reply.status == 201).count(), 5);
        assert_eq!(replies.iter().filter(|reply| reply.outcome() == (422, "over-refund")).count(), 7);
        assert_eq!(gateway.totals("p-1").await, Some(Totals { refunded_minor: 500, ..CAPTURED_ONCE }));
        gateway.stop().await;
    }

    async fn the_ledger_shows_every_line_in_order(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let id = gateway.authorize("k-1", "p-1", "card_ok").await.id();
        gateway.capture("k-2", "p-1", &id).await;
        gateway.refund("k-3", "p-1", 200).await;

        let url = format!("{}/v1/ledger/p-1", gateway.url);
        let entries = send(gateway.http.get(url)).await.body;
        let entries = entries.as_array().expect("a list");
        let kinds: Vec<_> = entries.iter().map(|entry| entry["kind"].as_str().expect("a kind")).collect();
        assert_eq!(kinds, ["authorize", "capture", "refund"]);
        assert_eq!(entries[2]["amount"], json!({"amount_minor": 200, "currency": "EUR"}));

        let lookup = gateway.call("/v1/ledger/lookup", json!({"references": ["p-0", "p-1", "p-9"]})).await;
        assert_eq!(lookup.body["totals"].as_array().map(Vec::len), Some(1), "unknown references are omitted");
        gateway.stop().await;
    }

    async fn a_fault_after_the_charge_loses_only_the_response(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let call = authorize_body("k-1", "p-1", "card_ok");
        let send_with_fault = |fault: &'static str| {
            gateway.http
                .post(format!("{}/v1/authorizations", gateway.url))
                .header("fault", fault)
                .json(&call)
                .send()
        };

        let response = send_with_fault("gateway.before-charge=error=503").await.expect("a response");
        assert_eq!(response.status(), 503);
        assert_eq!(gateway.totals("p-1").await, None);

        assert!(send_with_fault("gateway.after-charge=drop-reply").await.is_err());
        assert_eq!(gateway.totals("p-1").await, Some(AUTHORIZED_ONCE));
        gateway.stop().await;
    }
}
