//! Holds requests at a fault point until the test releases them. So a test chooses the order of two requests,
//! however slow the machine is.
//!
//! This uses the breakpoints of the services (`libs/kit/src/experiments/breakpoints.rs`), which must allow
//! faults.

use std::time::Duration;

use reqwest::RequestBuilder;
use serde_json::Value;
use service_kit::breakpoints::{BREAKPOINTS, Orders};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::DEADLINE;

/// How often the settings are resent. This renews their lease, and the response counts the waiting requests.
const RENEW_EVERY: Duration = Duration::from_millis(50);

/// A place at which each request with its [header](Self::header) waits. Dropping it releases the requests.
#[derive(Debug)]
pub struct Breakpoint {
    point: String,
    name: String,
    waiting: watch::Receiver<u64>,
    release: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Breakpoint {
    /// Sets a breakpoint at a fault point of the instances with these URLs. A request that waits there keeps
    /// its lock.
    pub async fn at(urls: &[String], point: &str) -> Self {
        Self::set(urls, point, false).await
    }

    /// Sets a breakpoint at which a request also stops its keep-alive, so that its lock expires.
    pub async fn pausing_at(urls: &[String], point: &str) -> Self {
        Self::set(urls, point, true).await
    }

    /// Returns the name and the value of the header that makes a request wait. The services pass it on to
    /// each other.
    pub fn header(&self) -> (&'static str, &str) {
        (BREAKPOINTS, &self.name)
    }

    /// Adds the header to a request.
    pub fn holds(&self, request: RequestBuilder) -> RequestBuilder {
        request.header(BREAKPOINTS, &self.name)
    }

    /// Whether a request waits here.
    pub fn is_reached(&self) -> bool {
        *self.waiting.borrow() > 0
    }

    /// Waits until this many requests wait here.
    ///
    /// # Panics
    /// If they do not arrive within the [`DEADLINE`].
    pub async fn reached_by(&self, requests: u64) {
        let mut waiting = self.waiting.clone();
        let reached = tokio::time::timeout(DEADLINE, waiting.wait_for(|&count| count >= requests));
        let is_reached = matches!(reached.await, Ok(Ok(_)));
        assert!(is_reached, "{} of {requests} requests have reached {}", *waiting.borrow(), self.point);
    }

    /// Lets the requests continue. Later requests pass without waiting.
    pub async fn release(self) {
        drop(self.release);
        self.task.await.expect("the instances take the orders");
    }

    async fn set(urls: &[String], point: &str, pause: bool) -> Self {
        let http = crate::http_client();
        let name = uuid::Uuid::new_v4().to_string();
        let urls: Vec<_> = urls.iter().map(|url| format!("{url}/v1/breakpoints/{name}")).collect();
        let orders = Orders { wait_at: vec![point.to_owned()], pause, drop_reply_at: None };
        let (count, waiting) = watch::channel(configure(&http, &urls, &orders).await);
        let (release, mut released) = oneshot::channel();
        // One task sends all updates, so that a renewal cannot overtake the release.
        let task = tokio::spawn(async move {
            while tokio::time::timeout(RENEW_EVERY, &mut released).await.is_err() {
                count.send_replace(configure(&http, &urls, &orders).await);
            }
            configure(&http, &urls, &Orders::default()).await;
        });
        Self { point: point.to_owned(), name, waiting, release, task }
    }
}

/// Sends the settings to each instance. Returns the total number of waiting requests.
async fn configure(http: &reqwest::Client, urls: &[String], orders: &Orders) -> u64 {
    let mut waiting = 0;
    for url in urls {
        let answer = http.put(url).json(orders).send().await.and_then(reqwest::Response::error_for_status);
        let report: Value = answer.expect("an instance that allows faults").json().await.expect("JSON");
        waiting += report["waiting"].as_u64().unwrap_or(0);
    }
    waiting
}
