//! Creating and listing events.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::TestDb;

use crate::shop::Shop;

testkit::for_each_engine! {
    on_postgres: #[thorough::only];

    async fn an_event_is_created_once_and_the_same_request_finds_it(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        let body = json!({
            "id": "gala", "name": "Gala", "capacity": 3, "max_per_buyer": 2,
            "price": { "amount_minor": 1500, "currency": "JPY" },
        });
        let created = shop.send_retrying(0, Method::POST, "/v1/events", &[], Some(&body)).await;
        let event = created.is(201).body;
        assert_eq!(event["available"], 3);
        assert_eq!((&event["held"], &event["sold"], &event["oversold"]), (&json!(0), &json!(0), &json!(0)));
        assert_eq!(event["availability"], "available");
        assert_eq!(event["max_per_buyer"], 2);

        let again = shop.send_retrying(1, Method::POST, "/v1/events", &[], Some(&body)).await;
        assert_eq!(again.is(200).body, event);

        for (member, other) in [
            ("name", json!("Ball")),
            ("capacity", json!(4)),
            ("max_per_buyer", json!(null)),
            ("price", json!({ "amount_minor": 1500, "currency": "EUR" })),
        ] {
            let mut body = body.clone();
            body[member] = other;
            shop.send_retrying(0, Method::POST, "/v1/events", &[], Some(&body))
                .await
                .problem(409, "event-exists");
        }
        let shown = shop.send_retrying(1, Method::GET, "/v1/events/gala", &[], None).await;
        assert_eq!(shown.is(200).body, event);
        shop.send_retrying(0, Method::GET, "/v1/events/ball", &[], None)
            .await
            .problem(404, "event-not-found");
        shop.send_retrying(0, Method::GET, "/v1/audit-records/ball", &[], None)
            .await
            .problem(404, "event-not-found");
        shop.close().await;
    }

    async fn concurrent_requests_create_an_event_once(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        let body = |n: usize| {
            json!({
                "id": "rush", "name": "Rush", "capacity": 1 + n % 2,
                "price": { "amount_minor": 1, "currency": "EUR" },
            })
        };
        let replies = join_all((0..20).map(|n| {
            let (shop, body) = (&shop, body(n));
            async move { shop.send_retrying(n / 2, Method::POST, "/v1/events", &[], Some(&body)).await }
        }))
        .await;
        let count = |status| replies.iter().filter(|reply| reply.status == status).count();
        assert_eq!((count(201), count(200), count(409)), (1, 9, 10));
        shop.close().await;
    }

    async fn pages_have_each_event_once_while_others_are_created(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        let list = async |query: &str| {
            shop.send_retrying(1, Method::GET, &format!("/v1/events?{query}"), &[], None).await
        };
        let ids: Vec<_> = (0..104).map(|n| format!("{}-{n}", ["old", "other"][n % 2])).collect();
        // Create them concurrently, so that several have the same timestamp.
        for some in ids.chunks(26) {
            join_all(some.iter().map(|id| shop.event(id, 1))).await;
        }
        let first = list("").await.is(200).body;
        assert_eq!(first["events"].as_array().map(Vec::len), Some(100));
        assert_eq!(first["next"], first["events"][99]["id"]);

        for (limit, prefix, count) in
            [(7, "&prefix=o", 104), (13, "&prefix=old-", 52), (1, "&prefix=old-10", 3), (50, "", 0)]
        {
            let all = list(&format!("limit=500{prefix}")).await.is(200).body;
            let (mut seen, mut after) = (Vec::new(), String::new());
            loop {
                let page = list(&format!("limit={limit}{prefix}{after}")).await.is(200).body;
                let events = page["events"].as_array().expect("a list");
                assert!((1..=limit).contains(&events.len()), "{page}");
                seen.extend_from_slice(events);
                shop.event(&format!("new-{limit}-{}", seen.len()), 1).await;
                let Some(next) = page["next"].as_str() else { break };
                after = format!("&after={next}");
            }
            assert!(prefix.is_empty() || seen.len() == count, "{prefix}: {}", seen.len());
            assert_eq!(json!({ "events": seen }), all);
        }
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
            shop.event(id, 1).await;
        }
        let ids = |body: &serde_json::Value| -> Vec<String> {
            let events = body["events"].as_array().expect("a list");
            events.iter().map(|event| event["id"].as_str().expect("an id").to_owned()).collect()
        };
        let all = shop.send_retrying(0, Method::GET, "/v1/events", &[], None).await;
        let all = ids(&all.is(200).body);
        assert_eq!(all, ["third", "second", "first"]);
        let two = shop.send_retrying(0, Method::GET, "/v1/events?limit=2", &[], None).await;
        assert_eq!(ids(&two.is(200).body), all[..2]);
        for limit in ["0", "501", "-1", "x"] {
            let path = format!("/v1/events?limit={limit}");
            let reply = shop.send_retrying(0, Method::GET, &path, &[], None).await;
            let reply = reply.problem(400, "invalid-request");
            assert_eq!(reply.body["errors"][0]["pointer"], "/limit");
        }
        shop.close().await;
    }
}
