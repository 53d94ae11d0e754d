//! [`AppState`]: what the handlers and workers of the box office share, above all the services behind it and
//! their health.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use buyers::topology::Topology;
use database_ids::Mismatch;
use lock_api::Lock;
use service_kit::bearer;
use service_kit::client::http_client;
use service_kit::instances::is_dns_url;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::domain::sign_in_link::SignInLink;
use crate::domain::topology::unready_reasons;
use crate::event_log::EventLog;
use crate::load_shedding::LoadShedder;
use crate::public_url::PublicUrl;
use crate::upstream::{Backend, Upstream};

/// The limit on concurrent audits. Each reads four databases.
const AUDITS_MAX: usize = 4;

/// The shared state. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AppState(Arc<Inner>);

pub(crate) struct Inner {
    /// Checkout, inventory, billing and the payment gateway, in this order.
    pub(crate) services: [Upstream; 4],
    pub(crate) lock_cluster: Upstream,
    /// The presenter's link, if the program has printed one.
    pub(crate) sign_in_link: Option<SignInLink>,
    pub(crate) public_url: PublicUrl,
    /// The health of all instances, as last checked by `workers/prober.rs`.
    pub(crate) topology: watch::Sender<Topology>,
    /// Why the services' databases do not belong together, as of that check.
    pub(crate) database_mismatch: watch::Sender<Option<Mismatch>>,
    /// The locks that the page shows. The prober reads them only while there is a subscriber.
    pub(crate) locks: watch::Sender<Vec<Lock>>,
    /// Enforces [`AUDITS_MAX`].
    pub(crate) audit_permits: Semaphore,
    pub(crate) shedder: LoadShedder,
    pub(crate) log: EventLog,
    pub(crate) shutdown: CancellationToken,
}

impl Deref for AppState {
    type Target = Inner;
    fn deref(&self) -> &Inner {
        &self.0
    }
}

impl AppState {
    pub(crate) fn new(config: &Config, shutdown: CancellationToken) -> anyhow::Result<Self> {
        let http = http_client();
        let service = |name, urls: &[String]| Upstream::new(&http, name, urls, None, config.answer_within);

        let authorization = config.cluster.lock_token.as_ref().map(bearer::authorization).transpose()?;
        let lock_urls = &config.cluster.lock_urls;
        anyhow::ensure!(
            !lock_urls.iter().any(|url| is_dns_url(url)),
            "the members of the lock cluster are not found by DNS: give --lock-urls one http:// URL for each"
        );

        let code_and_token = config.link_code.clone().zip(config.presenter.presenter_token.clone());
        Ok(Self(Arc::new(Inner {
            services: [
                service("checkout", &config.checkout_urls)?,
                service("inventory", &config.inventory_urls)?,
                service("billing", &config.billing_urls)?,
                service("gateway", std::slice::from_ref(&config.gateway_url))?,
            ],
            lock_cluster: Upstream::new(
                &http,
                "lock-cluster",
                lock_urls,
                authorization,
                config.answer_within,
            )?,
            sign_in_link: code_and_token.map(|(code, token)| SignInLink::new(code, token, Instant::now())),
            public_url: config.public_url.clone(),
            topology: watch::Sender::default(),
            database_mismatch: watch::Sender::default(),
            locks: watch::Sender::default(),
            audit_permits: Semaphore::new(AUDITS_MAX),
            shedder: LoadShedder::new(),
            log: EventLog::new(&config.instance),
            shutdown,
        })))
    }

    pub(crate) fn checkout(&self) -> &Upstream {
        let [checkout, ..] = &self.services;
        checkout
    }

    pub(crate) fn inventory(&self) -> &Upstream {
        let [_, inventory, ..] = &self.services;
        inventory
    }

    /// Returns the reasons why the shop is not ready to sell; empty if it is ready.
    pub(crate) fn unready_reasons(&self) -> Vec<String> {
        unready_reasons(&self.topology.borrow(), self.database_mismatch.borrow().as_ref())
    }

    /// Returns all services, followed by the lock cluster.
    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Upstream> {
        self.services.iter().chain([&self.lock_cluster])
    }

    /// Returns the lock cluster's member that was leader at the last check.
    pub(crate) fn leader(&self) -> Option<Arc<Backend>> {
        let cluster = &self.topology.borrow().cluster;
        let leader_id = cluster.leader?;
        // The topology lists the members in the same order as the backends.
        let index = cluster.nodes.iter().position(|node| node.has_id(leader_id))?;
        self.lock_cluster.backends().get(index).cloned()
    }

    /// Returns the service or lock cluster that owns a fault point, according to its prefix. A fault point is
    /// a fault injection hook, such as `inventory.critical-section`.
    pub(crate) fn upstream_of_fault(&self, point: &str) -> Option<&Upstream> {
        match point.split('.').next()? {
            "raft" | "lock" => Some(&self.lock_cluster),
            service => self.upstream(service),
        }
    }

    /// Returns the service or lock cluster of this name.
    pub(crate) fn upstream(&self, name: &str) -> Option<&Upstream> {
        self.upstreams().find(|upstream| upstream.name == name)
    }
}
