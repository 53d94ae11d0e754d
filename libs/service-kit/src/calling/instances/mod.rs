//! [`Instances`]: the instances of another service, from a fixed list or found by DNS.
//!
//! With a URL such as `dns+http://inventory:8201`, a background task keeps the list up to date (decision
//! 0032). Both kinds of list use the same health checks.
//!
//! | file | what it does |
//! |---|---|
//! | `dns_name.rs` | resolves the name, and asks an address which instance is there |
//! | `discovery.rs` | adds new instances, and forgets those that have gone |
//! | `checks.rs` | asks each instance whether it is ready |
//! | `health.rs` | decides what checks and requests say about an instance |
//! | `identity_check.rs` | decides whether a URL leads to the wrong service |
//! | `instance.rs` | sends a request to one instance |
//!
//! The choice of an instance for a request is left to [`Peer`](crate::peer::Peer) and to the box office.

mod checks;
mod discovery;
mod dns_name;
mod health;
mod identity_check;
mod instance;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use futures::future::select_ok;
use http::HeaderMap;
use kit_text::input;
use service_core::headers::INSTANCE_INDEX;
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, watch};
use tokio_util::task::AbortOnDropHandle;

use self::discovery::Discovery;
use self::dns_name::DnsName;
pub use self::dns_name::is_dns_url;
pub use self::health::Status;
pub use self::instance::Instance;
use self::instance::{CallerName, KnownInstances};
use crate::calling::outgoing::Outgoing;

/// How long a request waits for the first discovery result after startup.
const FIRST_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the value of [`INSTANCE_INDEX`].
pub fn chosen_index(headers: &HeaderMap) -> Option<usize> {
    headers.get(INSTANCE_INDEX)?.to_str().ok()?.parse().ok()
}

/// The instances of one service. Dropping it stops discovery and health checks.
#[derive(Debug)]
pub struct Instances {
    /// The URLs as configured: the fixed list, or the one `dns+http://` URL.
    urls: Vec<String>,
    known: watch::Receiver<KnownInstances>,
    /// The discovery task. `None` for a fixed list.
    discovery: Option<AbortOnDropHandle<()>>,
    /// The health check task, once it has been started.
    checks: OnceLock<AbortOnDropHandle<()>>,
    /// Set when [`Self::identify_once`] has run.
    identified: OnceCell<()>,
}

impl Instances {
    /// Takes the URL of each instance, or one `dns+http://` URL for all of them.
    pub(crate) fn new(service: &'static str, urls: &[String]) -> anyhow::Result<Self> {
        ensure!(!urls.is_empty(), "no URL is configured for {service}");
        if !urls.iter().any(|url| is_dns_url(url)) {
            return Self::fixed(service, urls);
        }
        ensure!(
            urls.len() == 1,
            "a dns+http:// URL finds all instances of {service}, so it must be the only URL"
        );

        let discovery = Discovery::new(DnsName::parse(service, &urls[0])?);
        let runtime = Handle::try_current().context("a dns+http:// URL needs a Tokio runtime")?;
        let known = discovery.subscribe();
        let task = AbortOnDropHandle::new(runtime.spawn(discovery.run()));
        Ok(Self {
            urls: vec![urls[0].trim().trim_end_matches('/').to_owned()],
            known,
            discovery: Some(task),
            checks: OnceLock::new(),
            identified: OnceCell::new(),
        })
    }

    fn fixed(service: &str, urls: &[String]) -> anyhow::Result<Self> {
        let urls: Result<Vec<_>, _> = urls.iter().map(|url| input::http_url(url)).collect();
        let urls = urls.map_err(|reason| anyhow!("the URL for {service} is not valid: {reason}"))?;
        for url in &urls {
            let redacted = input::without_password(url);
            ensure!(
                url.starts_with("http://"),
                "the URL for {service} must start with http://, not {redacted}"
            );
        }

        let caller = CallerName::default();
        let instances = urls.iter().map(|url| Arc::new(Instance::fixed(url, caller.clone()))).collect();
        // A fixed list never changes, so the sender is not needed.
        let (_, known) = watch::channel(KnownInstances { instances, last_error: None, caller });
        Ok(Self { urls, known, discovery: None, checks: OnceLock::new(), identified: OnceCell::new() })
    }

