//! Checks the breakpoint requests that a stepper sends to a recording mock. The labs and `loadtest` test it
//! with a real shop.

use std::future::pending;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::routing::put;
use buyers::{Shop, ShopError, Stepper, Stop};
use service_kit::breakpoints::Orders;
use ticketing_types::stepping::Step;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::DEADLINE;

/// A shop at which no request ever reaches its breakpoint.
struct Recorder {
    shop: Shop,
    orders: watch::Receiver<Vec<Orders>>,
}

impl Recorder {
    async fn answering(status: StatusCode) -> Self {
        let (record, orders) = watch::channel(Vec::new());
        let order = move |Json(orders): Json<Orders>| async move {
            record.send_modify(|all| all.push(orders));
            (status, Json(None::<Step>))
        };
        let app = axum::Router::new().route("/v1/breakpoints/{name}", put(order));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let shop = Shop::new(&format!("http://{}", listener.local_addr().expect("an address")));
        tokio::spawn(axum::serve(listener, app).into_future());
        Self { shop: shop.expect("a client"), orders }
    }

    /// Waits until the shop has received these orders this many times.
    async fn receives(&mut self, orders: &Orders, times: usize) {
        let received = self.orders.wait_for(|all| all.iter().filter(|it| *it == orders).count() >= times);
        let is_received = matches!(timeout(DEADLINE, received).await, Ok(Ok(_)));
        assert!(is_received, "{times} times {orders:?} in {:?}", *self.orders.borrow());
    }
}

fn orders(step: &str, pause: bool) -> Orders {
    Orders { wait_at: vec![step.to_owned()], pause, drop_reply_at: None }
}

#[tokio::test]
async fn the_latest_breakpoint_is_renewed_until_the_stepper_is_dropped() {
    let mut recorder = Recorder::answering(StatusCode::OK).await;
    let (is_running, has_stopped) = oneshot::channel::<()>();
    let request = |_| async move {
        let _is_running = is_running;
        pending::<()>().await;
    };
    let stepper = Stepper::start(&recorder.shop, Stop::KeepingLock("lock"), request).await.expect("a start");
    assert_eq!(recorder.orders.borrow().first(), Some(&orders("lock", false)));

    stepper.run_to(Stop::LosingLock("read")).await.expect("new orders");
    recorder.receives(&orders("read", true), 2).await;
    assert!(!recorder.orders.borrow().contains(&Orders::default()));

    drop(stepper);
    recorder.receives(&Orders::default(), 1).await;
    timeout(DEADLINE, has_stopped).await.expect("the request is stopped").expect_err("it sends nothing");
}

#[tokio::test]
async fn a_refused_breakpoint_is_removed_and_its_request_is_not_sent() {
    let mut recorder = Recorder::answering(StatusCode::FORBIDDEN).await;
    let mut is_sent = false;
    let request = |_| {
        is_sent = true;
        pending::<()>()
    };
    let refused = Stepper::start(&recorder.shop, Stop::KeepingLock("read"), request).await;
    assert!(matches!(refused, Err(ShopError::Refused { status: 403, .. })), "{refused:?}");
    assert!(!is_sent);
    recorder.receives(&Orders::default(), 1).await;
}

#[tokio::test]
async fn a_wait_without_a_step_ends_at_its_deadline_or_with_the_request() {
    let recorder = Recorder::answering(StatusCode::OK).await;
    let (answer, request) = oneshot::channel();
    let stepper =
        Stepper::start(&recorder.shop, Stop::KeepingLock("read"), |_| request).await.expect("a start");
    timeout(DEADLINE, stepper.wait(Duration::ZERO)).await.expect("the deadline ends it").expect("an answer");
    assert!(!stepper.has_ended());

    answer.send("sold out").expect("the request runs");
    timeout(DEADLINE, stepper.wait(Duration::MAX)).await.expect("the request ends it").expect("an answer");
    assert_eq!(stepper.finish().await.expect("a release"), Ok("sold out"));
}
