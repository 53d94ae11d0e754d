//! Tests the store under conflicting writes: what each write rule rejects, and races to end a hold.
//!
//! A *hold* reserves seats, and a [`WriteRule`] is the check that its write makes. The tests simulate a race
//! by reading the stock, letting another write happen, and then writing with the outdated read.

use std::time::Duration;

use guard::WriteRule;
use service_db::{with_reader, with_tx, with_writer};
use testkit::TestDb;
use ticketing_types::inventory::{CreateEvent, HoldView};
use ticketing_types::{Buyer, CallContext, EventId, HoldId, SectionTimings, Strategy};

use super::{HoldWrite, Store, now};
use crate::domain::cart::{CartEvent, Stock};
use crate::domain::request::HoldRequest;

/// A store with one event, which resells cancelled seats.
struct Fixture {
    store: Store,
    event_id: EventId,
}

impl Fixture {
    async fn new(db: &TestDb, capacity: u32) -> Self {
        let store = Store::connect(db.url()).await.expect("a store");
        let request: CreateEvent = serde_json::from_value(serde_json::json!({
            "id": "e", "name": "e", "capacity": capacity, "price": { "amount_minor": 1, "currency": "EUR" },
            "resell_cancelled": true,
        }))
        .expect("an event");
        assert!(store.insert_event(&request, now()).await.expect("an event"));
        Self { store, event_id: request.id }
    }

    async fn read_stock(&self) -> Stock {
        let buyer = Buyer::parse("ann").expect("a buyer");
        let hold = HoldId::parse("new").expect("an id");
        let read = self.store.read_stock(&self.event_id, 1, &buyer, &hold, None).await;
        read.expect("a read").expect("an event")
    }

    /// Holds one seat after a fresh read.
    async fn place(&self, id: &str, rule: WriteRule) -> HoldWrite {
        self.place_with_stock(id, rule, self.read_stock().await).await
    }

    /// Holds one seat, based on an earlier read of `stock`.
    async fn place_with_stock(&self, id: &str, rule: WriteRule, stock: Stock) -> HoldWrite {
        self.place_seats(id, 1, rule, stock).await
    }

    /// Holds `quantity` seats for 60 seconds, based on an earlier read of `stock`.
    async fn place_seats(&self, id: &str, quantity: u32, rule: WriteRule, stock: Stock) -> HoldWrite {
        self.try_place(id, quantity, rule, stock).await.expect("a write")
    }

    async fn try_place(
        &self,
        id: &str,
        quantity: u32,
        rule: WriteRule,
        stock: Stock,
    ) -> sqlx::Result<HoldWrite> {
        let body =
            serde_json::json!({ "buyer": "ann", "items": [{ "event_id": "e", "quantity": quantity }] });
        let request = HoldRequest {
            id: HoldId::parse(id).expect("an id"),
            body: serde_json::from_value(body).expect("a request"),
            context: CallContext::default(),
            fencing_token: Default::default(),
            strategy: match rule {
                WriteRule::Plain => Strategy::None,
                WriteRule::Fenced(_) => Strategy::Raft,
                WriteRule::CompareVersion => Strategy::Optimistic,
                WriteRule::Conditional => Strategy::Atomic,
            },
        };
        let hold = HoldView {
            id: request.id.clone(),
            items: request.body.items.clone(),
            amount: stock.price,
            expires_at: now() + Duration::from_secs(60),
            timings: SectionTimings::default(),
        };
        let cart = [CartEvent { id: &self.event_id, quantity, stock }];
        self.store.write_hold(rule, &request, &hold, &cart, None).await
    }
}

/// Waits until one PostgreSQL connection is waiting for a lock.
async fn wait_for_blocked_statement(store: &Store) {
    const WAITING: &str = "select count(*) from pg_stat_activity
        where datname = current_database() and wait_event_type = 'Lock'";
    testkit::eventually(Duration::from_secs(4), "the release waits for the row", async || {
        let waiting: i64 =
            with_reader!(store.db, c => sqlx::query_scalar(WAITING).fetch_one(c).await).expect("a read");
        (waiting == 1).then_some(())
    })
    .await;
}

