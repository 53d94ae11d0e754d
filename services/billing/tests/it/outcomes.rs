//! Each gateway call against each outcome: what billing responds and stores, and that the reconciler then
//! finishes the call without a client's retry.

use std::time::Duration;

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use service_db::{Db, with_reader, with_writer};
use testkit::{DEADLINE, Reply, TestDb};

use crate::reconciliation::reconcile_quickly;
use crate::support::{Fixture, RequestExt, eur};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Call {
    Authorize,
    Capture,
    BatchCapture,
    Void,
    Refund,
}

/// A call, and what the gateway decides once it executes it.
#[derive(Debug, Clone, Copy)]
enum Case {
    Done(Call),
    Rejected(Call),
}

/// A case, its stored status before and after the gateway's decision, and its final ledger entries.
const CASES: [(Case, &str, &str, &str); 10] = [
    (Case::Done(Call::Authorize), "authorizing", "authorized", "authorize"),
    (Case::Done(Call::Capture), "capturing", "captured", "authorize capture"),
    (Case::Done(Call::BatchCapture), "capturing", "captured", "authorize capture"),
    (Case::Done(Call::Void), "voiding", "voided", "authorize void"),
    (Case::Done(Call::Refund), "pending", "done", "authorize capture refund"),
    (Case::Rejected(Call::Authorize), "authorizing", "declined", "decline"),
    // The others are rejected because the ledger's last entry was made directly at the gateway.
    (Case::Rejected(Call::Capture), "capturing", "voided", "authorize void"),
    (Case::Rejected(Call::BatchCapture), "capturing", "voided", "authorize void"),
    (Case::Rejected(Call::Void), "voiding", "captured", "authorize capture"),
    (Case::Rejected(Call::Refund), "pending", "refused", "authorize capture refund"),
];

/// The gateway faults that decide nothing: a name and an effect. Only with the last is the call executed.
const FAULTS: [(&str, &str); 4] = [
    ("refused", "error=409"),
    ("busy", "error=503"),
    ("failed", "error=500"),
    ("lost-response", "drop-reply"),
];

impl Case {
    fn call(self) -> Call {
        let (Self::Done(call) | Self::Rejected(call)) = self;
        call
    }

    /// Returns a payment id that names the case in a failure message.
    fn id(self, fault: &str) -> String {
        format!("{self:?}{fault}").replace(['(', ')'], "-").to_lowercase()
    }

    /// Makes the calls that precede this one.
    async fn prepare(self, fixture: &Fixture, id: &str) {
        match self.call() {
            Call::Authorize => return,
            Call::Refund => fixture.authorize_and_capture(id).await,
            _ => _ = fixture.authorize(id, "card_ok").reply_retrying().await.is(201),
        }

        let Self::Rejected(call) = self else { return };
        let (path, mut body) = match call {
            Call::Refund => ("refunds", json!({ "key": format!("staff-{id}"), "amount": eur(400) })),
            Call::Void => {
                let authorization_id = &ledger_entries(fixture, id).await[0]["id"];
                let key = format!("{id}:capture");
                ("captures", json!({ "key": key, "authorization_id": authorization_id, "amount": eur(500) }))
            }
            _ => ("voids", json!({ "key": format!("staff-{id}") })),
        };
        body["reference"] = id.into();
        fixture.http.post(format!("{}/v1/{path}", fixture.gateway_url)).json(&body).reply().await.is(201);
    }

    async fn send(self, fixture: &Fixture, id: &str) -> Reply {
        let request = match self.call() {
            Call::Authorize if matches!(self, Self::Rejected(_)) => fixture.authorize(id, "card_declined"),
            Call::Authorize => fixture.authorize(id, "card_ok"),
            Call::Capture => fixture.capture(id),
            Call::BatchCapture => {
                fixture.request(Method::POST, "/v1/captures").json(&json!({ "payment_ids": [id] }))
            }
            Call::Void => fixture.void(id),
            Call::Refund => fixture.refund(id, "r-1", 200),
        };
        request.reply().await
    }

    /// Reads the row, because the API shows a void or capture in progress as another status.
    async fn stored_status(self, db: &Db, id: &str) -> String {
        let sql = match self.call() {
            Call::Refund => "select status from refund where payment_id = $1 and refund_id = 'r-1'",
            _ => "select status from payment where payment_id = $1",
        };
        with_reader!(db, c => sqlx::query_scalar(sql).bind(id).fetch_one(c).await).expect(id)
    }
}

async fn ledger_entries(fixture: &Fixture, id: &str) -> Vec<serde_json::Value> {
    let reply = fixture.http.get(format!("{}/v1/ledger/{id}", fixture.gateway_url)).reply().await;
    serde_json::from_value(reply.body).expect("a list")
}

/// Starts billing without a reconciler, and with a timeout that a machine stall does not reach.
async fn start(db: &TestDb) -> (Fixture, Db) {
    let timeout = Some(Duration::from_secs(15));
    let fixture = Fixture::start_with(db, |config| config.gateway_timeout = timeout).await;
    let rows = Db::connect(&db.url_for("billing"), billing::MIGRATIONS).await.expect("billing's database");
    (fixture, rows)
}

