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
const READY_WITHIN: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    LockNode,
    Etcd,
}

/// Three servers. They are killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Cluster {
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
    /// Starts the servers with their data in `dir`, and waits until one of them leads.
    pub(crate) async fn start(
        name: &'static str,
        kind: Kind,
        program: PathBuf,
        dir: &Path,
        round_trip: Option<Duration>,
    ) -> anyhow::Result<Self> {
        let mut ports = service_kit::free_ports(2 * MEMBERS)?;
        let peer_ports = ports.split_off(MEMBERS);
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
            client_ports: ports,
            peer_ports,
            advertised_ports,
            servers: Vec::new(),
            http: service_kit::http_client_builder().build()?,
        };
        let begun = Instant::now();
        for at in 0..MEMBERS {
            let server = cluster.spawn(at)?;
            cluster.servers.push(server);
        }
        cluster.leader().await?;
        eprintln!("first leader of {name}: {} ms", begun.elapsed().as_millis());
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
            highest = highest.max(match self.kind {
                Kind::LockNode => {
                    let page = self.metrics(&url).await?;
                    metric(&page, "raft_term").context("the metrics of lock-node have no term")?
                }
                Kind::Etcd => EtcdClient::term_of(url).await?,
            });
        }
        Ok(highest)
    }

    /// Returns which server leads, as soon as all of them know a leader.
    pub(crate) async fn leader(&mut self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + READY_WITHIN;
        while Instant::now() < deadline {
            for server in &mut self.servers {
                if let Some(status) = server.try_wait()? {
                    bail!("a process of the {} cluster has ended: {status}", self.name);
                }
            }
            if let Some(leader) = self.find_leader().await {
                return Ok(leader);
            }
            sleep(Duration::from_millis(20)).await;
        }
        bail!("the {} cluster has no leader after {READY_WITHIN:?}", self.name)
    }

    /// Reads `has_leader` and `is_leader` from the metrics, which both programs export in the same format.
    async fn find_leader(&self) -> Option<usize> {
        let prefix = if self.kind == Kind::Etcd { "etcd_server" } else { "raft" };
        let mut leader = None;
        for (at, url) in self.urls().iter().enumerate() {
            let page = self.metrics(url).await.ok()?;
            let is_set = |name: &str| metric(&page, &format!("{prefix}_{name}")) == Some(1);
            if !is_set("has_leader") {
                return None;
            }
            // A restarted leader may report its old role until it receives a message from the new leader.
            if is_set("is_leader") && leader.replace(at).is_some() {
                return None;
            }
        }
        leader
    }

    async fn metrics(&self, url: &str) -> reqwest::Result<String> {
        self.http.get(format!("{url}/metrics")).timeout(READY_WITHIN).send().await?.text().await
    }

    /// Kills a server with SIGKILL.
    pub(crate) async fn kill(&mut self, at: usize) -> anyhow::Result<()> {
        self.servers[at].kill().await.context("killing a server")
    }

    /// Starts a killed server again.
    pub(crate) fn restart(&mut self, at: usize) -> anyhow::Result<()> {
        self.servers[at] = self.spawn(at)?;
        Ok(())
    }

    fn spawn(&self, at: usize) -> anyhow::Result<Child> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(&self.program);
        command.arg("--data-dir").arg(self.dir.join(format!("{}-{}", self.name, at + 1)));
        let listen = format!("127.0.0.1:{}", self.peer_ports[at]);
        match self.kind {
            Kind::LockNode => {
                command.args(["--id", &(at + 1).to_string(), "--bootstrap"]).env("RUST_LOG", "error");
                command.args(["--peer-addr", &listen]);
                for (member, (client, peer)) in
                    self.client_ports.iter().zip(&self.advertised_ports).enumerate()
                {
                    command
                        .args(["--member", &format!("{}=127.0.0.1:{peer},127.0.0.1:{client}", member + 1)]);
                }
            }
            Kind::Etcd => {
                let client = &self.urls()[at];
                let peer = |at: usize| format!("http://127.0.0.1:{}", self.advertised_ports[at]);
                let members: Vec<String> = (0..MEMBERS).map(|at| format!("etcd-{at}={}", peer(at))).collect();
                command.args(["--name", &format!("etcd-{at}"), "--initial-cluster", &members.join(",")]);
                command.args(["--listen-client-urls", client, "--advertise-client-urls", client]);
                command.args(["--listen-peer-urls", &format!("http://{listen}")]);
                command.args(["--initial-advertise-peer-urls", &peer(at)]);
                // By default etcd refuses writes after 2 GiB, which a long measurement reaches.
                command.args(["--quota-backend-bytes", "8589934592", "--log-level", "error"]);
            }
        }
        let server = command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).spawn();
        server.with_context(|| format!("starting {}", self.program.display()))
    }
}

fn metric(page: &str, name: &str) -> Option<u64> {
    // lock-node adds a label between the name and the value.
    let line = page.lines().find(|line| line.split(['{', ' ']).next() == Some(name))?;
    line.rsplit(' ').next()?.parse().ok()
}
