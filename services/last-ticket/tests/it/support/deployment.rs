//! Runs each service instance in its own process, with standalone or embedded lock cluster members.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;

use last_ticket::Ports;
use testkit::{DEADLINE, Program, TestDb, wait_ready};
use tokio::process::Command;

use super::{ApiClient, free_ports, log_filter};

/// A service name or `lock-node`, and an instance number counted from 1.
pub(crate) type Name = (&'static str, usize);

/// All processes in startup order. A service's first instance creates its database.
const ALL: [Name; 11] = [
    ("lock-node", 1),
    ("lock-node", 2),
    ("lock-node", 3),
    ("gateway", 1),
    ("inventory", 1),
    ("billing", 1),
    ("checkout", 1),
    ("inventory", 2),
    ("billing", 2),
    ("checkout", 2),
    ("boxoffice", 1),
];

/// How long the locks of a dead instance remain. Shorter than the default, because tests wait for it.
const LOCK_SESSION_TTL_MS: &str = "2000";

/// How checkout reaches inventory, and where the lock cluster members run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    /// Checkout calls any inventory instance. The members are separate processes.
    Balanced,
    /// Checkout N calls only inventory N, so that a test knows which instance sells.
    Paired,
    /// Like `Balanced`, but the members are embedded in the [`HOSTS`].
    Embedded,
}

/// The instances that embed members 1, 2 and 3.
pub(crate) const HOSTS: [Name; 3] = [("inventory", 1), ("billing", 1), ("checkout", 1)];

/// A shop whose processes can be killed and restarted individually.
pub(crate) struct Deployment {
    pub(crate) api: ApiClient,
    topology: Topology,
    /// Declared before `db`, so that the processes are killed before their databases are deleted.
    running: BTreeMap<Name, Program>,
    /// If `None`, the databases are SQLite files in `dir`.
    db: Option<TestDb>,
    /// More environment variables for each program that is started from now on.
    pub(crate) variables: &'static [(&'static str, &'static str)],
    dir: tempfile::TempDir,
}

impl Deployment {
    /// Starts all processes, and waits until a purchase would succeed.
    pub(crate) async fn start(topology: Topology) -> Self {
        Self::start_with(topology, None, &[]).await
    }

    /// Like [`Self::start`], with a database and extra environment variables.
    pub(crate) async fn start_with(
        topology: Topology,
        db: Option<TestDb>,
        variables: &'static [(&'static str, &'static str)],
    ) -> Self {
        let mut deployment = Self {
            api: ApiClient::at(&free_ports()),
            topology,
            db,
            variables,
            running: BTreeMap::new(),
            dir: tempfile::tempdir().unwrap(),
        };
        for name in ALL.into_iter().filter(|name| topology != Topology::Embedded || name.0 != "lock-node") {
            deployment.restart(name).await;
        }
        let front_door = deployment.api.shop.base().to_owned();
        wait_ready(DEADLINE, &front_door).await;
        deployment
    }

    /// Starts a process that is not running, and waits until it listens.
    pub(crate) async fn restart(&mut self, name: Name) {
        let label = format!("{}-{}", name.0, name.1);
        let mut program = Program::spawn(&label, self.command(name)).unwrap();
        program.ready(DEADLINE).await;
        self.running.insert(name, program);
    }

    /// Kills a process, and restarts it with a different value for `flag`.
    pub(crate) async fn restart_with(&mut self, name: Name, flag: &str, value: &str) {
        self.kill(name).await;
        let usual = self.command(name);
        let usual = usual.as_std();
        let mut args: Vec<_> = usual.get_args().collect();
        let at = args.iter().position(|arg| *arg == flag).expect("one of its flags");
        args[at + 1] = value.as_ref();
        let mut command = testkit::command(usual.get_program());
        command.args(args).envs(usual.get_envs().filter_map(|(name, value)| Some((name, value?))));
        self.running.insert(name, Program::spawn(name.0, command).unwrap());
        self.running.get_mut(&name).unwrap().ready(DEADLINE).await;
    }

