//! [`Stepper`]: a real purchase that waits at a breakpoint of inventory until the client lets it continue.
//!
//! The client chooses the order of the steps, so that order is the same on a slow machine. A breakpoint
//! expires unless it is renewed (`libs/kit/src/experiments/breakpoints.rs`), and a task does that for as long
//! as the stepper exists. If the client crashes, the purchase continues by itself.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use reqwest::header::{HeaderMap, HeaderValue};
use service_kit::breakpoints::BreakpointSettings;
use service_kit::response_body;
use ticketing_types::header::BREAKPOINTS;
use ticketing_types::stepping::{Report, Step};
use tokio::sync::Mutex;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;

use crate::{Shop, ShopError};

/// Much shorter than a breakpoint's lease, so that it survives several failed renewals in a row.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How often to poll the shop while waiting for a step.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of a request to an instance's internal port, which may be unreachable from this machine.
const INTERNAL_PORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Where a request waits: after one of the [steps](ticketing_types::stepping::BREAKPOINTS), such as `read`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// The request keeps its lock while it waits.
    KeepingLock(&'static str),
    /// The request also stops its keep-alive, as a paused process does. So its lock expires.
    LosingLock(&'static str),
}

/// A request that waits at breakpoints, and finally returns a `T`.
///
/// Dropping it removes the breakpoint, and closes the request's connection.
#[derive(Debug)]
pub struct Stepper<T> {
    breakpoint: Arc<Breakpoint>,
    request: AbortOnDropHandle<T>,
    /// When dropped, makes the renewal task remove the breakpoint and end.
    _renewal_guard: DropGuard,
}

impl<T: Send + 'static> Stepper<T> {
    /// Sets the breakpoint, and then starts `request`, which must send the headers that it gets.
    ///
    /// `shop` is the box office, or the inventory instance that the request calls.
    pub async fn start<F>(
        shop: &Shop,
        stop: Stop,
        request: impl FnOnce(HeaderMap) -> F,
    ) -> Result<Self, ShopError>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let name = format!("inventory.{}", uuid::Uuid::new_v4().simple());
        let mut headers = HeaderMap::new();
        headers.insert(BREAKPOINTS, HeaderValue::from_str(&name).expect("letters, digits and a dot"));
        let breakpoint = Arc::new(Breakpoint { shop: shop.clone(), name, orders: Mutex::new(stop.orders()) });

        // Start the renewal task first, because it also cleans up: a failed request may still have set the
        // breakpoint on an instance.
        let dropped = CancellationToken::new();
        tokio::spawn(breakpoint.clone().renew_until(dropped.clone()));
        let renewal_guard = dropped.drop_guard();
        breakpoint.send(shop).await?;

        let request = AbortOnDropHandle::new(tokio::spawn(request(headers)));
        Ok(Self { breakpoint, request, _renewal_guard: renewal_guard })
    }

    /// Lets the request continue to a later breakpoint. [`Stepper::wait`] waits for its arrival.
    pub async fn run_to(&self, stop: Stop) -> Result<(), ShopError> {
        self.breakpoint.update(stop.orders()).await
    }

    /// Waits until the request is at its breakpoint or has ended. Also returns `Ok` once `timeout` passes.
    pub async fn wait(&self, timeout: Duration) -> Result<(), ShopError> {
        let started_at = Instant::now();
        while !self.has_ended() && self.step().await?.is_none() && started_at.elapsed() < timeout {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the step that the request stopped after, or `None` if it is not at its breakpoint.
    pub async fn step(&self) -> Result<Option<Step>, ShopError> {
        self.breakpoint.send(&self.breakpoint.shop).await
    }

    /// Returns the SQL of the write that the request stopped after. The box office does not forward it, so
    /// this asks the inventory instances directly.
    pub async fn sql(&self) -> Option<String> {
        let Breakpoint { shop, name, orders } = &*self.breakpoint;
        let urls = shop.instances("inventory").await.ok()?;
        let orders = orders.lock().await;

        let reports = urls.into_iter().map(async |url| {
            let request = shop.http().put(format!("{url}/v1/breakpoints/{name}")).json(&*orders);
            let response = request.timeout(INTERNAL_PORT_TIMEOUT).send().await.ok()?;
            let report: Report = response_body::json(response).await.ok()?;
            report.sql
        });
        join_all(reports).await.into_iter().flatten().next()
    }

    /// Whether the request has its result.
    pub fn has_ended(&self) -> bool {
        self.request.is_finished()
    }

    /// Lets the request run to its end, and returns its result.
    pub async fn finish(self) -> Result<T, ShopError> {
        self.breakpoint.update(BreakpointSettings::default()).await?;
        Ok(self.request.await.expect("a buyer does not panic"))
    }
}

impl Stop {
    /// Returns the breakpoint settings, which the shop's API calls orders.
    fn orders(self) -> BreakpointSettings {
        let (Self::KeepingLock(step) | Self::LosingLock(step)) = self;
        let pause = matches!(self, Self::LosingLock(_));
        BreakpointSettings { wait_at: vec![step.to_owned()], pause, drop_reply_at: None }
    }
}

/// What a stepper shares with the task that renews its breakpoint.
#[derive(Debug)]
struct Breakpoint {
    shop: Shop,
    name: String,
    /// The breakpoint's settings; the default ones release the request. The mutex stays locked during a send,
    /// so that a stale renewal cannot overwrite newer settings.
    orders: Mutex<BreakpointSettings>,
}

impl Breakpoint {
    /// Sets or renews the breakpoint. If the request is waiting there, returns the step it stopped after.
    async fn send(&self, shop: &Shop) -> Result<Option<Step>, ShopError> {
        shop.order(&self.name, &*self.orders.lock().await).await
    }

    /// Replaces the settings, and sends them at once.
    async fn update(&self, orders: BreakpointSettings) -> Result<(), ShopError> {
        *self.orders.lock().await = orders;
        self.send(&self.shop).await.map(drop)
    }

    /// Renews the breakpoint until the stepper is dropped, then removes it. Errors are ignored: the next
    /// renewal is the retry, and a leftover breakpoint expires.
    async fn renew_until(self: Arc<Self>, dropped: CancellationToken) {
        let shop = self.shop.without_retries();
        while dropped.run_until_cancelled(sleep(RENEWAL_INTERVAL)).await.is_some() {
            let _ = self.send(&shop).await;
        }
        let _ = shop.order(&self.name, &BreakpointSettings::default()).await;
    }
}
