//! Tests the store under conflicting writes: what each write rule rejects, and races to end a hold.

use std::time::Duration;

use guard::WriteRule;
use service_db::{with_reader, with_tx};
use testkit::TestDb;
use ticketing_types::inventory::{CreateEvent, HoldView};
use ticketing_types::{Buyer, CallContext, EventId, HoldId, SectionTimings, Strategy};

use super::{HoldWrite, Store, now};
use crate::domain::cart::{CartEvent, Stock};
use crate::domain::request::HoldRequest;

struct Fixture {
    store: Store,
    event: EventId,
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
        Self { store, event: request.id }
    }

    async fn read(&self) -> Stock {
        let (buyer, hold) = (Buyer::parse("ann").expect("a buyer"), HoldId::parse("new").expect("an id"));
        let read = self.store.read_stock(&self.event, 1, &buyer, &hold, None).await;
        read.expect("a read").expect("an event")
    }

    async fn place(&self, id: &str, rule: WriteRule) -> HoldWrite {
        self.place_having_read(id, rule, self.read().await).await
    }

    async fn place_having_read(&self, id: &str, rule: WriteRule, stock: Stock) -> HoldWrite {
        self.place_seats(id, 1, rule, stock).await
    }

    async fn place_seats(&self, id: &str, quantity: u32, rule: WriteRule, stock: Stock) -> HoldWrite {
        let body =
            serde_json::json!({ "buyer": "ann", "items": [{ "event_id": "e", "quantity": quantity }] });
        let request = HoldRequest {
            id: HoldId::parse(id).expect("an id"),
            body: serde_json::from_value(body).expect("a request"),
            context: CallContext::default(),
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
        let cart = [CartEvent { id: &self.event, quantity, stock }];
        self.store.write_hold(rule, &request, &hold, &cart, None).await.expect("a write")
    }
}

