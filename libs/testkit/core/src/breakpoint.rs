//! [`Breakpoint`] holds requests inside a service until the test releases them. This lets a test choose the
//! order of two requests, however slow the machine is.
//!
//! A request waits at a *fault point*: a named fault injection hook, such as `inventory.critical-section`.
//! This module is a client for [`service_core::breakpoints`], so the services must have faults enabled.

use std::time::Duration;

use reqwest::{RequestBuilder, Response};
use serde_json::Value;
use service_core::breakpoints::{BREAKPOINTS, BreakpointSettings};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::DEADLINE;

/// How often the [`BreakpointSettings`] are resent. They expire unless renewed, and each response
/// reports how many requests are waiting.
const RENEW_INTERVAL: Duration = Duration::from_millis(50);

/// Holds each request that carries its [header](Self::header). Dropping it releases the requests.
#[derive(Debug)]
pub struct Breakpoint {
    /// The fault point at which requests wait.
    point: String,
    /// A random name that identifies this breakpoint, both in its URL and in the header.
    name: String,
    /// The number of requests that were waiting at the last renewal, across all instances.
    waiting: watch::Receiver<u64>,
    /// Dropping this makes `renew_task` clear the breakpoint and exit.
    release_tx: oneshot::Sender<()>,
    renew_task: JoinHandle<()>,
}

/// What happens to a request's lock while the request waits.
#[derive(PartialEq)]
enum WhileWaiting {
    KeepLock,
    LetLockExpire,
}

impl Breakpoint {
    /// Sets a breakpoint at a fault point of the instances with these URLs. A request that waits there keeps
    /// its lock.
    pub async fn at(urls: &[String], point: &str) -> Self {
        Self::set(urls, point, WhileWaiting::KeepLock).await
    }

    /// Sets a breakpoint at which a request also stops its keep-alive, so that its lock expires.
    pub async fn pausing_at(urls: &[String], point: &str) -> Self {
        Self::set(urls, point, WhileWaiting::LetLockExpire).await
    }

    /// Returns the name and the value of the header that makes a request wait. The services pass it on to
    /// each other.
    pub fn header(&self) -> (&'static str, &str) {
        (BREAKPOINTS, &self.name)
    }

    /// Adds the header to a request, so that the breakpoint holds it.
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
        drop(self.release_tx);
        self.renew_task.await.expect("the instances take the settings");
    }

    /// Sets the breakpoint on each instance, and spawns the task that renews it.
    async fn set(base_urls: &[String], point: &str, while_waiting: WhileWaiting) -> Self {
        let http = crate::http_client();
        let name = uuid::Uuid::new_v4().to_string();
        let urls: Vec<_> = base_urls.iter().map(|url| format!("{url}/v1/breakpoints/{name}")).collect();
        let settings = BreakpointSettings {
            wait_at: vec![point.to_owned()],
            pause: while_waiting == WhileWaiting::LetLockExpire,
            drop_reply_at: None,
        };
        let waiting_count = send_settings(&http, &urls, &settings).await;

        let (waiting_tx, waiting) = watch::channel(waiting_count);
        let (release_tx, mut release_rx) = oneshot::channel();
        // One task sends all updates, so that a renewal cannot overtake the release.
        let renew_task = tokio::spawn(async move {
            while tokio::time::timeout(RENEW_INTERVAL, &mut release_rx).await.is_err() {
                let waiting_count = send_settings(&http, &urls, &settings).await;
                waiting_tx.send_replace(waiting_count);
            }
            // The default settings name no fault point, which releases the requests.
            send_settings(&http, &urls, &BreakpointSettings::default()).await;
        });

        Self { point: point.to_owned(), name, waiting, release_tx, renew_task }
    }
}

/// Sends the settings to each instance. Returns the total number of waiting requests.
async fn send_settings(http: &reqwest::Client, urls: &[String], settings: &BreakpointSettings) -> u64 {
    let mut waiting_count = 0;
    for url in urls {
        let result = http.put(url).json(settings).send().await;
        let response = result.and_then(Response::error_for_status).expect("an instance that allows faults");
        let report: Value = response.json().await.expect("JSON");
        waiting_count += report["waiting"].as_u64().unwrap_or(0);
    }
    waiting_count
}