testkit::for_each_engine! {
    async fn a_stale_token_is_refused_and_nothing_is_sold(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        assert_eq!(fixture.place("h1", WriteRule::Fenced(7)).await, HoldWrite::Written);
        assert_eq!(fixture.place("h2", WriteRule::Fenced(7)).await, HoldWrite::Written);

        // The holder of token 6 was paused, and writes late.
        let write = fixture.place("h3", WriteRule::Fenced(6)).await;
        assert_eq!(write, HoldWrite::StaleToken(fixture.event_id.clone()));
        let h3 = HoldId::parse("h3").expect("an id");
        assert_eq!(fixture.store.find_hold(&h3).await.expect("a read"), None);
        fixture.store.count_stale_token(&fixture.event_id).await.expect("the stale token is counted");

        let records = fixture.store.records(&fixture.event_id).await.expect("a read").expect("records");
        assert_eq!(records.event.available, 3);
        assert_eq!(records.event.held, 2);
        assert_eq!(records.accepted_tokens, [7, 7]);
        assert_eq!(records.stale_tokens_rejected, 1);
        fixture.store.db.close().await;
    }

    async fn a_stale_write_that_only_the_audit_table_stops_is_an_error(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        assert_eq!(fixture.place("h1", WriteRule::Fenced(7)).await, HoldWrite::Written);
        assert_eq!(fixture.place("h1", WriteRule::Fenced(7)).await, HoldWrite::IdInUse);

        // Reusing a version has the same effect as a statement without its version check.
        const REWIND: &str = "update event set version = version - 1";
        with_writer!(fixture.store.db, c => sqlx::query(REWIND).execute(c).await.map(|_| ())).unwrap();
        let write = fixture.try_place("h2", 1, WriteRule::Fenced(8), fixture.read_stock().await).await;

        assert!(write.unwrap_err().to_string().contains("accepted_token"));
        assert_eq!(fixture.read_stock().await.available, 4);
        fixture.store.db.close().await;
    }

    async fn a_version_check_detects_every_write_since_the_read(db: TestDb) {
        let fixture = Fixture::new(&db, 50).await;

        let mut number = 0;
        let mut next_id = || {
            number += 1;
            format!("h{number}")
        };

        for rule in [WriteRule::Fenced(5), WriteRule::CompareVersion] {
            // Token 4 stays valid throughout, because every write with token 5 is rejected.
            for other_rule in
                [WriteRule::Fenced(4), WriteRule::CompareVersion, WriteRule::Conditional, WriteRule::Plain]
            {
                let stock = fixture.read_stock().await;
                let other_id = next_id();
                assert_eq!(fixture.place(&other_id, other_rule).await, HoldWrite::Written, "{other_rule:?}");
                let write = fixture.place_with_stock(&next_id(), rule, stock).await;
                assert_eq!(write, HoldWrite::StockChanged, "{rule:?} after {other_rule:?}");

                // A release also counts as a write.
                let stock = fixture.read_stock().await;
                let other_id = HoldId::parse(other_id).expect("an id");
                assert!(fixture.store.release(&other_id, Strategy::Atomic, now()).await.expect("a release"));
                let write = fixture.place_with_stock(&next_id(), rule, stock).await;
                assert_eq!(write, HoldWrite::StockChanged, "{rule:?} after a release");
            }
        }
        let event = fixture.store.event(&fixture.event_id).await.expect("a read").expect("an event");
        assert_eq!(event.available, 50);
        assert_eq!(event.held, 0);
        fixture.store.db.close().await;
    }

    async fn a_write_does_not_overwrite_a_seat_that_was_cancelled_since_its_read(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        for (id, rule) in [("fenced", WriteRule::Fenced(1)), ("compared", WriteRule::CompareVersion)] {
            assert_eq!(fixture.place(id, rule).await, HoldWrite::Written);
            let id = HoldId::parse(id).expect("an id");
            fixture.store.confirm(&id).await.expect("a write");
            let stock = fixture.read_stock().await;
            assert!(fixture.store.cancel_tickets(&id, now()).await.expect("a write"));
            assert_eq!(fixture.place_with_stock("late", rule, stock).await, HoldWrite::StockChanged);
            assert_eq!(fixture.read_stock().await.available, 5);
        }
        fixture.store.db.close().await;
    }

    async fn holds_that_expire_together_return_all_their_seats(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        for id in ["h1", "h2", "h3"] {
            assert_eq!(fixture.place(id, WriteRule::Conditional).await, HoldWrite::Written);
        }

        let after_expiry = now() + Duration::from_secs(3600);
        let due = fixture.store.due_holds(after_expiry, 10).await.expect("a read");
        assert_eq!(fixture.store.expire_if_placed(&due, after_expiry).await.expect("a write"), 3);
        assert_eq!(fixture.read_stock().await.available, 5);
        fixture.store.db.close().await;
    }

    async fn after_an_outdated_read_no_rule_with_a_check_takes_more_seats_than_are_left(db: TestDb) {
        let fixture = Fixture::new(&db, 9).await;

        let rules = [WriteRule::Fenced(1), WriteRule::CompareVersion, WriteRule::Conditional];
        for (number, rule) in rules.into_iter().enumerate() {
            let stock = fixture.read_stock().await;
            assert_eq!(fixture.place_seats(&format!("h{number}"), 2, rule, stock).await, HoldWrite::Written);
            let available = fixture.read_stock().await.available;
            assert_eq!(available, stock.available - 2, "{rule:?}");

            // The outdated stock still has this many seats, but the event does not.
            let too_many = u32::try_from(available + 1).expect("a quantity");
            let write = fixture.place_seats("late", too_many, rule, stock).await;
            assert_eq!(write, HoldWrite::StockChanged, "{rule:?}");
        }
        fixture.store.db.close().await;
    }

    async fn a_lost_update_is_possible_under_the_plain_rule_and_refused_by_the_others(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        let stock = fixture.read_stock().await;
        assert_eq!(fixture.place_with_stock("h1", WriteRule::Plain, stock).await, HoldWrite::Written);
        let write = fixture.place_with_stock("h2", WriteRule::CompareVersion, stock).await;
        assert_eq!(write, HoldWrite::StockChanged);

        // A lost update: two seats are held, but `available` drops by only one.
        assert_eq!(fixture.place_with_stock("h3", WriteRule::Plain, stock).await, HoldWrite::Written);
        let event = fixture.store.event(&fixture.event_id).await.expect("a read").expect("an event");
        assert_eq!(event.available, 4);
        assert_eq!(event.held, 2);

        // A conditional update subtracts from the current row, not from the stale read.
        assert_eq!(fixture.place_with_stock("h4", WriteRule::Conditional, stock).await, HoldWrite::Written);
        let event = fixture.store.event(&fixture.event_id).await.expect("a read").expect("an event");
        assert_eq!(event.available, 3);
        assert_eq!(event.held, 3);
        fixture.store.db.close().await;
    }

    /// The worker's clock is ahead, so the hold can be confirmed and can expire at the same time.
    async fn a_confirmation_and_the_expiry_race_for_a_hold_and_only_the_first_gets_it(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        let store = &fixture.store;
        let after_expiry = now() + Duration::from_secs(3600);
        for id in ["confirmed-first", "expired-first"] {
            assert_eq!(fixture.place(id, WriteRule::Conditional).await, HoldWrite::Written);
        }
        let due = store.due_holds(after_expiry, 10).await.expect("a read");
        let [confirmed_first, expired_first] = &due[..] else { panic!("{due:?}") };

        assert_eq!(store.confirm(confirmed_first).await.expect("a write").len(), 1);
        assert_eq!(store.expire_if_placed(&due, after_expiry).await.expect("a write"), 1);
        assert_eq!(store.confirm(expired_first).await.expect("a write"), []);

        assert_eq!(fixture.read_stock().await.available, 4, "only the expired hold has returned its seat");
        assert_eq!(store.confirm(confirmed_first).await.expect("a write"), [], "a hold is confirmed once");
        assert_eq!(store.due_holds(after_expiry, 10).await.expect("a read"), []);
        store.db.close().await;
    }

    async fn a_release_that_waited_for_its_hold_to_be_placed_releases_it(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;

        let id = HoldId::parse("h").expect("an id");
        // The release starts while the hold is inserted but not yet committed.
        let place = fixture.store.db.write(|mut tx| async {
            for insert in [
                "insert into hold (hold_id, status, buyer, amount_minor, currency, strategy, created_at, expires_at)
                 values ('h', 'placed', 'ann', 1, 'EUR', 'atomic', $1, $1)",
                "insert into hold_item (hold_id, line, event_id, quantity) values ('h', 1, 'e', 1)",
            ] {
                with_tx!(tx, c => sqlx::query(insert).bind(now()).execute(c).await.map(|_| ()))?;
            }
            let store = fixture.store.clone();
            let id = id.clone();
            let release_task = tokio::spawn(async move { store.release(&id, Strategy::Atomic, now()).await });
            if db.url().starts_with("postgres") {
                // Only PostgreSQL waits for the row. On SQLite, the release waits for the single writer.
                wait_for_blocked_statement(&fixture.store).await;
            }
            Ok(tx.commit(release_task))
        });
        let release_task = place.await.expect("a commit");

        let is_released = release_task.await.expect("no panic").expect("a response");
        assert!(is_released);
        fixture.store.db.close().await;
    }
}

#[tokio::test]
async fn sqlite_does_not_read_all_rows_of_an_event_for_each_hold() {
    let db = testkit::sqlite();
    let store = Store::connect(db.url()).await.expect("a store");

    // In these statements, `i` is `hold_item` and `t` is `ticket`. Both must be searched by hold id.
    for (statement, table_alias) in [(super::stock::READ, " i "), (super::audit::HOLDS, " t ")] {
        let explain = sqlx::AssertSqlSafe(format!("explain query plan {statement}"));
        let plan: Vec<(i64, i64, i64, String)> =
            with_reader!(store.db, c => sqlx::query_as(explain).fetch_all(c).await).expect("a plan");

        let lookups: Vec<_> = plan
            .iter()
            .map(|(_id, _parent, _unused, detail)| detail)
            .filter(|step| step.contains(table_alias))
            .collect();
        assert!(!lookups.is_empty(), "{plan:?}");
        assert!(lookups.iter().all(|step| step.contains("hold_id=?")), "{plan:?}");
    }
}