    /// Sets the name of the calling instance, under which health changes are logged.
    pub fn log_as(&self, caller: &str) {
        self.known.borrow().caller.get_or_init(|| caller.to_owned());
    }

    /// Starts the checks in the background, unless they are running or there is no Tokio runtime yet.
    pub(crate) fn start_health_checks(&self, http: &reqwest::Client) {
        if let Ok(runtime) = Handle::try_current() {
            let start = || runtime.spawn(checks::run(self.known.clone(), http.clone()));
            self.checks.get_or_init(|| AbortOnDropHandle::new(start()));
        }
    }

    /// Asks all instances once whether they are ready, and updates their [`Status`].
    pub async fn check(&self, http: &reqwest::Client) {
        checks::check_where(&self.list(), http, |_| true).await;
    }

    /// Marks the URLs of a fixed list as belonging to `service`. Those that lead to another service get no
    /// work.
    pub(crate) fn expect_service(&self, service: &'static str) {
        if self.discovery.is_none() {
            for instance in self.list() {
                instance.expected_service.get_or_init(|| service);
            }
        }
    }

    /// Sends this `/healthz` request to each instance. Returns the headers of the responses.
    pub(crate) async fn identify(&self, http: &reqwest::Client, request: &Outgoing) -> Vec<HeaderMap> {
        checks::identify(&self.list(), http, request).await
    }

    /// Before the first request to a list of several URLs, asks which program is at each. Later, the checks
    /// do that.
    pub async fn identify_once(&self, http: &reqwest::Client) {
        let identify = async || {
            let instances = self.list();
            if instances.len() > 1 && instances[0].expected_service.get().is_some() {
                // Boxed to keep every request's future small.
                Box::pin(checks::identify(&instances, http, &Outgoing::get("/healthz"))).await;
            }
        };
        self.identified.get_or_init(identify).await;
    }

    /// Succeeds if at least one instance responds to `/healthz`, and no URL is known to be another service's.
    pub(crate) async fn ping(&self, service: &str, http: &reqwest::Client) -> Result<(), String> {
        self.identify_once(http).await;
        let instances = self.list();
        if instances.is_empty() {
            return Err(self.why_none().unwrap_or_default());
        }
        for instance in &instances {
            if let Some(reason) = instance.why_wrong() {
                return Err(format!("{}: {reason}", input::without_password(instance.url())));
            }
        }

        let pings = instances.iter().map(|instance| Box::pin(checks::ping(instance, service, http)));
        select_ok(pings).await.map(drop)
    }

    pub(crate) fn configured_urls(&self) -> &[String] {
        &self.urls
    }

    /// Returns the instances that are known now: in the order of the fixed list, or sorted by name.
    pub fn list(&self) -> Vec<Arc<Instance>> {
        self.known.borrow().instances.clone()
    }

    /// Returns the reason if no instance is known.
    pub fn why_none(&self) -> Option<String> {
        let known = self.known.borrow();
        if !known.instances.is_empty() {
            return None;
        }
        let reason = known.last_error.as_deref().unwrap_or("no instance has been found yet");
        Some(reason.to_owned())
    }

    /// Waits briefly for the first DNS discovery result, so that a process can serve its very first request.
    pub async fn wait_for_search(&self) {
        if self.known.borrow().has_result() {
            return;
        }
        let mut known = self.known.clone();
        _ = tokio::time::timeout(FIRST_DISCOVERY_TIMEOUT, known.wait_for(KnownInstances::has_result)).await;
    }

    /// Returns the instances in the order in which a call tries them. The healthiest come first, rotated by
    /// `call_number`. The others follow as fallbacks, because they may have recovered.
    pub fn round_robin(&self, call_number: usize) -> Vec<Arc<Instance>> {
        let mut ranked: Vec<_> =
            self.list().into_iter().map(|instance| (instance.status(), instance)).collect();
        ranked.sort_by_key(|(status, _)| *status);

        let mut by_status = ranked.chunk_by_mut(|(status, _), (next_status, _)| status == next_status);
        if let Some(healthiest) = by_status.next() {
            healthiest.rotate_left(call_number % healthiest.len());
        }
        ranked.into_iter().map(|(_, instance)| instance).collect()
    }
}
