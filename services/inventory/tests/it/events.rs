//! Creating events is idempotent, and listing them is paginated. The first argument of `shop.get` and
//! `shop.post_event` selects the inventory instance.

use futures::future::join_all;
use serde_json::{Value, json};
use testkit::TestDb;

use crate::shop::Shop;

/// Collects the events of all pages, and creates a new event after each page. `filter` extends the query.
async fn page_while_creating_events(shop: &Shop, limit: usize, filter: &str) -> Vec<Value> {
    let mut seen = Vec::new();
    let mut after = String::new();
    loop {
        let page = shop.get(1, &format!("/v1/events?limit={limit}{filter}{after}")).await.is(200).body;
        let events = page["events"].as_array().expect("a list");
        assert!((1..=limit).contains(&events.len()), "{page}");
        seen.extend_from_slice(events);

        shop.create_event(&format!("new-{limit}-{}", seen.len()), 1).await;
        let Some(next) = page["next"].as_str() else { return seen };
        after = format!("&after={next}");
    }
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn an_event_is_created_once_and_the_same_request_finds_it(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        let body = json!({
            "id": "gala", "name": "Gala", "capacity": 3, "max_per_buyer": 2,
            "price": { "amount_minor": 1500, "currency": "JPY" },
        });

        let created = shop.post_event(0, &body).await;
        let event = created.is(201).body;
        assert_eq!(event["available"], 3);
        assert_eq!(event["held"], 0);
        assert_eq!(event["sold"], 0);
        assert_eq!(event["oversold"], 0);
        assert_eq!(event["availability"], "available");
        assert_eq!(event["max_per_buyer"], 2);

        let retry = shop.post_event(1, &body).await;
        assert_eq!(retry.is(200).body, event);

        // The same id with a different setting is a conflict, and changes nothing.
        for (field, value) in [
            ("name", json!("Ball")),
            ("capacity", json!(4)),
            ("max_per_buyer", json!(null)),
            ("price", json!({ "amount_minor": 1500, "currency": "EUR" })),
        ] {
            let mut body = body.clone();
            body[field] = value;
            shop.post_event(0, &body).await.problem(409, "event-exists");
        }
        let shown = shop.get(1, "/v1/events/gala").await;
        assert_eq!(shown.is(200).body, event);

        shop.get(0, "/v1/events/ball").await.problem(404, "event-not-found");
        shop.get(0, "/v1/audit-records/ball").await.problem(404, "event-not-found");
        shop.close().await;
    }

    async fn concurrent_requests_create_an_event_once(db: TestDb) {
        let shop = Shop::open(&db, 2).await;

        // The requests alternate between two capacities, and each instance gets both.
        let body = |n: usize| {
            json!({
                "id": "rush", "name": "Rush", "capacity": 1 + n % 2,
                "price": { "amount_minor": 1, "currency": "EUR" },
            })
        };
        let replies = join_all((0..20).map(|n| {
            let shop = &shop;
            let body = body(n);
            async move { shop.post_event(n / 2, &body).await }
        }))
        .await;

        // One request wins. Nine others have the same capacity, and ten have the other one.
        let count = |status| replies.iter().filter(|reply| reply.status == status).count();
        assert_eq!(count(201), 1);
        assert_eq!(count(200), 9);
        assert_eq!(count(409), 10);
        shop.close().await;
    }

    async fn pages_have_each_event_once_while_others_are_created(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        let list = async |query: &str| shop.get(1, &format!("/v1/events?{query}")).await;
        let ids: Vec<_> = (0..104).map(|n| format!("{}-{n}", ["old", "other"][n % 2])).collect();
        // Create them concurrently, so that several have the same timestamp.
        for chunk in ids.chunks(26) {
            join_all(chunk.iter().map(|id| shop.create_event(id, 1))).await;
        }

        // The default page size is 100.
        let first_page = list("").await.is(200).body;
        assert_eq!(first_page["events"].as_array().map(Vec::len), Some(100));
        assert_eq!(first_page["next"], first_page["events"][99]["id"]);

        // The page size, the filter, and the number of matches. Without a filter, that number includes
        // the events that this loop creates, and is not checked.
        let cases = [
            (7, "&prefix=o", Some(104)),
            (13, "&prefix=old-", Some(52)),
            (1, "&prefix=old-10", Some(3)), // old-10, old-100 and old-102
            (50, "", None),
        ];
        for (limit, filter, expected_count) in cases {
            let all = list(&format!("limit=500{filter}")).await.is(200).body;
            let seen = page_while_creating_events(&shop, limit, filter).await;

            if let Some(expected_count) = expected_count {
                assert_eq!(seen.len(), expected_count, "{filter}");
            }
            assert_eq!(json!({ "events": seen }), all);
        }

        // An unknown or malformed cursor is rejected, and so is a malformed prefix.
        for (name, value) in [("after", "nowhere"), ("after", "Old-0"), ("after", "%00"), ("prefix", "%25")] {
            let reply = list(&format!("{name}={value}")).await;
            let reply = reply.problem(400, "invalid-request");
            assert_eq!(reply.body["errors"][0]["pointer"], format!("/{name}"), "{value}");
        }
        shop.close().await;
    }

    async fn the_newest_events_come_first_and_no_more_than_asked_for(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        for id in ["first", "second", "third"] {
            shop.create_event(id, 1).await;
        }
        let ids = |body: &Value| -> Vec<String> {
            let events = body["events"].as_array().expect("a list");
            events.iter().map(|event| event["id"].as_str().expect("an id").to_owned()).collect()
        };

        let all = shop.get(0, "/v1/events").await;
        let all = ids(&all.is(200).body);
        assert_eq!(all, ["third", "second", "first"]);

        let newest_two = shop.get(0, "/v1/events?limit=2").await;
        assert_eq!(ids(&newest_two.is(200).body), all[..2]);

        for limit in ["0", "501", "-1", "x"] {
            let path = format!("/v1/events?limit={limit}");
            let reply = shop.get(0, &path).await;
            let reply = reply.problem(400, "invalid-request");
            assert_eq!(reply.body["errors"][0]["pointer"], "/limit");
        }
        shop.close().await;
    }
}
