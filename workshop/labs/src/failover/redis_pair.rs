//! [`RedisPair`]: a real Redis primary and its replica, with a link between them that the lab can cut.
//!
//! The servers open no port. Each listens on a Unix socket in the lab's own folder, so no command can reach
//! another Redis. A replica needs TCP to reach its primary, so the lab listens on 127.0.0.1 and forwards the
//! bytes. That is the link.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use buyers::ProcessGroup;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, FromRedisValue, InfoDict};
use reqwest::Url;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, UnixStream};
use tokio::process::{Child, Command};
use tokio_util::task::AbortOnDropHandle;

use crate::harness::wait_until;

/// The servers' names, which are also the file names of their sockets.
const PRIMARY: &str = "primary";
const REPLICA: &str = "replica";
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(30));

/// Returns the program `redis-server`, if it is in the `PATH`.
pub(super) fn installed() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let mut candidates = std::env::split_paths(&path).map(|dir| dir.join("redis-server"));
    let program = candidates.find(|candidate| candidate.is_file())?;
    std::path::absolute(program).ok()
}

/// What all servers of one lab have in common. Only one pair can use it at a time.
pub(super) struct Setup<'a> {
    pub(super) program: &'a Path,
    pub(super) folder: &'a Path,
    /// Needed because other users of this machine can reach the primary through the link's TCP port.
    pub(super) password: String,
    pub(super) process_group: &'a ProcessGroup,
}

impl Setup<'_> {
    /// Returns the address for the shop. After a failover, the replica responds there.
    pub(super) fn primary_url(&self) -> anyhow::Result<String> {
        self.url(PRIMARY)
    }

    fn url(&self, server: &str) -> anyhow::Result<String> {
        let socket = Url::from_file_path(self.folder.join(server));
        let socket = socket.map_err(|()| anyhow!("{} is not an absolute path", self.folder.display()))?;
        Ok(format!("redis+unix://{}?pass={}", socket.path(), self.password))
    }
}

/// A running primary and its replica. Dropping it kills both.
pub(super) struct RedisPair {
    folder: PathBuf,
    primary: Server,
    replica: Server,
    /// The task that forwards the replication traffic.
    link: AbortOnDropHandle<()>,
    /// Stays open after the cut. Otherwise another program could get the port that the replica calls.
    _listener: Arc<TcpListener>,
}

impl RedisPair {
    /// Starts both servers, and waits until the replica follows the primary.
    pub(super) async fn start(setup: &Setup<'_>) -> anyhow::Result<Self> {
        let primary = Server::start(setup, PRIMARY).await?;
        let replica = Server::start(setup, REPLICA).await?;

        let listener = Arc::new(TcpListener::bind("127.0.0.1:0").await?);
        let link =
            AbortOnDropHandle::new(tokio::spawn(forward(listener.clone(), setup.folder.join(PRIMARY))));
        let port = listener.local_addr()?.port().to_string();
        replica.call::<()>(&["replicaof", "127.0.0.1", &port]).await?;

        let pair = Self { folder: setup.folder.to_owned(), primary, replica, link, _listener: listener };
        pair.wait_for_replica().await?;
        Ok(pair)
    }

    /// Waits until the replica has caught up with the primary.
    pub(super) async fn wait_for_replica(&self) -> anyhow::Result<()> {
        // WAIT only waits for this connection's last write and those before it, so make a dummy write first.
        let has_caught_up = async || {
            self.primary.call::<()>(&["incr", "marker"]).await?;
            // Wait for 1 replica, for up to 100 ms.
            let synced_replicas: u32 = self.primary.call(&["wait", "1", "100"]).await?;
            Ok(synced_replicas == 1)
        };
        ensure!(wait_until(has_caught_up).await?, "the Redis replica does not follow its primary");
        Ok(())
    }

    /// When this returns, the replica receives nothing more. Clients still reach the primary.
    pub(super) async fn cut_link(&mut self) {
        self.link.abort();
        let _cancelled = (&mut self.link).await;
    }

    /// Returns the holder of a lock at the primary, if the lock cannot expire within `duration`.
    pub(super) async fn holder_for(&self, lock: &str, duration: Duration) -> anyhow::Result<Option<String>> {
        let ttl_ms: i64 = self.primary.call(&["pttl", lock]).await?;
        let holder: Option<String> = self.primary.call(&["get", lock]).await?;
        if ttl_ms > duration.as_millis() as i64 { Ok(holder) } else { Ok(None) }
    }

