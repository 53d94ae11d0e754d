//! [`Stepper`]: a real purchase that waits at a breakpoint until the client lets it continue.
//!
//! The client chooses the order of the steps, so that order is the same on a slow machine. A breakpoint
//! expires unless it is renewed ([`service_core::breakpoints`]), and a task does that for as long
//! as the stepper exists. If the client crashes, the purchase continues by itself.

use std::sync::Arc;
use std::time::{Duration, Instant};

use reqwest::header::{HeaderMap, HeaderValue};
use service_core::breakpoints::BreakpointSettings;
use ticketing_types::header::BREAKPOINTS;
use ticketing_types::stepping::Report;
use tokio::sync::Mutex;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;

use crate::{Order, PurchaseResponse, Shop, ShopError};

/// Much shorter than a breakpoint's lease, so that it survives several failed renewals in a row.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How often to poll the shop while waiting for a step.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a scripted experiment reaches the services: through the box office as a [`Shop`], or from inside it.
pub trait Services: Clone + Send + Sync + 'static {
    /// Why breakpoints could not be set.
    type Error: Send;

    /// Sets or renews the breakpoints with this name. If their request is waiting, returns its report.
    fn set_breakpoints(
        &self,
        name: &str,
        settings: &BreakpointSettings,
    ) -> impl Future<Output = Result<Option<Report>, Self::Error>> + Send;

    /// Sends an order once, with more headers.
    fn send_purchase(
        &self,
        order: &Order,
        headers: HeaderMap,
        timeout: Duration,
    ) -> impl Future<Output = PurchaseResponse> + Send;

    /// Returns a client that reports the first failure.
    #[must_use]
    fn impatient(&self) -> Self {
        self.clone()
    }
}

impl Services for Shop {
    type Error = ShopError;

    async fn set_breakpoints(
        &self,
        name: &str,
        settings: &BreakpointSettings,
    ) -> Result<Option<Report>, ShopError> {
        let request = self.request(reqwest::Method::PUT, &format!("/v1/breakpoints/{name}"));
        self.send("setting a breakpoint", request.json(settings)).await
    }

    async fn send_purchase(&self, order: &Order, headers: HeaderMap, timeout: Duration) -> PurchaseResponse {
        PurchaseResponse::read(self.purchase(order, timeout).headers(headers).send().await).await
    }

    fn impatient(&self) -> Self {
        self.without_retries()
    }
}

/// A request that waits at breakpoints, and finally returns a `T`.
///
/// Dropping it removes the breakpoint, and closes the request's connection.
#[derive(Debug)]
pub struct Stepper<T, S = Shop> {
    breakpoint: Arc<Breakpoint<S>>,
    request: AbortOnDropHandle<T>,
    /// When dropped, makes the renewal task remove the breakpoint and end.
    _renewal_guard: DropGuard,
}

impl<T: Send + 'static, S: Services> Stepper<T, S> {
    /// Sets the breakpoints of this service, and then starts `request`, which must send the headers that it
    /// gets.
    ///
    /// `shop` can also be the one instance that the request calls.
    pub async fn start<F>(
        shop: &S,
        service: &str,
        settings: BreakpointSettings,
        request: impl FnOnce(HeaderMap) -> F,
    ) -> Result<Self, S::Error>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let name = format!("{service}.{}", uuid::Uuid::new_v4().simple());
        let mut headers = HeaderMap::new();
        headers.insert(BREAKPOINTS, HeaderValue::from_str(&name).expect("letters, digits and a dot"));
        let breakpoint = Arc::new(Breakpoint { shop: shop.clone(), name, settings: Mutex::new(settings) });

        // Start the renewal task first, because it also cleans up: a failed request may still have set the
        // breakpoint on an instance.
        let dropped = CancellationToken::new();
        tokio::spawn(breakpoint.clone().renew_until(dropped.clone()));
        let renewal_guard = dropped.drop_guard();
        breakpoint.send(shop).await?;

        let request = AbortOnDropHandle::new(tokio::spawn(request(headers)));
        Ok(Self { breakpoint, request, _renewal_guard: renewal_guard })
    }

    /// Replaces the breakpoints, which may let the request continue. Returns what [`Self::report`] would.
    pub async fn set(&self, settings: BreakpointSettings) -> Result<Option<Report>, S::Error> {
        *self.breakpoint.settings.lock().await = settings;
        self.report().await
    }

    /// Returns the step that the request stopped after, or `None` if it is not at a breakpoint.
    pub async fn report(&self) -> Result<Option<Report>, S::Error> {
        self.breakpoint.send(&self.breakpoint.shop).await
    }

    /// Waits until the request is at a breakpoint or has ended. Also returns `Ok` once `timeout` passes.
    pub async fn wait(&self, timeout: Duration) -> Result<(), S::Error> {
        let started_at = Instant::now();
        while !self.has_ended() && self.report().await?.is_none() && started_at.elapsed() < timeout {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Whether the request has its result.
    pub fn has_ended(&self) -> bool {
        self.request.is_finished()
    }

    /// Lets the request run to its end, and returns its result.
    pub async fn finish(self) -> Result<T, S::Error> {
        if !self.has_ended() {
            self.set(BreakpointSettings::default()).await?;
        }
        Ok(self.request.await.expect("a buyer does not panic"))
    }
}

/// What a stepper shares with the task that renews its breakpoint.
#[derive(Debug)]
struct Breakpoint<S> {
    shop: S,
    name: String,
    /// The default ones release the request. The mutex stays locked during a send, so that a stale renewal
    /// cannot overwrite newer settings.
    settings: Mutex<BreakpointSettings>,
}

impl<S: Services> Breakpoint<S> {
    async fn send(&self, shop: &S) -> Result<Option<Report>, S::Error> {
        shop.set_breakpoints(&self.name, &*self.settings.lock().await).await
    }

    /// Renews the breakpoint until the stepper is dropped, then removes it. Errors are ignored: the next
    /// renewal is the retry, and a leftover breakpoint expires.
    async fn renew_until(self: Arc<Self>, dropped: CancellationToken) {
        let shop = self.shop.impatient();
        while dropped.run_until_cancelled(sleep(RENEWAL_INTERVAL)).await.is_some() {
            let _ = self.send(&shop).await;
        }
        let _ = shop.set_breakpoints(&self.name, &BreakpointSettings::default()).await;
    }
}
