//! Tests graceful shutdown, and the error for an address in use.

use std::{sync::Arc, time::Duration};

use axum::{Router, body::Body, routing::get};
use service_kit::client::http_client;
use service_kit::outgoing::{NoResponse, Outgoing};
use service_kit::server::{DRAIN, bind};
use testkit::DEADLINE;
use tokio::{sync::Notify, time::Instant};

use crate::support::{TestService, client_without_timeout, local_and_network_urls, start};

/// Stops a service, and returns how long its timers delayed the shutdown. The clock is paused meanwhile, so
/// the speed of the machine does not count.
async fn time_to_shut_down(mut demo: TestService) -> Duration {
    tokio::time::pause();
    let started = Instant::now();
    demo.shutdown.cancel();
    demo.running.take().unwrap().join().await.unwrap();
    let time = started.elapsed();
    tokio::time::resume();
    time
}

#[tokio::test]
async fn a_bind_error_names_the_address() {
    let demo = start(Router::new());
    let addr = demo.running.as_ref().unwrap().addr;
    let error = bind(addr).expect_err("the address is in use").to_string();
    assert!(
        error.starts_with(&format!("cannot listen on {addr}: another program is using this port")),
        "{error}"
    );
}

#[tokio::test]
async fn shutdown_drains_in_flight_requests() {
    let handler_started = Arc::new(Notify::new());
    let may_finish = Arc::new(Notify::new());
    let slow_handler = {
        let handler_started = handler_started.clone();
        let may_finish = may_finish.clone();
        move || async move {
            handler_started.notify_one();
            may_finish.notified().await;
            "responded"
        }
    };

    for uses_network in [false, true] {
        let mut demo = start(Router::new().route("/slow", get(slow_handler.clone())));
        let [local_url, network_url] = local_and_network_urls(&demo);
        let url = if uses_network { network_url } else { local_url };
        let send = async |path| Outgoing::get(path).send(&client_without_timeout(), &url, DEADLINE).await;

        // The handler may finish only when the service has begun to refuse new requests.
        let shut_down = async {
            handler_started.notified().await;
            demo.shutdown.cancel();
            testkit::eventually(DEADLINE, "new requests to be refused", async || {
                matches!(send("/").await, Err(NoResponse::NotSent(_))).then_some(())
            })
            .await;
            may_finish.notify_one();
        };
        let (response, ()) = tokio::join!(send("/slow"), shut_down);

        assert_eq!(response.unwrap().into_body(), "responded");
        demo.running.take().unwrap().join().await.unwrap();
    }
}

#[tokio::test]
async fn a_stream_that_never_ends_is_cut_within_five_seconds() {
    let endless =
        || async { Body::from_stream(futures::stream::pending::<Result<&'static [u8], std::io::Error>>()) };
    let demo = start(Router::new().route("/stream", get(endless)));
    let response = http_client().get(format!("{}/stream", demo.url)).send().await.unwrap();
    let time = time_to_shut_down(demo).await;

    assert!(time >= DRAIN, "{time:?}");
    assert!(time < Duration::from_secs(5), "{time:?}");
    response.bytes().await.expect_err("the shutdown cuts off the response body");
}

#[tokio::test]
async fn a_worker_and_a_cleanup_that_never_end_are_abandoned_in_turn() {
    let mut demo = start(Router::new());
    let (closed_tx, mut closed) = tokio::sync::oneshot::channel();
    let running = demo.running.take().unwrap().also(tokio::spawn(std::future::pending()));
    let running = running.finally(async { closed_tx.send(()).unwrap() }).finally(std::future::pending());
    demo.running = Some(running);

    let time = time_to_shut_down(demo).await;
    assert!(time >= DRAIN && time < Duration::from_secs(7), "{time:?}");
    closed.try_recv().expect("the cleanup runs after the worker is aborted");
}

#[tokio::test]
async fn an_idle_connection_does_not_delay_shutdown() {
    let demo = start(Router::new().route("/", get(|| async { "hello" })));
    let http = http_client();
    http.get(&demo.url).send().await.unwrap().text().await.unwrap(); // now idle in the client's pool
    let time = time_to_shut_down(demo).await;
    assert!(time < DRAIN / 2, "{time:?}");
}
