//! Tests fault injection over HTTP.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering::SeqCst},
};

use axum::{Router, routing::post};
use serde_json::{Value, json};
use service_core::faults::{Faults, RequestFault};
use service_core::problem::Problem;
use testkit::http_client;

use crate::support::{TestService, service, start_with};

const POINT: &str = "demo.after-work";

fn enabled_faults() -> Faults {
    Faults::new(true, &[POINT])
}

/// Starts a service whose `POST /work` increments the returned counter, and then reaches [`POINT`].
fn start_demo(faults: Faults) -> (TestService, Arc<AtomicU32>) {
    let work_count = Arc::new(AtomicU32::new(0));
    let work = {
        let faults = faults.clone();
        let work_count = work_count.clone();
        move |fault: RequestFault| async move {
            work_count.fetch_add(1, SeqCst);
            faults.at(POINT, &fault).hit().await?;
            Ok::<_, Problem>("done")
        }
    };
    let routes = Router::new().route("/work", post(work));
    (start_with(routes, service().faults(faults)), work_count)
}

#[tokio::test]
async fn a_dropped_reply_breaks_the_connection_after_the_work_is_done() {
    let (demo, work_count) = start_demo(enabled_faults());

    let request =
        http_client().post(format!("{}/work", demo.url)).header("fault", "demo.after-work=drop-reply");
    let error = request.send().await.expect_err("no response");

    assert!(error.is_request(), "{error:?}");
    assert!(!error.is_connect(), "{error:?}");
    assert_eq!(work_count.load(SeqCst), 1);
}

#[tokio::test]
async fn the_api_arms_shows_and_disarms_a_point() {
    let (demo, _) = start_demo(enabled_faults());
    let http = http_client();
    let point = format!("{}/v1/faults/demo.after-work", demo.url);
    let rule = json!({ "effect": "error=503", "percent": 100, "seed": 1 });
    assert_eq!(http.put(&point).json(&rule).send().await.unwrap().status(), 200);

    let response = http.post(format!("{}/work", demo.url)).send().await.unwrap();
    assert_eq!(response.status(), 503);
    assert!(response.headers().contains_key("retry-after"));

    let listing: Value =
        http.get(format!("{}/v1/faults", demo.url)).send().await.unwrap().json().await.unwrap();
    let expected = json!({ "point": "demo.after-work", "rule": rule, "hits": 1, "fired": 1 });
    assert_eq!(listing, json!({ "enabled": true, "points": [expected] }));

    assert_eq!(http.delete(&point).send().await.unwrap().status(), 204);
    assert_eq!(http.post(format!("{}/work", demo.url)).send().await.unwrap().status(), 200);
}

#[tokio::test]
async fn the_api_rejects_unknown_points_and_invalid_rules() {
    let (demo, _) = start_demo(enabled_faults());
    // (point, rule, expected status, expected problem type)
    let cases = [
        ("demo.nowhere", json!({ "effect": "exit" }), 404, "/problems/unknown-fault-point"),
        (POINT, json!({ "effect": "explode" }), 400, "/problems/invalid-request"),
        (POINT, json!({ "effect": "exit", "percent": 0 }), 400, "/problems/invalid-request"),
    ];
    for (point, rule, status, problem_type) in cases {
        let url = format!("{}/v1/faults/{point}", demo.url);
        let response = http_client().put(url).json(&rule).send().await.unwrap();

        assert_eq!(response.status(), status, "{point}: {rule}");
        let problem: Value = response.json().await.unwrap();
        assert_eq!(problem["type"], problem_type, "{point}: {rule}");
    }
}

#[tokio::test]
async fn a_process_without_faults_says_so_and_ignores_the_header() {
    let disabled_faults = Faults::new(false, &[POINT]);
    let (demo, _) = start_demo(disabled_faults);
    let http = http_client();
    for request in [
        http.get(format!("{}/v1/faults", demo.url)),
        http.put(format!("{}/v1/faults/demo.after-work", demo.url)),
        http.delete(format!("{}/v1/faults/demo.after-work", demo.url)),
    ] {
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 403);
        assert_eq!(response.json::<Value>().await.unwrap()["type"], "/problems/faults-disabled");
    }

    let request = http.post(format!("{}/work", demo.url)).header("fault", "demo.after-work=error=500");
    assert_eq!(request.send().await.unwrap().status(), 200);
}
