//! Tests how `Peer` classifies and retries calls: done, rejected, busy or unknown.

use std::assert_matches;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};

use axum::{
    Json, Router,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode},
    routing::{get, put},
};
use serde_json::{Value, json};
use service_core::faults::RequestFault;
use service_core::problem::Problem;
use service_kit::client::http_client;
use service_kit::peer::{CallError, Peer};
use testkit::DEADLINE;

use crate::support::{client_without_timeout, local_and_network_urls, start, unreachable_url};

fn peer(urls: &[&str]) -> Peer {
    let urls: Vec<String> = urls.iter().map(|url| (*url).to_owned()).collect();
    Peer::new(&client_without_timeout(), "demo", &urls, DEADLINE).unwrap()
}

#[tokio::test]
async fn an_instance_that_refuses_connections_is_passed_over() {
    let demo = start(Router::new().route("/", get(|| async { Json(7) })));
    let peer = peer(&[&unreachable_url(), &demo.url, &unreachable_url()]);
    for _ in 0..6 {
        assert_eq!(peer.get("/").send::<u8>().await.unwrap().body, 7);
    }
}

#[tokio::test]
async fn a_refused_connection_is_reported_as_unreachable() {
    let error = peer(&[&unreachable_url()]).get("/").send::<Value>().await.unwrap_err();
    assert_matches!(error, CallError::Unreachable { .. }, "{error}");
}

#[tokio::test]
async fn a_4xx_is_a_refusal_with_the_peers_own_problem() {
    let sold_out = || async { Problem::new(StatusCode::CONFLICT, "sold-out").with("lines", [1]) };
    let demo = start(Router::new().route("/", get(sold_out)));
    for url in local_and_network_urls(&demo) {
        let error = peer(&[&url]).get("/").send::<Value>().await.unwrap_err();
        let CallError::Rejected { problem, .. } = error else { panic!("{error}") };
        assert_eq!(problem.slug, "sold-out");
        assert_eq!(problem.member::<Vec<u8>>("lines"), Some(vec![1]));
    }
}