testkit::for_each_engine! {
    async fn a_stale_token_is_refused_and_nothing_is_sold(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        assert_eq!(fixture.place("h1", WriteRule::Fenced(7)).await, HoldWrite::Written);
        assert_eq!(fixture.place("h2", WriteRule::Fenced(7)).await, HoldWrite::Written);
        // The holder of token 6 was paused, and writes late.
        assert_eq!(
            fixture.place("h3", WriteRule::Fenced(6)).await,
            HoldWrite::StaleToken(fixture.event.clone())
        );
        let h3 = HoldId::parse("h3").expect("an id");
        assert_eq!(fixture.store.find_hold(&h3).await.expect("a read"), None);
        fixture.store.count_stale_token(&fixture.event).await.expect("counted");

        let records = fixture.store.records(&fixture.event).await.expect("a read").expect("records");
        assert_eq!((records.event.available, records.event.held), (3, 2));
        assert_eq!(records.accepted_tokens, [7, 7]);
        assert_eq!(records.stale_tokens_rejected, 1);
        fixture.store.db.close().await;
    }

    async fn a_version_check_detects_every_write_since_the_read(db: TestDb) {
        let fixture = Fixture::new(&db, 50).await;
        let mut number = 0;
        let mut id = || {
            number += 1;
            format!("h{number}")
        };
        for rule in [WriteRule::Fenced(5), WriteRule::CompareVersion] {
            // A holder with an older token can still write until a newer token has written.
            for other in
                [WriteRule::Fenced(4), WriteRule::CompareVersion, WriteRule::Conditional, WriteRule::Plain]
            {
                let read = fixture.read().await;
                let between = id();
                assert_eq!(fixture.place(&between, other).await, HoldWrite::Written, "{other:?}");
                assert_eq!(
                    fixture.place_having_read(&id(), rule, read).await,
                    HoldWrite::StockChanged,
                    "{rule:?} after {other:?}"
                );

                let read = fixture.read().await;
                let between = HoldId::parse(between).expect("an id");
                assert!(fixture.store.release(&between, Strategy::Atomic, now()).await.expect("a release"));
                assert_eq!(
                    fixture.place_having_read(&id(), rule, read).await,
                    HoldWrite::StockChanged,
                    "{rule:?} after a release"
                );
            }
        }
        let event = fixture.store.event(&fixture.event).await.expect("a read").expect("an event");
        assert_eq!((event.available, event.held), (50, 0));
        fixture.store.db.close().await;
    }

    async fn a_write_does_not_overwrite_a_seat_that_was_cancelled_since_its_read(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        for (id, rule) in [("fenced", WriteRule::Fenced(1)), ("compared", WriteRule::CompareVersion)] {
            assert_eq!(fixture.place(id, rule).await, HoldWrite::Written);
            let id = HoldId::parse(id).expect("an id");
            fixture.store.confirm(&id).await.expect("a write");
            let read = fixture.read().await;
            assert!(fixture.store.cancel_tickets(&id, now()).await.expect("a write"));
            assert_eq!(fixture.place_having_read("late", rule, read).await, HoldWrite::StockChanged);
            assert_eq!(fixture.read().await.available, 5);
        }
        fixture.store.db.close().await;
    }

    async fn holds_that_expire_together_return_all_their_seats(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        for id in ["h1", "h2", "h3"] {
            assert_eq!(fixture.place(id, WriteRule::Conditional).await, HoldWrite::Written);
        }
        let later = now() + Duration::from_secs(3600);
        let due = fixture.store.due_holds(later, 10).await.expect("a read");
        assert_eq!(fixture.store.expire_if_placed(&due, later).await.expect("a write"), 3);
        assert_eq!(fixture.read().await.available, 5);
        fixture.store.db.close().await;
    }

    async fn after_an_outdated_read_no_rule_with_a_check_takes_more_seats_than_are_left(db: TestDb) {
        let fixture = Fixture::new(&db, 9).await;
        for (number, rule) in
            [WriteRule::Fenced(1), WriteRule::CompareVersion, WriteRule::Conditional].into_iter().enumerate()
        {
            let read = fixture.read().await;
            assert_eq!(fixture.place_seats(&format!("h{number}"), 2, rule, read).await, HoldWrite::Written);
            let left = fixture.read().await.available;
            assert_eq!(left, read.available - 2, "{rule:?}");
            let too_many = u32::try_from(left + 1).expect("a quantity");
            assert_eq!(
                fixture.place_seats("late", too_many, rule, read).await,
                HoldWrite::StockChanged,
                "{rule:?}"
            );
        }
        fixture.store.db.close().await;
    }

    async fn a_lost_update_is_possible_under_the_plain_rule_and_refused_by_the_others(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        let read = fixture.read().await;
        assert_eq!(fixture.place_having_read("h1", WriteRule::Plain, read).await, HoldWrite::Written);
        assert_eq!(
            fixture.place_having_read("h2", WriteRule::CompareVersion, read).await,
            HoldWrite::StockChanged
        );
        // A lost update: two seats are held, but `available` drops by only one.
        assert_eq!(fixture.place_having_read("h3", WriteRule::Plain, read).await, HoldWrite::Written);
        let event = fixture.store.event(&fixture.event).await.expect("a read").expect("an event");
        assert_eq!((event.available, event.held), (4, 2));
        // A conditional update subtracts from the current row, not from the stale read.
        assert_eq!(fixture.place_having_read("h4", WriteRule::Conditional, read).await, HoldWrite::Written);
        let event = fixture.store.event(&fixture.event).await.expect("a read").expect("an event");
        assert_eq!((event.available, event.held), (3, 3));
        fixture.store.db.close().await;
    }

    /// The worker's clock is ahead, so the hold can be confirmed and can expire at the same time.
    async fn a_confirmation_and_the_expiry_race_for_a_hold_and_only_the_first_gets_it(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        let (store, later) = (&fixture.store, now() + Duration::from_secs(3600));
        for id in ["confirmed-first", "expired-first"] {
            assert_eq!(fixture.place(id, WriteRule::Conditional).await, HoldWrite::Written);
        }
        let due = store.due_holds(later, 10).await.expect("a read");
        let [confirmed_first, expired_first] = &due[..] else { panic!("{due:?}") };

        assert_eq!(store.confirm(confirmed_first).await.expect("a write").len(), 1);
        assert_eq!(store.expire_if_placed(&due, later).await.expect("a write"), 1);
        assert_eq!(store.confirm(expired_first).await.expect("a write"), []);

        assert_eq!(fixture.read().await.available, 4, "only the expired hold has returned its seat");
        assert_eq!(store.confirm(confirmed_first).await.expect("a write"), [], "it is confirmed once");
        assert_eq!(store.due_holds(later, 10).await.expect("a read"), []);
        store.db.close().await;
    }

    async fn a_release_that_waited_for_its_hold_to_be_placed_releases_it(db: TestDb) {
        let fixture = Fixture::new(&db, 5).await;
        let id = HoldId::parse("h").expect("an id");
        // The release starts while the hold is inserted but not yet committed.
        let placed = fixture.store.db.write(|mut tx| async {
            for insert in [
                "insert into hold (hold_id, status, buyer, amount_minor, currency, strategy, created_at, expires_at)
                 values ('h', 'placed', 'ann', 1, 'EUR', 'atomic', $1, $1)",
                "insert into hold_item (hold_id, line, event_id, quantity) values ('h', 1, 'e', 1)",
            ] {
                with_tx!(tx, c => sqlx::query(insert).bind(now()).execute(c).await.map(|_| ()))?;
            }
            let (store, id) = (fixture.store.clone(), id.clone());
            let releasing = tokio::spawn(async move { store.release(&id, Strategy::Atomic, now()).await });
            if db.url().starts_with("postgres") {
                // Only PostgreSQL waits for the row. On SQLite, the release waits for the single writer.
                testkit::eventually(Duration::from_secs(4), "the release waits for the row", async || {
                    const WAITING: &str = "select count(*) from pg_stat_activity
                        where datname = current_database() and wait_event_type = 'Lock'";
                    let waiting: i64 =
                        with_reader!(fixture.store.db, c => {
sqlx::query_scalar(WAITING).fetch_one(c).await}).expect("a read");
                    (waiting == 1).then_some(())
                })
                .await;
            }
            Ok(tx.commit(releasing))
        });
        let releasing = placed.await.expect("a commit");
        assert!(releasing.await.expect("no panic").expect("an answer"));
        fixture.store.db.close().await;
    }
}

#[tokio::test]
async fn sqlite_does_not_read_all_rows_of_an_event_for_each_hold() {
    let db = testkit::sqlite();
    let store = Store::connect(db.url()).await.expect("a store");
    for (statement, table) in [(super::stock::READ, " i "), (super::audit::HOLDS, " t ")] {
        let explain = sqlx::AssertSqlSafe(format!("explain query plan {statement}"));
        let plan: Vec<(i64, i64, i64, String)> =
            with_reader!(store.db, c => sqlx::query_as(explain).fetch_all(c).await).expect("a plan");
        let lookups: Vec<_> = plan.iter().map(|step| &step.3).filter(|step| step.contains(table)).collect();
        assert!(!lookups.is_empty(), "{plan:?}");
        assert!(lookups.iter().all(|step| step.contains("hold_id=?")), "{plan:?}");
    }
}
