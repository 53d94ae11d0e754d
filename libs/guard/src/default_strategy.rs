//! Checks that an instance can serve its default strategy. Otherwise it would start, and refuse each ordinary purchase.

use std::time::Duration;

use anyhow::{anyhow, ensure};
use lock_client::ClientConfig;
use ticketing_types::Strategy;

use crate::{GuardArgs, Guards};

/// How long a probe waits for its lock. Only other probes of the same instance hold that lock.
const PROBE_WAIT: Duration = Duration::from_secs(1);

/// Finds out whether Redis, etcd or Consul grants locks. It has its own session, so the metrics do not count its locks.
#[derive(Debug, Clone)]
pub struct ServerProbe {
    guards: Guards,
    strategy: Strategy,
    name: String,
}

impl GuardArgs {
    /// Checks the flags of an instance with this database. Creates nothing, and calls no server.
    ///
    /// # Errors
    /// A URL is not valid, or the default strategy lacks its server. The error names the flag.
    pub fn check(&self, database_url: &str) -> anyhow::Result<()> {
        let (strategy, guards) = (self.strategy, self.without_database()?);
        let is_served = match strategy {
            // The database layer explains a URL that is neither.
            Strategy::Row | Strategy::Advisory | Strategy::Transaction | Strategy::Serializable => {
                !database_url.trim().starts_with("sqlite:")
            }
            _ => guards.offers(strategy),
        };
        let (server, flag) = server_of(strategy);
        ensure!(
            is_served,
            "--strategy {strategy} needs {server}: name it with {flag}, or choose another strategy"
        );
        Ok(())
    }

    /// Returns a probe if the default strategy needs Redis, etcd or Consul.
    ///
    /// # Errors
    /// A URL is not valid.
    pub fn server_probe(&self, instance: &str) -> anyhow::Result<Option<ServerProbe>> {
        if !matches!(
            self.strategy,
            Strategy::Redis | Strategy::RedisChecked | Strategy::Etcd | Strategy::Consul
        ) {
            return Ok(None);
        }
        // The prefix of the real locks, because a server may allow no other. The number separates instances of one name.
        let name = format!("event/probe:{instance}:{}", std::process::id());
        let guards = self.without_database()?.passing_on(Duration::ZERO);
        Ok(Some(ServerProbe { guards, strategy: self.strategy, name }))
    }

    fn without_database(&self) -> anyhow::Result<Guards> {
        Guards::new(ClientConfig::new(self.cluster.lock_urls.clone()))
            .with_rivals(&self.rivals, self.session_ttl)
    }
}

impl ServerProbe {
    /// Acquires and releases a lock.
    ///
    /// # Errors
    /// The server did not grant it. The error names the flag.
    pub async fn run(self) -> anyhow::Result<()> {
        let (strategy, (server, flag)) = (self.strategy, server_of(self.strategy));
        let entered = self.guards.enter(strategy, &[self.name], PROBE_WAIT).await;
        entered.map(drop).map_err(|error| {
            anyhow!("--strategy {strategy} needs {server}, and the one in {flag} grants no lock: {error}")
        })
    }
}

/// Returns what a strategy with a server needs, and the flag for that.
fn server_of(strategy: Strategy) -> (&'static str, &'static str) {
    match strategy {
        Strategy::Row | Strategy::Advisory | Strategy::Transaction | Strategy::Serializable => {
            ("a PostgreSQL server", "--database-url")
        }
        Strategy::Redis | Strategy::RedisChecked => ("a Redis server", "--redis-url"),
        Strategy::Etcd => ("an etcd cluster", "--etcd-urls"),
        Strategy::Consul => ("a Consul agent", "--consul-url"),
        _ => ("a lock cluster", "--lock-urls"),
    }
}
