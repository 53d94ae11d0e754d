//! A [`Stepper`] pauses one request at a breakpoint in the shop. These tests check what it sends to a mock.
//! The labs and `loadtest` test it with a real shop.

use std::assert_matches;
use std::future::pending;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::routing::put;
use buyers::{Shop, ShopError, Stepper};
use service_core::breakpoints::BreakpointSettings;
use ticketing_types::stepping::Step;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::DEADLINE;

/// A mock shop that records the [`BreakpointSettings`] that it receives. It always responds that no
/// request has reached the breakpoint.
struct Recorder {
    shop: Shop,
    settings: watch::Receiver<Vec<BreakpointSettings>>,
}

impl Recorder {
    /// Starts a mock that responds to every breakpoint request with this status.
    async fn start(status: StatusCode) -> Self {
        let (settings_tx, settings) = watch::channel(Vec::new());
        let handler = move |Json(settings): Json<BreakpointSettings>| async move {
            settings_tx.send_modify(|history| history.push(settings));
            (status, Json(None::<Step>))
        };
        let app = axum::Router::new().route("/v1/breakpoints/{name}", put(handler));

        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let shop = Shop::new(&format!("http://{address}")).expect("a client");
        tokio::spawn(axum::serve(listener, app).into_future());
        Self { shop, settings }
    }

    /// Waits until the shop has received these settings this many times.
    async fn wait_for_settings(&mut self, settings: &BreakpointSettings, times: usize) {
        let received = self
            .settings
            .wait_for(|history| history.iter().filter(|entry| *entry == settings).count() >= times);
        let is_received = matches!(timeout(DEADLINE, received).await, Ok(Ok(_)));
        assert!(is_received, "expected {settings:?} {times} times, got {:?}", *self.settings.borrow());
    }
}

#[tokio::test]
async fn the_latest_breakpoint_is_renewed_until_the_stepper_is_dropped() {
    let mut recorder = Recorder::start(StatusCode::OK).await;
    // The request never finishes, so the channel closes only when it is aborted.
    let (alive_tx, alive_rx) = oneshot::channel::<()>();
    let request = |_| async move {
        let _alive_tx = alive_tx;
        pending::<()>().await;
    };
    let stepper = Stepper::start(&recorder.shop, "inventory", BreakpointSettings::at("lock"), request)
        .await
        .expect("a stepper");
    assert_eq!(recorder.settings.borrow().first(), Some(&BreakpointSettings::at("lock")));

    // The new settings arrive twice: immediately, and as a renewal.
    let paused = BreakpointSettings { pause: true, ..BreakpointSettings::at("read") };
    stepper.set(paused.clone()).await.expect("new settings");
    recorder.wait_for_settings(&paused, 2).await;
    assert!(!recorder.settings.borrow().contains(&BreakpointSettings::default()));

    // The default settings remove the breakpoint.
    drop(stepper);
    recorder.wait_for_settings(&BreakpointSettings::default(), 1).await;
    timeout(DEADLINE, alive_rx)
        .await
        .expect("the request is stopped")
        .expect_err("the sender is dropped unused");
}

#[tokio::test]
async fn a_refused_breakpoint_is_removed_and_its_request_is_not_sent() {
    let mut recorder = Recorder::start(StatusCode::FORBIDDEN).await;
    let mut is_sent = false;
    let request = |_| {
        is_sent = true;
        pending::<()>()
    };

    let result = Stepper::start(&recorder.shop, "inventory", BreakpointSettings::at("read"), request).await;

    assert_matches!(result, Err(ShopError::Rejected { status: 403, .. }));
    assert!(!is_sent);
    recorder.wait_for_settings(&BreakpointSettings::default(), 1).await;
}

#[tokio::test]
async fn a_wait_without_a_step_ends_at_its_deadline_or_with_the_request() {
    let recorder = Recorder::start(StatusCode::OK).await;
    let (result_tx, result_rx) = oneshot::channel();
    let stepper = Stepper::start(&recorder.shop, "inventory", BreakpointSettings::at("read"), |_| result_rx)
        .await
        .expect("a stepper");

    timeout(DEADLINE, stepper.wait(Duration::ZERO))
        .await
        .expect("the wait ends at its deadline")
        .expect("a response");
    assert!(!stepper.has_ended());

    result_tx.send("sold out").expect("the request runs");
    timeout(DEADLINE, stepper.wait(Duration::MAX))
        .await
        .expect("the wait ends when the request ends")
        .expect("a response");
    assert_eq!(stepper.finish().await.expect("a release"), Ok("sold out"));
}
