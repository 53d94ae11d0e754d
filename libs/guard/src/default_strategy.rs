//! Checks that an instance can serve its default strategy. Otherwise it would start and then reject every
//! ordinary purchase.

use std::time::Duration;

use anyhow::{anyhow, ensure};
use lock_client::ClientConfig;
use ticketing_types::Strategy;
use ticketing_types::strategy::Server;

use crate::{GuardArgs, Guards};

/// How long a probe waits for its lock. Only other probes of the same instance hold that lock.
const PROBE_WAIT: Duration = Duration::from_secs(1);

/// A readiness probe that checks whether Redis, etcd or Consul grants locks. It has its own [`Guards`], so
/// its locks stay out of the metrics.
#[derive(Debug, Clone)]
pub struct ServerProbe {
    guards: Guards,
    strategy: Strategy,
    server: Server,
    lock_name: String,
}

impl GuardArgs {
    /// Validates the flags against the database URL, without creating anything or contacting a server.
    ///
    /// # Errors
    /// A URL is not valid, or the default strategy lacks its server. The error names the flag.
    pub fn check(&self, database_url: &str) -> anyhow::Result<()> {
        let strategy = self.strategy;
        let guards = self.guards_without_database()?;
        let Some(server) = strategy.server() else { return Ok(()) };

        let has_server = match server {
            // The database layer reports a URL that is neither SQLite nor PostgreSQL.
            Server::Postgres => !database_url.trim().starts_with("sqlite:"),
            _ => guards.offers(strategy),
        };
        let flag = server.flag();
        ensure!(has_server, "--strategy {strategy} needs {server}: set {flag}, or choose another strategy");
        Ok(())
    }

    /// Returns a probe if the default strategy needs Redis, etcd or Consul.
    ///
    /// # Errors
    /// A URL is not valid.
    pub fn server_probe(&self, instance: &str) -> anyhow::Result<Option<ServerProbe>> {
        let server = match self.strategy.server() {
            // The lock cluster and the database have their own readiness checks.
            None | Some(Server::LockCluster | Server::Postgres) => return Ok(None),
            Some(server) => server,
        };

        // Use the real locks' prefix, because the server's ACL may allow no other. The process id
        // distinguishes instances with the same name.
        let lock_name = format!("event/probe:{instance}:{}", std::process::id());
        let guards = self.guards_without_database()?.with_handoff(Duration::ZERO);
        Ok(Some(ServerProbe { guards, strategy: self.strategy, server, lock_name }))
    }

    /// Builds guards for the lock services only. They connect on first use.
    fn guards_without_database(&self) -> anyhow::Result<Guards> {
        Guards::new(ClientConfig::new(self.cluster.lock_urls.clone()))
            .with_lock_servers(&self.lock_servers, self.session_ttl)
    }
}

impl ServerProbe {
    /// Acquires and releases a lock.
    ///
    /// # Errors
    /// The server did not grant the lock. The error names the server's command-line flag.
    pub async fn run(self) -> anyhow::Result<()> {
        let Self { strategy, server, .. } = self;
        let flag = server.flag();

        match self.guards.enter(strategy, &[self.lock_name], PROBE_WAIT).await {
            // Dropping the entry releases the lock.
            Ok(_entry) => Ok(()),
            Err(error) => Err(anyhow!(
                "--strategy {strategy} needs {server}, but cannot acquire a lock through {flag}: {error}"
            )),
        }
    }
}
