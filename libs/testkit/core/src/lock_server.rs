//! Starts Redis, etcd and Consul for tests.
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
    ports: Vec<u16>,
    flags: String,
    dir: tempfile::TempDir,
    program: Program,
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
        let server = Self::spawn(name, free_ports(3), flags.to_owned())?;
        server.wait_until_ready().await;
        Some(server)
    }

    /// Starts an etcd cluster of three members, which elect a leader within about half a second.
    pub async fn etcd_cluster() -> Option<Vec<Self>> {
        let ports = [(); 3].map(|()| free_ports(3));
        let all = ports.each_ref().map(|ports| format!("m{0}=http://127.0.0.1:{0}", ports[1])).join(",");
        let mut members = Vec::new();
        for ports in ports {
            let flags = format!(
                "--name m{} --initial-cluster {all} --heartbeat-interval 50 --election-timeout 400",
                ports[1]
            );
            members.push(Self::spawn("etcd", ports, flags)?);
        }
        for member in &members {
            member.wait_until_ready().await;
        }
        Some(members)
    }

    fn spawn(name: &'static str, ports: Vec<u16>, flags: String) -> Option<Self> {
        let tool = match name {
            "redis" => Tool::REDIS,
            "etcd" => Tool::ETCD,
            _ => Tool::CONSUL,
        };
        tool.find()?;
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let program =
            Program::spawn(name, command(name, &ports, &flags, dir.path())).expect("it is installed");
        Some(Self { name, ports, flags, dir, program })
    }

    /// Returns the URL for clients.
    pub fn url(&self) -> String {
        let scheme = if self.name == "redis" { "redis" } else { "http" };
        format!("{scheme}://127.0.0.1:{}", self.ports[0])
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

    /// Starts the server again after a [`LockServer::kill`], with the same ports and folder. Redis has lost
    /// its data.
    pub async fn start_again(&mut self) {
        let command = command(self.name, &self.ports, &self.flags, self.dir.path());
        self.program = Program::spawn(self.name, command).expect("it was installed before");
        self.wait_until_ready().await;
    }

    /// Deletes everything in Redis.
    pub async fn flush(&self) {
        assert_eq!(self.tell_redis("FLUSHALL").await.as_deref(), Some("+OK"));
    }

    async fn wait_until_ready(&self) {
        let http = service_kit::http_client();
        eventually(DEADLINE, &format!("{} to be ready", self.name), async || {
            let (path, ready) = match self.name {
                "redis" => {
                    return self.tell_redis("PING").await.filter(|answer| answer == "+PONG").map(|_| ());
                }
                "etcd" => ("health", "true"),
                // A session needs a leader and a registered node.
                _ => ("v1/health/state/passing", "serfHealth"),
            };
            let request =
                http.get(format!("{}/{path}", self.url())).header("x-consul-token", Self::CONSUL_TOKEN);
            let answer = request.send().await.ok()?.text().await.ok()?;
            answer.contains(ready).then_some(())
        })
        .await;
    }

    /// Sends an inline command, and returns the first line of the response.
    async fn tell_redis(&self, command: &str) -> Option<String> {
        let mut connection = TcpStream::connect(("127.0.0.1", self.ports[0])).await.ok()?;
        connection.write_all(format!("{command}\r\n").as_bytes()).await.ok()?;
        let mut answer = [0; 100];
        let length = connection.read(&mut answer).await.ok()?;
        String::from_utf8_lossy(&answer[..length]).lines().next().map(str::to_owned)
    }
}

/// Returns the command that starts a server. Redis and etcd do not wait for the disk, because no test needs
/// the data after a crash of the machine.
fn command(name: &str, ports: &[u16], flags: &str, dir: &Path) -> Command {
    let [port, second, third] = ports else { panic!("a server has three ports") };
    let url = format!("http://127.0.0.1:{port}");
    let peers = format!("http://127.0.0.1:{second}");
    let (program, args) = match name {
        "redis" => ("redis-server", format!("--bind 127.0.0.1 --port {port} --save --appendonly no")),
        "etcd" => (
            "etcd",
            format!(
                "--listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls {peers} \
                 --initial-advertise-peer-urls {peers} --initial-cluster default={peers} --unsafe-no-fsync \
                 --log-level error --data-dir data"
            ),
        ),
        _ => (
            "consul",
            format!(
                "agent -server -bootstrap-expect=1 -bind 127.0.0.1 -client 127.0.0.1 -http-port {port} \
                 -serf-lan-port {second} -server-port {third} -dns-port -1 -hcl ports{{serf_wan=-1,grpc=-1}} \
                 -hcl performance{{raft_multiplier=1}} -hcl disable_update_check=true -log-level error \
                 -data-dir data"
            ),
        ),
    };
    let mut command = crate::command(program);
    command.args(args.split_whitespace()).args(flags.split_whitespace()).current_dir(dir);
    command
}