#[tokio::test]
async fn a_timeout_is_an_unknown_outcome_and_cancels_the_request() {
    // Each running handler holds a clone, so the reference count shows when it has been cancelled.
    let requests = Arc::new(());
    let hanging_handler = {
        let requests = requests.clone();
        || async move {
            let _request = requests;
            std::future::pending::<()>().await;
        }
    };
    let demo = start(Router::new().route("/", get(hanging_handler)));
    let count_when_idle = Arc::strong_count(&requests);
    for url in local_and_network_urls(&demo) {
        let peer = peer(&[&url]);
        let error = peer.get("/").timeout(Duration::from_millis(100)).send::<()>().await.unwrap_err();
        assert_matches!(error, CallError::Unknown { .. }, "{error}");
        testkit::eventually(DEADLINE, "the request to end", async || {
            (Arc::strong_count(&requests) == count_when_idle).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_response_beyond_the_limit_of_its_call_is_an_unknown_outcome() {
    // With its quotes, the JSON string has exactly 2 KiB.
    let demo = start(Router::new().route("/", put(|| async { Json("x".repeat(2046)) })));
    for url in local_and_network_urls(&demo) {
        let peer = peer(&[&url]);
        peer.put("/").response_len_max(2048).send::<String>().await.unwrap();
        let error = peer.put("/").response_len_max(1024).send::<String>().await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "the outcome at demo is unknown: the response exceeds the limit of 1 KiB"
        );
    }
}

#[tokio::test]
async fn a_response_without_a_length_is_read_only_up_to_the_default_limit() {
    // Read to its end, the 409 would mean that nothing was done.
    for status in [200, 409] {
        let url = testkit::oversized_server(status).await;
        let error = peer(&[&url]).put("/").send::<()>().await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "the outcome at demo is unknown: the response exceeds the limit of 4 MiB"
        );
    }
}

#[tokio::test]
async fn a_503_with_retry_after_is_busy_and_without_it_unknown() {
    let demo = start(
        Router::new()
            .route("/busy", get(|| async { Problem::busy("lock-wait-timeout", Duration::from_secs(1)) }))
            .route("/bare-503", get(|| async { StatusCode::SERVICE_UNAVAILABLE })),
    );
    for url in local_and_network_urls(&demo) {
        let peer = peer(&[&url]);
        let busy = peer.get("/busy").send::<()>().await.unwrap_err();
        assert_matches!(busy, CallError::Busy { .. }, "{busy}");
        let unknown = peer.get("/bare-503").send::<()>().await.unwrap_err();
        assert_matches!(unknown, CallError::Unknown { .. }, "{unknown}");
    }
}

#[tokio::test]
async fn a_call_is_repeated_until_there_is_a_response() {
    // The first attempt is executed but loses its response, the second one is rejected as "busy".
    let attempts = Arc::new(AtomicU32::new(0));
    let handler = {
        let attempts = attempts.clone();
        move |fault: RequestFault, body: Json<Value>| async move {
            match attempts.fetch_add(1, SeqCst) % 3 {
                0 => fault.drop_reply(),
                1 => return Err(Problem::busy("overloaded", Duration::from_secs(1))),
                _ => {}
            }
            Ok(body)
        }
    };
    let demo = start(Router::new().route("/work/1", put(handler)));

    // The call to each of the two URLs takes three attempts.
    for (url, attempts_so_far) in local_and_network_urls(&demo).iter().zip([3, 6]) {
        let peer = peer(&[url]);
        let call = peer.put("/work/1").json(&json!({ "n": 1 }));
        assert_eq!(call.retry_for::<Value>(DEADLINE).await.unwrap().body, json!({ "n": 1 }));
        assert_eq!(attempts.load(SeqCst), attempts_so_far);
    }
}

#[tokio::test]
async fn a_busy_response_does_not_resolve_an_earlier_unknown_outcome() {
    let attempts = Arc::new(AtomicU32::new(0));
    // The first attempt loses its response, and all later ones are rejected as "busy".
    let handler = move |fault: RequestFault| async move {
        if attempts.fetch_add(1, SeqCst) > 0 {
            return Err(Problem::busy("overloaded", Duration::from_secs(1)));
        }
        fault.drop_reply();
        Ok(())
    };
    let demo = start(Router::new().route("/work/1", put(handler)));
    let peer = peer(&[&demo.url]);

    let error = peer.put("/work/1").retry_for::<Value>(Duration::from_millis(500)).await.unwrap_err();
    assert_matches!(error, CallError::Unknown { .. }, "{error}");
}

#[tokio::test]
async fn the_context_travels_with_the_call() {
    let echo = async |headers: HeaderMap| Json(headers["traceparent"].to_str().unwrap().to_owned());
    let demo = start(Router::new().route("/", get(echo)));
    let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let context = HeaderMap::from_iter([(
        HeaderName::from_static("traceparent"),
        HeaderValue::from_static(traceparent),
    )]);
    for url in local_and_network_urls(&demo) {
        let echoed = peer(&[&url]).get("/").context(context.clone()).send::<String>().await.unwrap().body;
        assert_eq!(echoed, traceparent);
    }
}

#[tokio::test]
async fn an_empty_body_parses_as_unit() {
    let demo = start(Router::new().route("/", put(|| async { StatusCode::NO_CONTENT })));
    for url in local_and_network_urls(&demo) {
        assert_eq!(peer(&[&url]).put("/").send::<()>().await.unwrap().status, 204);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_calls_at_once_all_get_a_response() {
    service_kit::limits::raise_nofile();
    let start_instance = || start(Router::new().route("/", get(|| async { Json(1) })));
    let first = start_instance();
    let second = start_instance();

    for (first, second) in local_and_network_urls(&first).iter().zip(&local_and_network_urls(&second)) {
        // This also exercises the production client's connection pool and shared DNS lookups.
        let peer = Peer::new(&http_client(), "demo", &[first.clone(), second.clone()], DEADLINE).unwrap();
        let calls = (0..1000).map(|_| async { peer.get("/").send::<u8>().await });
        let results = futures::future::join_all(calls).await;

        // Each response is the number 1.
        let total: u32 = results.into_iter().map(|result| u32::from(result.unwrap().body)).sum();
        assert_eq!(total, 1000);
    }
}
