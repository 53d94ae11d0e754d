//! Runs a local three-member cluster of `lock-node` or etcd processes.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::etcd::EtcdClient;
use crate::relay;

const MEMBERS: usize = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// By default etcd refuses writes after 2 GiB, which a long measurement reaches.
const ETCD_QUOTA_BYTES: u64 = 8 * 1024 * 1024 * 1024;

/// The program that a cluster's servers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    LockNode,
    Etcd,
}

/// Three servers. They are killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// The cluster's label in the results.
    name: &'static str,
    kind: Kind,
    program: PathBuf,
    dir: PathBuf,
    client_ports: Vec<u16>,
    peer_ports: Vec<u16>,
    /// The peer ports that members dial: the relays' ports if there are relays, or else `peer_ports`.
    advertised_ports: Vec<u16>,
    servers: Vec<Child>,
    http: reqwest::Client,
}

impl Cluster {
    /// Starts the servers with their data in `dir`, and waits until one of them leads. With a `round_trip`,
    /// they reach each other through relays that add this latency.
    pub(crate) async fn start(
        name: &'static str,
        kind: Kind,
        program: PathBuf,
        dir: &Path,
        round_trip: Option<Duration>,
    ) -> anyhow::Result<Self> {
        let mut client_ports = kit_host::free_ports(2 * MEMBERS)?;
        let peer_ports = client_ports.split_off(MEMBERS);
        let mut advertised_ports = peer_ports.clone();
        if let Some(round_trip) = round_trip {
            for port in &mut advertised_ports {
                *port = relay::start(*port, round_trip).context("starting a relay")?;
            }
        }

        let mut cluster = Self {
            name,
            kind,
            program,
            dir: dir.to_owned(),
            client_ports,
            peer_ports,
            advertised_ports,
            servers: Vec::new(),
            http: service_kit::client::http_client_builder().build()?,
        };

        let started_at = Instant::now();
        for index in 0..MEMBERS {
            let server = cluster.spawn(index)?;
            cluster.servers.push(server);
        }
        cluster.wait_for_leader().await?;
        eprintln!("first leader of {name}: {} ms", started_at.elapsed().as_millis());
        Ok(cluster)
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.client_ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect()
    }

    /// Returns the profile that `lock-node` was built with.
    pub(crate) async fn profile(&self) -> String {
        service_kit::profile::of_service(&self.http, &self.urls()[0]).await
    }

    /// Returns the highest Raft term of the members. Each election raises it, even one without a winner.
    pub(crate) async fn term(&self) -> anyhow::Result<u64> {
        let mut highest = 0;
        for url in self.urls() {
            let term = match self.kind {
                Kind::LockNode => {
                    let page = self.metrics(&url).await?;
                    parse_metric(&page, "raft_term").context("the metrics of lock-node have no term")?
                }
                Kind::Etcd => EtcdClient::term_of(url).await?,
            };
            highest = highest.max(term);
        }
        Ok(highest)
    }

    /// Waits until all servers know a leader, and returns the leader's index.
    pub(crate) async fn wait_for_leader(&mut self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + READY_TIMEOUT;
        while Instant::now() < deadline {
            for server in &mut self.servers {
                if let Some(status) = server.try_wait()? {
                    bail!("a process of the {} cluster has ended: {status}", self.name);
                }
            }
            if let Some(leader) = self.find_leader().await {
                return Ok(leader);
            }
            sleep(POLL_INTERVAL).await;
        }
        bail!("the {} cluster has no leader after {READY_TIMEOUT:?}", self.name)
    }

    /// Returns the leader's index if, by their metrics, all servers know a leader and exactly one claims the
    /// role.
    async fn find_leader(&self) -> Option<usize> {
        let prefix = if self.kind == Kind::Etcd { "etcd_server" } else { "raft" };
        let mut leader = None;
        for (index, url) in self.urls().iter().enumerate() {
            let page = self.metrics(url).await.ok()?;
            let is_set = |name: &str| parse_metric(&page, &format!("{prefix}_{name}")) == Some(1);
            if !is_set("has_leader") {
                return None;
            }
            if is_set("is_leader") {
                // A restarted leader may report its old role until it receives a message from the new leader.
                if leader.is_some() {
                    return None;
                }
                leader = Some(index);
            }
        }
        leader
    }

    async fn metrics(&self, url: &str) -> anyhow::Result<String> {
        let response = self.http.get(format!("{url}/metrics")).timeout(READY_TIMEOUT).send().await?;
        Ok(service_kit::response_body::text(response).await?)
    }

    /// Kills a server with SIGKILL.
    pub(crate) async fn kill(&mut self, index: usize) -> anyhow::Result<()> {
        self.servers[index].kill().await.context("killing a server")
    }

    pub(crate) fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        self.servers[index] = self.spawn(index)?;
        Ok(())
    }

    fn spawn(&self, index: usize) -> anyhow::Result<Child> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(&self.program);
        command.arg("--data-dir").arg(self.dir.join(format!("{}-{}", self.name, index + 1)));
        match self.kind {
            Kind::LockNode => self.configure_lock_node(&mut command, index),
            Kind::Etcd => self.configure_etcd(&mut command, index),
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
        command.spawn().with_context(|| format!("starting {}", self.program.display()))
    }

    fn configure_lock_node(&self, command: &mut Command, index: usize) {
        command.env("RUST_LOG", "error");
        command.args(["--id", &(index + 1).to_string(), "--bootstrap"]);
        command.args(["--peer-addr", &format!("127.0.0.1:{}", self.peer_ports[index])]);
        for member in 0..MEMBERS {
            let id = member + 1;
            let peer_port = self.advertised_ports[member];
            let client_port = self.client_ports[member];
            command.args(["--member", &format!("{id}=127.0.0.1:{peer_port},127.0.0.1:{client_port}")]);
        }
    }

    fn configure_etcd(&self, command: &mut Command, index: usize) {
        let client_url = &self.urls()[index];
        let peer_url = |member: usize| format!("http://127.0.0.1:{}", self.advertised_ports[member]);
        let members: Vec<String> =
            (0..MEMBERS).map(|member| format!("etcd-{member}={}", peer_url(member))).collect();

        command.args(["--name", &format!("etcd-{index}"), "--initial-cluster", &members.join(",")]);
        command.args(["--listen-client-urls", client_url, "--advertise-client-urls", client_url]);
        command.args(["--listen-peer-urls", &format!("http://127.0.0.1:{}", self.peer_ports[index])]);
        command.args(["--initial-advertise-peer-urls", &peer_url(index)]);
        command.args(["--quota-backend-bytes", &ETCD_QUOTA_BYTES.to_string(), "--log-level", "error"]);
    }
}

/// Returns the value of an integer metric from a page in Prometheus's text format.
fn parse_metric(page: &str, name: &str) -> Option<u64> {
    // lock-node adds a label between the name and the value.
    let line = page.lines().find(|line| line.split(['{', ' ']).next() == Some(name))?;
    line.rsplit(' ').next()?.parse().ok()
}
