//! Every service and every lock node as a separate program.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;

use last_ticket::Ports;
use testkit::{DEADLINE, Program, TestDb, wait_ready};
use tokio::process::Command;

use super::{Door, free_ports, log_filter};

/// A service or `lock-node`, and the number of its instance.
pub(crate) type Name = (&'static str, usize);

/// In the order of the start: the first instance of a service creates its database.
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

/// Which inventory a checkout calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wiring {
    /// Any, as by default.
    Any,
    /// The one with the same number, so that a test knows which instance sells.
    Own,
    /// Any, and the members of the lock cluster are in the [`HOSTS`].
    Embedded,
}

/// The hosts of the members 1, 2 and 3.
pub(crate) const HOSTS: [Name; 3] = [("inventory", 1), ("billing", 1), ("checkout", 1)];

/// All programs of the shop.
pub(crate) struct Programs {
    pub(crate) door: Door,
    wiring: Wiring,
    /// Before `db`, so that the programs end before their databases are deleted.
    running: BTreeMap<Name, Program>,
    /// Without one, the databases are files in `dir`.
    db: Option<TestDb>,
    /// More environment variables for each program that is started from now on.
    pub(crate) variables: &'static [(&'static str, &'static str)],
    dir: tempfile::TempDir,
}

impl Programs {
    /// Starts all of them, and waits until a purchase would succeed.
    pub(crate) async fn start(wiring: Wiring) -> Self {
        Self::start_with(wiring, None, &[]).await
    }

    /// The same in this database, and with these environment variables.
    pub(crate) async fn start_with(
        wiring: Wiring,
        db: Option<TestDb>,
        variables: &'static [(&'static str, &'static str)],
    ) -> Self {
        let mut programs = Self {
            door: Door::at(&free_ports()),
            wiring,
            db,
            variables,
            running: BTreeMap::new(),
            dir: tempfile::tempdir().unwrap(),
        };
        for name in ALL.into_iter().filter(|name| wiring != Wiring::Embedded || name.0 != "lock-node") {
            programs.restart(name).await;
        }
        let front_door = programs.door.shop.base().to_owned();
        wait_ready(DEADLINE, &front_door).await;
        programs
    }

    /// Starts one, again or for the first time, and waits until it listens.
    pub(crate) async fn restart(&mut self, name: Name) {
        let label = format!("{}-{}", name.0, name.1);
        let mut program = Program::spawn(&label, self.command(name)).unwrap();
        program.ready(DEADLINE).await;
        self.running.insert(name, program);
    }

    /// Kills one, and starts it again with another value for one of its flags.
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

    /// `kill -9`.
    pub(crate) async fn kill(&mut self, name: Name) {
        let mut program = self.running.remove(&name).expect("it runs");
        program.kill().await;
    }

    /// Sends SIGTERM, and waits for the end.
    pub(crate) async fn terminate(&mut self, name: Name) -> ExitStatus {
        self.running.remove(&name).expect("it runs").terminate(DEADLINE).await
    }

    /// Waits until one ends by itself.
    pub(crate) async fn end_of(&mut self, name: Name) -> ExitStatus {
        self.running.remove(&name).expect("it runs").wait(DEADLINE).await
    }

    /// Starts a host again without the data of its member, and waits for its end.
    pub(crate) async fn run_without_lock_data(&self, member: usize) -> ExitStatus {
        std::fs::remove_dir_all(self.dir.path().join(format!("lock-node-{member}"))).unwrap();
        Program::spawn("host", self.command(HOSTS[member - 1])).unwrap().wait(DEADLINE).await
    }

    /// Returns a running program.
    pub(crate) fn get(&self, name: Name) -> &Program {
        &self.running[&name]
    }

    /// Waits until a running program says that it can do its work.
    pub(crate) async fn wait_ready(&mut self, name: Name) {
        let url = self.running.get_mut(&name).expect("it runs").ready(DEADLINE).await;
        wait_ready(DEADLINE, &url).await;
    }

    fn command(&self, name: Name) -> Command {
        let (ports, dir) = (self.door.ports(), self.dir.path());
        let (service, instance) = name;
        let at = instance - 1;
        if service == "lock-node" {
            return lock_node(ports, dir, instance);
        }
        let mut command = testkit::command(testkit::binary("last-ticket"));
        command.args([service, "--instance", &format!("{service}-{instance}")]);
        let inventories = match self.wiring {
            Wiring::Any | Wiring::Embedded => urls(&ports.inventory),
            Wiring::Own => urls(&ports.inventory[at..=at]),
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
                match HOSTS.iter().position(|host| self.wiring == Wiring::Embedded && *host == name) {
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

    /// Returns the URL of the database of a service.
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
