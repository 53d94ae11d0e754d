//! What all parts of the front door share: the services behind it, and their health.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use lock_api::Lock;
use service_kit::instances::is_dns_url;
use service_kit::{bearer, http_client};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::domain::sign_in_link::SignInLink;
use crate::domain::topology::Topology;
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
    pub(crate) nodes: Upstream,
    /// The presenter's link, if the program has printed one.
    pub(crate) link: Option<SignInLink>,
    pub(crate) public_url: PublicUrl,
    /// The prober's latest result.
    pub(crate) topology: watch::Sender<Topology>,
    /// The locks that the page shows. The prober reads them only while there is a subscriber.
    pub(crate) locks: watch::Sender<Vec<Lock>>,
    pub(crate) audits: Semaphore,
    pub(crate) shedder: LoadShedder,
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
        let nodes = &config.cluster.lock_urls;
        anyhow::ensure!(
            !nodes.iter().any(|url| is_dns_url(url)),
            "the members of the lock cluster are not found by DNS: give --lock-urls one http:// URL for each"
        );
        let link = config.link_code.clone().zip(config.presenter.presenter_token.clone());
        Ok(Self(Arc::new(Inner {
            services: [
                service("checkout", &config.checkout_urls)?,
                service("inventory", &config.inventory_urls)?,
                service("billing", &config.billing_urls)?,
                service("gateway", std::slice::from_ref(&config.gateway_url))?,
            ],
            nodes: Upstream::new(&http, "lock-cluster", nodes, authorization, config.answer_within)?,
            link: link.map(|(code, token)| SignInLink::new(code, token, Instant::now())),
            public_url: config.public_url.clone(),
            topology: watch::Sender::default(),
            locks: watch::Sender::default(),
            audits: Semaphore::new(AUDITS_MAX),
            shedder: LoadShedder::new(),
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

    /// Returns the member that was leader at the last check.
    pub(crate) fn leader(&self) -> Option<Arc<Backend>> {
        let cluster = &self.topology.borrow().cluster;
        let leader = cluster.leader?;
        let at = cluster.nodes.iter().position(|node| node.has_id(leader))?;
        self.nodes.backends().get(at).cloned()
    }

    /// Returns the service or lock cluster that owns a fault point, according to its prefix.
    pub(crate) fn upstream_of_fault(&self, point: &str) -> Option<&Upstream> {
        match point.split('.').next()? {
            "raft" | "lock" => Some(&self.nodes),
            service => self.upstream(service),
        }
    }

    /// The service or lock cluster of this name.
    pub(crate) fn upstream(&self, name: &str) -> Option<&Upstream> {
        self.services.iter().chain([&self.nodes]).find(|upstream| upstream.name == name)
    }
}