    /// Kills the primary, promotes the replica, and moves it to the primary's socket path.
    pub(super) async fn fail_over(&mut self) -> anyhow::Result<()> {
        self.primary.process.kill().await?;
        self.replica.call::<()>(&["replicaof", "no", "one"]).await?;
        // Reset the statistics, so that `has_kept` sees only the commands after the failover.
        self.replica.call::<()>(&["config", "resetstat"]).await?;
        Ok(fs::rename(self.folder.join(REPLICA), self.folder.join(PRIMARY))?)
    }

    /// Whether a client has asked for the lock since the failover, and this holder has kept it.
    pub(super) async fn has_kept(&self, lock: &str, holder: &str) -> anyhow::Result<bool> {
        let commands: InfoDict = self.replica.call(&["info", "commandstats"]).await?;
        let current_holder: Option<String> = self.replica.call(&["get", lock]).await?;
        // Clients acquire a lock with SET, and Redis lists only the commands that it has run.
        let was_requested = commands.contains_key(&"cmdstat_set");
        Ok(was_requested && current_holder.as_deref() == Some(holder))
    }

    /// Waits until both servers have ended, so that the next pair can use their sockets.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        self.primary.process.kill().await?;
        Ok(self.replica.process.kill().await?)
    }
}

/// Connects the replica with the primary.
async fn forward(listener: Arc<TcpListener>, primary: PathBuf) {
    while let Ok((mut replica, _)) = listener.accept().await {
        if let Ok(mut primary) = UnixStream::connect(&primary).await {
            let _closed = copy_bidirectional(&mut replica, &mut primary).await;
        }
    }
}

/// A `redis-server` process, and the lab's connection to it.
struct Server {
    process: Child,
    connection: MultiplexedConnection,
}

impl Server {
    /// Starts a server, and waits until it responds to a ping.
    async fn start(setup: &Setup<'_>, name: &str) -> anyhow::Result<Self> {
        let Setup { program, folder, password, process_group } = setup;
        let config = folder.join(name).with_extension("conf");
        let log = folder.join(name).with_extension("log");
        // Use a file, because other users could read the password on a command line. Diskless sync is off
        // because it would delay the initial sync by 5 seconds.
        let settings = format!(
            "port 0\nunixsocket {name}\nrequirepass {password}\nmasterauth {password}\n\
             save \"\"\ndbfilename {name}.rdb\nrepl-diskless-sync no\n"
        );
        fs::write(&config, settings)?;

        let output = File::create(&log)?;
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(program);
        // Redis refuses to start with a locale that is not installed.
        command.arg(config).current_dir(folder).env("LC_ALL", "C");
        command.stdout(output.try_clone()?).stderr(output);
        let mut process = process_group.spawn(&mut command).with_context(|| program.display().to_string())?;

        let client = Client::open(setup.url(name)?)?;
        let timeouts =
            AsyncConnectionConfig::new().set_connection_timeout(TIMEOUT).set_response_timeout(TIMEOUT);
        let connect = async || {
            let mut connection = client.get_multiplexed_async_connection_with_config(&timeouts).await?;
            redis::cmd("ping").exec_async(&mut connection).await.map(|()| connection)
        };

        // Fails at once if the path is too long for a socket.
        std::os::unix::net::SocketAddr::from_pathname(folder.join(name)).context("TMPDIR is too long")?;
        tokio::select! {
            _ = process.wait() => {
                bail!(
                    "redis-server has ended: {}",
                    fs::read_to_string(log)?.lines().last().unwrap_or_default()
                )
            }
            _ = wait_until(async || Ok(connect().await.is_ok())) => {}
        }
        Ok(Self { process, connection: connect().await.context("redis-server does not respond")? })
    }

    /// Runs a Redis command, given as its name and arguments.
    async fn call<T: FromRedisValue>(&self, command: &[&str]) -> anyhow::Result<T> {
        let reply = redis::cmd(command[0]).arg(&command[1..]).query_async(&mut self.connection.clone()).await;
        reply.with_context(|| format!("the Redis command `{}` failed", command[0]))
    }
}