/// Restarts billing with a reconciler, which must finish all cases of these faults.
async fn assert_reconciled(db: &TestDb, rows: &Db, faults: &[&str]) {
    // A failed batch keeps its leases, which would take seconds to expire.
    let expire = "update payment set claimed_until = created_at where claimed_until is not null";
    with_writer!(rows, c => sqlx::query(expire).execute(c).await.map(drop)).expect(expire);

    let fixture = Fixture::start_with(db, reconcile_quickly).await;
    for fault in faults {
        for (case, _, decided, entries) in CASES {
            let id = case.id(fault);
            let status =
                testkit::eventually(DEADLINE, &format!("the reconciler to finish {id}"), async || {
                    let status = case.stored_status(rows, &id).await;
                    CASES.iter().all(|(_, undecided, ..)| status != *undecided).then_some(status)
                })
                .await;
            assert_eq!(status, decided, "{id}: billing must store the gateway's decision");

            let ledger = ledger_entries(&fixture, &id).await;
            let kinds: Vec<_> = ledger.iter().filter_map(|entry| entry["kind"].as_str()).collect();
            assert_eq!(kinds.join(" "), entries, "{id}: each call must move money at most once");

            let sql = "select captured_minor, refunded_minor from payment where payment_id = $1";
            let totals = fixture.ledger(&id).await;
            testkit::eventually(DEADLINE, &format!("{id} to have the ledger's amounts"), async || {
                let stored: (i64, i64) =
                    with_reader!(rows, c => sqlx::query_as(sql).bind(&id).fetch_one(c).await).expect(sql);
                (stored == (totals.captured_minor, totals.refunded_minor)).then_some(())
            })
            .await;
        }
    }
    fixture.stop().await;
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn the_gateways_decision_is_stored_and_reported(db: TestDb) {
        let (fixture, rows) = start(&db).await;
        for (case, _, decided, _) in CASES {
            let id = case.id("no-fault");
            case.prepare(&fixture, &id).await;
            let reply = case.send(&fixture, &id).await;

            let (slug, status) = match case {
                Case::Done(_) => ("", decided),
                Case::Rejected(Call::Authorize) => ("payment-declined", decided),
                Case::Rejected(Call::Capture) => ("payment-voided", decided),
                Case::Rejected(Call::Refund) => ("over-refund", decided),
                // A single capture must find out what happened.
                Case::Rejected(Call::BatchCapture) => ("", "capturing"),
                Case::Rejected(Call::Void) => ("payment-captured", "capturing"),
            };
            assert_eq!(reply.slug(), slug, "{id}: the response");
            assert_eq!(case.stored_status(&rows, &id).await, status, "{id}: the stored status");
            if case.call() == Call::BatchCapture {
                let is_listed = reply.body["payment_ids"] == json!([id]);
                assert_eq!(is_listed, status == "captured", "{id}: a batch lists only captured payments");
            }
        }
        fixture.stop().await;
        assert_reconciled(&db, &rows, &["no-fault"]).await;
    }

    async fn the_reconciler_resolves_calls_that_no_client_retries(db: TestDb) {
        let (fixture, rows) = start(&db).await;
        for (fault, effect) in FAULTS {
            for (case, ..) in CASES {
                case.prepare(&fixture, &case.id(fault)).await;
            }

            fixture.inject_gateway_fault("gateway.before-charge", effect).await;
            join_all(CASES.map(async |(case, undecided, ..)| {
                let id = case.id(fault);
                let reply = case.send(&fixture, &id).await;
                assert_eq!(reply.outcome(), (503, "payment-unknown"), "{id}: the outcome is not final");
                assert_eq!(case.stored_status(&rows, &id).await, undecided, "{id}: the call must be retried");

                let needs_operator = fault == "refused" && case.call() != Call::BatchCapture;
                assert_eq!(reply.body["gateway_refused"] == true, needs_operator, "{id}: {}", reply.text);
            }))
            .await;
            fixture.clear_gateway_fault("gateway.before-charge").await;
        }
        fixture.stop().await;
        assert_reconciled(&db, &rows, &FAULTS.map(|(fault, _)| fault)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_authorization_that_the_gateway_will_never_accept_is_final() {
    let db = testkit::sqlite();
    let (fixture, _) = start(&db).await;
    // An earlier call at the gateway, its key, and billing's response and status.
    let cases = [
        ("voids", "staff", "payment-voided", "voided"),
        ("authorizations", "authorize", "payment-mismatch", "declined"),
    ];
    for (id, key, slug, status) in cases {
        let body =
            json!({ "key": format!("{id}:{key}"), "reference": id, "card": "card_ok", "amount": eur(1) });
        fixture.http.post(format!("{}/v1/{id}", fixture.gateway_url)).json(&body).reply().await.is(201);

        assert_eq!(fixture.authorize(id, "card_ok").reply().await.slug(), slug, "after {id}");
        assert_eq!(fixture.get(id).await.state(), status, "after {id}");
    }
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_after_a_timeout_gets_more_time_under_a_longer_lease() {
    let db = testkit::sqlite();
    let timeout = Some(Duration::from_millis(50));
    let fixture = Fixture::start_with(&db, |config| config.gateway_timeout = timeout).await;
    let rows = Db::connect(&db.url_for("billing"), billing::MIGRATIONS).await.expect("billing's database");
    // Record each lease, because the call's end releases it.
    let sql = "create table lease (seconds real);
        create trigger leases after update on payment begin
        insert into lease values ((julianday(new.claimed_until) - julianday(new.created_at)) * 86400); end";
    with_writer!(rows, c => sqlx::raw_sql(sql).execute(c).await.map(drop)).expect(sql);

    fixture.inject_gateway_fault("gateway.before-charge", "delay=700ms").await;
    let mut ids = (0..).map(|attempt| format!("p-{attempt}"));
    testkit::repeat_until("the lease covers the 15-second attempt, so no duplicate calls too", async || {
        let reply = fixture.authorize(&ids.next()?, "card_ok").reply().await;
        let sql = "select count(*) from lease where seconds > 15";
        let long_leases: i64 =
            with_reader!(rows, c => sqlx::query_scalar(sql).fetch_one(c).await).expect(sql);
        (reply.status == 201 && long_leases > 0).then_some(())
    })
    .await;
    fixture.stop().await;
}