    /// Sends SIGKILL.
    pub(crate) async fn kill(&mut self, name: Name) {
        let mut program = self.running.remove(&name).expect("it runs");
        program.kill().await;
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub(crate) async fn terminate(&mut self, name: Name) -> ExitStatus {
        self.running.remove(&name).expect("it runs").terminate(DEADLINE).await
    }

    /// Waits for a process to exit by itself.
    pub(crate) async fn wait_for_exit(&mut self, name: Name) -> ExitStatus {
        self.running.remove(&name).expect("it runs").wait(DEADLINE).await
    }

    /// Deletes a member's data, restarts its host, and waits for the host to exit.
    pub(crate) async fn run_without_lock_data(&self, member: usize) -> ExitStatus {
        std::fs::remove_dir_all(self.dir.path().join(format!("lock-node-{member}"))).unwrap();
        Program::spawn("host", self.command(HOSTS[member - 1])).unwrap().wait(DEADLINE).await
    }

    /// Returns a running program.
    pub(crate) fn get(&self, name: Name) -> &Program {
        &self.running[&name]
    }

    /// Waits until a running process passes its readiness check.
    pub(crate) async fn wait_ready(&mut self, name: Name) {
        let url = self.running.get_mut(&name).expect("it runs").ready(DEADLINE).await;
        wait_ready(DEADLINE, &url).await;
    }

    fn command(&self, name: Name) -> Command {
        let (ports, dir) = (self.api.ports(), self.dir.path());
        let (service, instance) = name;
        let at = instance - 1;
        if service == "lock-node" {
            return lock_node(ports, dir, instance);
        }
        let mut command = testkit::command(testkit::binary("last-ticket"));
        command.args([service, "--instance", &format!("{service}-{instance}")]);
        let inventories = match self.topology {
            Topology::Balanced | Topology::Embedded => urls(&ports.inventory),
            Topology::Paired => urls(&ports.inventory[at..=at]),
        };
        let listen = match service {
            "gateway" => {
                command.args(["--enable-faults", "--database-url", &self.database("gateway")]);
                ports.gateway
            }
            "boxoffice" => {
                command.args(["--checkout-urls", &urls(&ports.checkout)]);
                command.args(["--inventory-urls", &urls(&ports.inventory)]);
                command.args(["--billing-urls", &urls(&ports.billing)]);
                command.args(["--gateway-url", &urls(&[ports.gateway])]);
                command.args(["--lock-urls", &urls(&ports.lock_clients)]);
                ports.front_door
            }
            service => {
                command.args(["--database-url", &self.database(service)]);
                command.arg("--enable-faults").env("SESSION_TTL_MS", LOCK_SESSION_TTL_MS);
                match HOSTS.iter().position(|host| self.topology == Topology::Embedded && *host == name) {
                    Some(at) => add_member(command.arg("--embed-lock-node"), ports, dir, at + 1),
                    None => command.args(["--lock-urls", &urls(&ports.lock_clients)]),
                };
                match service {
                    "inventory" => ports.inventory[at],
                    "billing" => {
                        command.args(["--gateway-urls", &urls(&[ports.gateway])]);
                        ports.billing[at]
                    }
                    _ => {
                        command.args(["--billing-urls", &urls(&ports.billing)]);
                        command.args(["--inventory-urls", &inventories]);
                        ports.checkout[at]
                    }
                }
            }
        };
        command.args(["--listen", &format!("127.0.0.1:{listen}")]);
        command.env("RUST_LOG", log_filter()).envs(self.variables.iter().copied());
        command
    }

    /// Returns a service's database URL.
    pub(crate) fn database(&self, service: &str) -> String {
        let file = || format!("sqlite://{}", self.dir.path().join(format!("{service}.db")).display());
        self.db.as_ref().map_or_else(file, |db| db.url_for(service))
    }
}

fn lock_node(ports: &Ports, dir: &Path, id: usize) -> Command {
    let mut command = testkit::command(testkit::binary("lock-node"));
    add_member(command.args(["--enable-faults", "--id"]), ports, dir, id).env("RUST_LOG", log_filter());
    command
}

/// Adds the id of a member, and then its other flags.
fn add_member<'a>(command: &'a mut Command, ports: &Ports, dir: &Path, id: usize) -> &'a mut Command {
    command.args([&id.to_string(), "--bootstrap"]).args(members(ports));
    command.arg("--data-dir").arg(dir.join(format!("lock-node-{id}")));
    command.env("LOCK_NODE_PEER_SECRET", "known to the members of this test")
}

fn members(ports: &Ports) -> Vec<String> {
    let addresses = ports.lock_peers.iter().zip(&ports.lock_clients);
    let member = |(id, (peer, client)): (u64, (&u16, &u16))| {
        ["--member".to_owned(), format!("{id}=127.0.0.1:{peer},127.0.0.1:{client}")]
    };
    (1..).zip(addresses).flat_map(member).collect()
}

fn urls(ports: &[u16]) -> String {
    ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
}
