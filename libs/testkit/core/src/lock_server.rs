//! Starts Redis, etcd and Consul, for tests of the strategies that use them as a lock service.
//!
//! Each server has free ports and a temporary folder, which it keeps when it is killed and started again. If
//! a server is not installed or too old, the test is reported as [skipped](crate::skip()).

use std::path::Path;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::Command,
};

use crate::{DEADLINE, Program, Tool, eventually, free_ports};

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub struct LockServer {
    name: &'static str,
    kind: Kind,
    ports: Ports,
    /// Additional command-line flags, separated by spaces.
    flags: String,
    dir: tempfile::TempDir,
    program: Program,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Redis,
    Etcd,
    Consul,
}

/// A server's ports on 127.0.0.1.
#[derive(Debug, Clone, Copy)]
struct Ports {
    client: u16,
    /// For traffic between members: etcd's peer port, or Consul's gossip (Serf) port.
    peer: u16,
    /// Only Consul has a separate port for RPCs between its servers.
    rpc: u16,
}

impl Ports {
    fn allocate() -> Self {
        let ports = free_ports(3);
        Self { client: ports[0], peer: ports[1], rpc: ports[2] }
    }
}

impl LockServer {
    /// The token that the readiness check sends, for a Consul with ACLs enabled.
    pub const CONSUL_TOKEN: &str = "known-to-this-test";

    /// Starts `redis`, `etcd` or `consul`. Returns `None` if it is not installed, or too old.
    pub async fn start(name: &'static str) -> Option<Self> {
        Self::start_with(name, "").await
    }

    /// Starts a server with more flags, separated by spaces.
    pub async fn start_with(name: &'static str, flags: &str) -> Option<Self> {
        let server = Self::spawn(name, Ports::allocate(), flags.to_owned())?;
        server.wait_until_ready().await;
        Some(server)
    }

    /// Starts an etcd cluster of three members, which elect a leader within about half a second.
    pub async fn etcd_cluster() -> Option<Vec<Self>> {
        let member_ports = [Ports::allocate(), Ports::allocate(), Ports::allocate()];
        // Each member is named after its peer port.
        let initial_cluster =
            member_ports.map(|Ports { peer, .. }| format!("m{peer}=http://127.0.0.1:{peer}")).join(",");

        let mut members = Vec::new();
        for ports in member_ports {
            let flags = format!(
                "--name m{} --initial-cluster {initial_cluster} \
                 --heartbeat-interval 50 --election-timeout 400",
                ports.peer
            );
            members.push(Self::spawn("etcd", ports, flags)?);
        }

        // Wait only after all have started, because a member is not ready without a quorum.
        for member in &members {
            member.wait_until_ready().await;
        }
        Some(members)
    }

    /// Starts the process without waiting for it to be ready. Returns `None` if the test is skipped.
    fn spawn(name: &'static str, ports: Ports, flags: String) -> Option<Self> {
        let (kind, tool) = match name {
            "redis" => (Kind::Redis, Tool::REDIS),
            "etcd" => (Kind::Etcd, Tool::ETCD),
            _ => (Kind::Consul, Tool::CONSUL),
        };
        tool.find()?;

        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let command = server_command(kind, ports, &flags, dir.path());
        let program = Program::spawn(name, command).expect("the lock server is installed");
        Some(Self { name, kind, ports, flags, dir, program })
    }

    /// Returns the URL for clients.
    pub fn url(&self) -> String {
        let scheme = match self.kind {
            Kind::Redis => "redis",
            Kind::Etcd | Kind::Consul => "http",
        };
        format!("{scheme}://127.0.0.1:{}", self.ports.client)
    }

    /// Kills the server with SIGKILL.
    pub async fn kill(&mut self) {
        self.program.kill().await;
    }

    /// Pauses the server with SIGSTOP. Its connections stay open.
    pub async fn pause(&self) {
        self.program.pause().await;
    }

    /// Resumes a paused server.
    pub async fn resume(&self) {
        self.program.resume().await;
    }

    /// Starts the server again after a [`LockServer::kill`], with the same ports and folder. Redis comes
    /// back empty, because its persistence is off.
    pub async fn start_again(&mut self) {
        let command = server_command(self.kind, self.ports, &self.flags, self.dir.path());
        self.program = Program::spawn(self.name, command).expect("the lock server is still installed");
        self.wait_until_ready().await;
    }

    /// Deletes everything in Redis.
    pub async fn flush(&self) {
        assert_eq!(self.send_redis_command("FLUSHALL").await.as_deref(), Some("+OK"));
    }

    async fn wait_until_ready(&self) {
        let http = service_kit::client::http_client();
        eventually(DEADLINE, &format!("{} to be ready", self.name), async || {
            let is_ready = match self.kind {
                Kind::Redis => self.send_redis_command("PING").await? == "+PONG",
                Kind::Etcd => self.http_get(&http, "health").await?.contains("true"),
                // A Consul session needs a leader and a registered node, which this passing check implies.
                Kind::Consul => self.http_get(&http, "v1/health/state/passing").await?.contains("serfHealth"),
            };
            is_ready.then_some(())
        })
        .await;
    }

    /// Returns the body of etcd's or Consul's response, or `None` if there is no response.
    async fn http_get(&self, http: &reqwest::Client, path: &str) -> Option<String> {
        let url = format!("{}/{path}", self.url());
        let response = http.get(url).header("x-consul-token", Self::CONSUL_TOKEN).send().await.ok()?;
        response.text().await.ok()
    }

    /// Sends an inline (plain text) command, and returns the first line of the response.
    async fn send_redis_command(&self, command: &str) -> Option<String> {
        let mut connection = TcpStream::connect(("127.0.0.1", self.ports.client)).await.ok()?;
        connection.write_all(format!("{command}\r\n").as_bytes()).await.ok()?;

        let mut buffer = [0; 100];
        let length = connection.read(&mut buffer).await.ok()?;
        let response = String::from_utf8_lossy(&buffer[..length]);
        response.lines().next().map(str::to_owned)
    }
}

/// Returns the command that starts a server. Redis and etcd do not wait for the disk, because no test needs
/// the data after a crash of the machine.
fn server_command(kind: Kind, ports: Ports, flags: &str, dir: &Path) -> Command {
    let Ports { client, peer, rpc } = ports;
    let client_url = format!("http://127.0.0.1:{client}");
    let peer_url = format!("http://127.0.0.1:{peer}");

    let (program, args) = match kind {
        // `--save` without a value turns snapshots off.
        Kind::Redis => ("redis-server", format!("--bind 127.0.0.1 --port {client} --save --appendonly no")),
        Kind::Etcd => (
            "etcd",
            format!(
                "--listen-client-urls {client_url} --advertise-client-urls {client_url} \
                 --listen-peer-urls {peer_url} --initial-advertise-peer-urls {peer_url} \
                 --initial-cluster default={peer_url} --unsafe-no-fsync --log-level error --data-dir data"
            ),
        ),
        Kind::Consul => (
            "consul",
            format!(
                "agent -server -bootstrap-expect=1 -bind 127.0.0.1 -client 127.0.0.1 -http-port {client} \
                 -serf-lan-port {peer} -server-port {rpc} -dns-port -1 -hcl ports{{serf_wan=-1,grpc=-1}} \
                 -hcl performance{{raft_multiplier=1}} -hcl disable_update_check=true -log-level error \
                 -data-dir data"
            ),
        ),
    };

    let mut command = crate::command(program);
    command.args(args.split_whitespace()).args(flags.split_whitespace()).current_dir(dir);
    command
}
