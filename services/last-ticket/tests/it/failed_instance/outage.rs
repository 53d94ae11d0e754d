//! Takes one instance away, and brings it back.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use sqlx::{ConnectOptions as _, Connection as _};
use sqlx_sqlite::SqliteConnectOptions;
use testkit::{DEADLINE, eventually};

use crate::support::deployment::{HOSTS, Name, Programs};

const SERVICES: [&str; 3] = ["inventory", "billing", "checkout"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Outage {
    /// SIGSTOP. The process keeps its connections, its locks and its open transactions, and later continues
    /// with them.
    Freeze(Victim),
    /// SIGKILL, and later a new start.
    Kill(Victim),
    /// SIGTERM, and later a new start.
    Restart(Victim),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Victim {
    Instance(Name),
    /// The instance whose member leads the lock cluster at that moment.
    HostOfLeader,
}

impl Outage {
    /// Freezes an instance that checkout calls, and kills the host of the leader.
    pub(super) fn short_plan(rng: &mut StdRng) -> Vec<Self> {
        vec![Self::Freeze(Victim::among(&["inventory", "billing"], rng)), Self::Kill(Victim::HostOfLeader)]
    }

    /// Has the outages of the short plan and six more, in any order.
    pub(super) fn full_plan(rng: &mut StdRng) -> Vec<Self> {
        let mut plan = Self::short_plan(rng);
        plan.extend([
            Self::Freeze(Victim::HostOfLeader),
            Self::Freeze(Victim::among(&["checkout"], rng)),
            Self::Restart(Victim::among(&SERVICES, rng)),
        ]);
        plan.extend(SERVICES.map(|service| Self::Kill(Victim::among(&[service], rng))));
        plan.shuffle(rng);
        plan
    }

    /// Takes the instance away, and returns its name.
    pub(super) async fn begin(self, programs: &mut Programs) -> Name {
        let (Self::Freeze(victim) | Self::Kill(victim) | Self::Restart(victim)) = self;
        let name = match victim {
            Victim::Instance(name) => name,
            Victim::HostOfLeader => HOSTS[programs.door.lock_leader().await as usize - 1],
        };
        eprintln!("{self:?} begins for {name:?}");
        match self {
            Self::Freeze(_) => freeze(programs, name).await,
            Self::Kill(_) => programs.kill(name).await,
            Self::Restart(_) => _ = programs.terminate(name).await,
        }
        name
    }

    /// Brings the instance back. Waits until it and its member work, because two outages at once may stop the
    /// shop.
    pub(super) async fn end(self, programs: &mut Programs, name: Name) {
        match self {
            Self::Freeze(_) => programs.get(name).resume().await,
            Self::Kill(_) | Self::Restart(_) => programs.restart(name).await,
        }
        programs.wait_ready(name).await;
        eventually(DEADLINE, "all three members to be connected", async || {
            let topology = programs.door.get("/v1/topology").await.body;
            (topology["cluster"]["connected_ids"].as_array()?.len() == HOSTS.len()).then_some(())
        })
        .await;
    }
}

impl Victim {
    fn among(services: &[&'static str], rng: &mut StdRng) -> Self {
        Self::Instance((services.choose(rng).unwrap(), rng.random_range(1..=2)))
    }
}

/// Freezes an instance at any moment, with one exception.
///
/// A process that is frozen while it writes to a SQLite file keeps the lock of that file, and no other
/// process can take it away. `docs/operations.md` states this limit. So the test tries the lock itself. If
/// the file is locked, the process continues, and is frozen again.
async fn freeze(programs: &Programs, name: Name) {
    let (program, database) = (programs.get(name), programs.database(name.0));
    eventually(DEADLINE, "a freeze outside of a write to SQLite", async || {
        program.pause().await;
        if database.starts_with("sqlite:") && is_locked(&database).await {
            eprintln!("{name:?} was frozen while its SQLite file was locked, and continues");
            program.resume().await;
            return None;
        }
        Some(())
    })
    .await;
}

/// A slow write of the other instance also counts as locked. That only costs another try.
async fn is_locked(url: &str) -> bool {
    let options = url.parse::<SqliteConnectOptions>().unwrap().busy_timeout(Duration::from_millis(300));
    let write = async {
        let mut connection = options.connect().await?;
        sqlx::raw_sql("begin immediate; rollback").execute(&mut connection).await?;
        connection.close().await
    };
    write.await.inspect_err(|error| eprintln!("cannot write to {url}: {error}")).is_err()
}
