//! Runs each service instance in its own process, with standalone or embedded lock cluster members.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;

use last_ticket::Ports;
use testkit::{DEADLINE, Program, TestDb, wait_ready};
use tokio::process::Command;

use super::{ApiClient, free_ports, log_filter};

/// A service name or `lock-node`, and an instance number counted from 1.
pub(crate) type ProcessName = (&'static str, usize);

/// All processes in startup order. A service's first instance creates its database.
const STARTUP_ORDER: [ProcessName; 11] = [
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
pub(crate) const HOSTS: [ProcessName; 3] = [("inventory", 1), ("billing", 1), ("checkout", 1)];

/// A shop whose processes can be killed and restarted individually.
pub(crate) struct Deployment {
    pub(crate) api: ApiClient,
    topology: Topology,
    /// Declared before `db`, so that the processes are killed before their databases are deleted.
    running: BTreeMap<ProcessName, Program>,
    /// If `None`, the databases are SQLite files in `dir`.
    db: Option<TestDb>,
    /// Extra environment variables for the services started from now on. Standalone members do not get them.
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

        for name in STARTUP_ORDER {
            let is_embedded = topology == Topology::Embedded && matches!(name, ("lock-node", _));
            if !is_embedded {
                deployment.restart(name).await;
            }
        }

        let box_office = deployment.api.shop.base().to_owned();
        wait_ready(DEADLINE, &box_office).await;
        deployment
    }

    /// Starts a process that is not running, and waits until it listens.
    pub(crate) async fn restart(&mut self, name: ProcessName) {
        let (service, instance) = name;
        let label = format!("{service}-{instance}");
        let mut program = Program::spawn(&label, self.command(name)).unwrap();
        program.ready(DEADLINE).await;
        self.running.insert(name, program);
    }

    /// Like [`Self::restart`], with one more environment variable.
    pub(crate) async fn restart_with_variable(&mut self, name: ProcessName, variable: &str, value: &str) {
        let mut command = self.command(name);
        command.env(variable, value);
        self.running.insert(name, Program::spawn(name.0, command).unwrap());
        self.running.get_mut(&name).unwrap().ready(DEADLINE).await;
    }

    /// Kills a process if it runs, and restarts it with a different value for `flag`.
    pub(crate) async fn restart_with(&mut self, name: ProcessName, flag: &str, value: &str) {
        if self.running.contains_key(&name) {
            self.kill(name).await;
        }

        let original = self.command(name);
        let original = original.as_std();
        let mut args: Vec<_> = original.get_args().collect();
        let flag_index = args.iter().position(|arg| *arg == flag).expect("the command has this flag");
        args[flag_index + 1] = value.as_ref();
        let variables = original.get_envs().filter_map(|(name, value)| Some((name, value?)));
        let mut command = testkit::command(original.get_program());
        command.args(args).envs(variables);

        let (service, _) = name;
        self.running.insert(name, Program::spawn(service, command).unwrap());
        self.running.get_mut(&name).unwrap().ready(DEADLINE).await;
    }

    /// Sends SIGKILL.
    pub(crate) async fn kill(&mut self, name: ProcessName) {
        let mut program = self.running.remove(&name).expect("it runs");
        program.kill().await;
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub(crate) async fn terminate(&mut self, name: ProcessName) -> ExitStatus {
        self.running.remove(&name).expect("it runs").terminate(DEADLINE).await
    }

    /// Waits for a process to exit by itself.
    pub(crate) async fn wait_for_exit(&mut self, name: ProcessName) -> ExitStatus {
        self.running.remove(&name).expect("it runs").wait(DEADLINE).await
    }

    /// Deletes a member's data, restarts its host, and waits for the host to exit.
    pub(crate) async fn run_without_lock_data(&self, member: usize) -> ExitStatus {
        std::fs::remove_dir_all(self.dir.path().join(format!("lock-node-{member}"))).unwrap();
        Program::spawn("host", self.command(HOSTS[member - 1])).unwrap().wait(DEADLINE).await
    }

    /// Returns the instance that embeds the lock cluster's current leader, in [`Topology::Embedded`].
    pub(crate) async fn leader_host(&self) -> ProcessName {
        let leader_id = self.api.lock_leader().await;
        HOSTS[leader_id as usize - 1]
    }

    pub(crate) fn get(&self, name: ProcessName) -> &Program {
        &self.running[&name]
    }

    /// Waits until a running process passes its readiness check.
    pub(crate) async fn wait_ready(&mut self, name: ProcessName) {
        let url = self.running.get_mut(&name).expect("it runs").ready(DEADLINE).await;
        wait_ready(DEADLINE, &url).await;
    }

    /// Builds the command line of a process.
    fn command(&self, name: ProcessName) -> Command {
        let ports = self.api.ports();
        let (service, instance) = name;
        let index = instance - 1;
        if service == "lock-node" {
            return lock_node_command(ports, self.dir.path(), instance);
        }

        let mut command = testkit::command(testkit::binary("last-ticket"));
        command.args([service, "--instance", &format!("{service}-{instance}")]);
        let inventory_urls = match self.topology {
            Topology::Balanced | Topology::Embedded => url_list(&ports.inventory),
            Topology::Paired => url_list(&ports.inventory[index..=index]),
        };
        let listen_port = match service {
            "gateway" => {
                command.args(["--enable-faults", "--database-url", &self.database("gateway")]);
                ports.gateway
            }
            "boxoffice" => {
                command.args(["--checkout-urls", &url_list(&ports.checkout)]);
                command.args(["--inventory-urls", &url_list(&ports.inventory)]);
                command.args(["--billing-urls", &url_list(&ports.billing)]);
                command.args(["--gateway-url", &url_list(&[ports.gateway])]);
                command.args(["--lock-urls", &url_list(&ports.lock_clients)]);
                ports.box_office
            }
            "inventory" => {
                self.add_service_flags(&mut command, name);
                ports.inventory[index]
            }
            "billing" => {
                self.add_service_flags(&mut command, name);
                command.args(["--gateway-urls", &url_list(&[ports.gateway])]);
                ports.billing[index]
            }
            _checkout => {
                self.add_service_flags(&mut command, name);
                command.args(["--billing-urls", &url_list(&ports.billing)]);
                command.args(["--inventory-urls", &inventory_urls]);
                ports.checkout[index]
            }
        };
        command.args(["--listen", &format!("127.0.0.1:{listen_port}")]);
        command.env("RUST_LOG", log_filter()).envs(self.variables.iter().copied());
        command
    }

    /// Adds the database, fault injection and lock settings that inventory, billing and checkout share.
    fn add_service_flags(&self, command: &mut Command, name: ProcessName) {
        let ports = self.api.ports();
        let (service, _) = name;
        command.args(["--database-url", &self.database(service)]);
        command.arg("--enable-faults").env("SESSION_TTL_MS", LOCK_SESSION_TTL_MS);

        if self.topology == Topology::Embedded
            && let Some(host_index) = HOSTS.iter().position(|host| *host == name)
        {
            let id = host_index + 1;
            command.args(["--embed-lock-node", &id.to_string()]);
            add_member_flags(command, ports, self.dir.path(), id);
        } else {
            command.args(["--lock-urls", &url_list(&ports.lock_clients)]);
        }
    }

    /// Returns a service's database URL.
    pub(crate) fn database(&self, service: &str) -> String {
        match &self.db {
            Some(db) => db.url_for(service),
            None => format!("sqlite://{}", self.dir.path().join(format!("{service}.db")).display()),
        }
    }
}

fn lock_node_command(ports: &Ports, dir: &Path, id: usize) -> Command {
    let mut command = testkit::command(testkit::binary("lock-node"));
    command.args(["--enable-faults", "--id", &id.to_string()]).env("RUST_LOG", log_filter());
    add_member_flags(&mut command, ports, dir, id);
    command
}

/// Adds the settings that standalone and embedded members share.
fn add_member_flags(command: &mut Command, ports: &Ports, dir: &Path, id: usize) {
    command.arg("--bootstrap").args(membership_flags(ports));
    command.arg("--data-dir").arg(dir.join(format!("lock-node-{id}")));
    command.env("LOCK_NODE_PEER_SECRET", "known to the members of this test");
}

/// Returns a `--member` flag for each member of the lock cluster.
fn membership_flags(ports: &Ports) -> Vec<String> {
    let addresses = ports.lock_peers.iter().zip(&ports.lock_clients);
    let mut flags = Vec::new();
    for (id, (peer, client)) in (1..).zip(addresses) {
        flags.push("--member".to_owned());
        flags.push(format!("{id}=127.0.0.1:{peer},127.0.0.1:{client}"));
    }
    flags
}

/// Returns a comma-separated list of local URLs.
fn url_list(ports: &[u16]) -> String {
    ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
}
