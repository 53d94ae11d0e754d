//! Finds or starts a PostgreSQL server for tests.
//!
//! `LAST_TICKET_TEST_DATABASE_URL` can name a server. Otherwise each test process starts its own in a
//! temporary folder, with the programs that are installed. This takes a second or two, so the server stays
//! until the process ends.
//!
//! PostgreSQL refuses to run as root, so root starts it as the user `postgres`. The server must end with its
//! test, even if the test is killed. So a shell script, the *supervisor*, starts the server and waits on a
//! pipe from the test process. When that process ends, the kernel closes the pipe, and the supervisor stops
//! the server.

use std::{
    io::Write as _,
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
};

use anyhow::{Context as _, anyhow, bail, ensure};
use parking_lot::Mutex;
use sqlx::{AssertSqlSafe, Connection as _, SqlSafeStr as _};
use sqlx_postgres::PgConnection;
use tokio::sync::OnceCell;

use crate::{DEADLINE, blocking_command, eventually, free_ports};

/// Each instance of a service can open 7 connections, and a test can start many instances.
const CONNECTIONS_MAX: u32 = 400;
const ROOT_UID: u32 = 0;

/// The databases of one test. Their names start with `name`.
#[derive(Debug)]
pub(crate) struct Database {
    url: String,
    name: String,
    server: Server,
}

/// Whether a test shares its server with other tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    Shared,
    Exclusive,
}

#[derive(Debug)]
enum Server {
    /// The server from [`shared_server`]. It outlives the test, which must therefore delete its databases.
    Shared { admin_url: String },
    /// A server for one test. It is deleted with all its databases.
    Exclusive(ServerProcess),
}

impl Database {
    /// Finds or starts a server, and chooses a unique database name. It does not create the database.
    pub(crate) async fn new(sharing: Sharing) -> anyhow::Result<Self> {
        let name = format!("test_{}", uuid::Uuid::new_v4().simple());
        let (server_url, server) = match sharing {
            Sharing::Shared => {
                let server_url = shared_server().await?;
                let admin_url = format!("{server_url}/postgres");
                (server_url, Server::Shared { admin_url })
            }
            Sharing::Exclusive => {
                let process = ServerProcess::start().await?;
                (process.url.clone(), Server::Exclusive(process))
            }
        };
        Ok(Self { url: format!("{server_url}/{name}"), name, server })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Tells the supervisor to crash and restart the server. Does not wait for the restart.
    pub(crate) fn restart_server(&self) {
        let mut stdin = self.exclusive_server().supervisor_stdin.lock();
        let pipe = stdin.as_mut().expect("the server runs");
        pipe.write_all(b"restart\n").expect("the supervisor reads its stdin");
    }

    /// Copies `primary` (by default this server) with `pg_basebackup`. The next restart starts the copy as a
    /// standby.
    pub(crate) fn prepare_standby(&self, primary: Option<&Self>) -> anyhow::Result<()> {
        let standby_dir = self.exclusive_server().dir.path().join("standby");
        let source_url = server_url_of(&primary.unwrap_or(self).url);

        let mut backup = blocking_command(find_bin_dir()?.join("pg_basebackup"));
        if primary.is_some() {
            // This configures the copy to stream changes from its source.
            backup.arg("--write-recovery-conf");
        }
        backup.args(["--checkpoint=fast", "--no-sync", "--no-manifest", "--dbname", source_url]);
        backup.arg("--pgdata").arg(&standby_dir);
        run_as(&mut backup, server_user()?)?;

        // PostgreSQL starts as a standby if this file exists.
        std::fs::write(standby_dir.join("standby.signal"), "")?;
        Ok(())
    }

    /// Connects to the server's maintenance database, `postgres`.
    pub(crate) async fn connect_admin(&self) -> sqlx::Result<PgConnection> {
        PgConnection::connect(&format!("{}/postgres", server_url_of(&self.url))).await
    }

    fn exclusive_server(&self) -> &ServerProcess {
        match &self.server {
            Server::Exclusive(process) => process,
            Server::Shared { .. } => panic!("other tests use this server, too"),
        }
    }
}

/// Returns the URL of the server that the tests share. The first test starts it, unless one is configured.
async fn shared_server() -> anyhow::Result<String> {
    static PROCESS_WIDE_SERVER: OnceCell<ServerProcess> = OnceCell::const_new();
    let Some(url) = configured_url() else {
        let server = PROCESS_WIDE_SERVER.get_or_try_init(ServerProcess::start).await?;
        return Ok(server.url.clone());
    };

    // Check that the configured server is reachable.
    let server_url = configured_server_of(&url)?;
    let connection = PgConnection::connect(&format!("{server_url}/postgres"))
        .await
        .context("cannot connect to LAST_TICKET_TEST_DATABASE_URL")?;
    connection.close().await?;
    Ok(server_url.to_owned())
}

/// Returns the server in a configured URL. Tests append their own database names, so parameters would be
/// lost. Without one such as `host` or `port`, the URL would lead to another server.
fn configured_server_of(url: &str) -> anyhow::Result<&str> {
    ensure!(
        !url.contains('?'),
        "LAST_TICKET_TEST_DATABASE_URL cannot have parameters after `?`: use postgres://USER@HOST:PORT"
    );
    Ok(server_url_of(url))
}

/// Removes the database from a URL.
fn server_url_of(url: &str) -> &str {
    let authority_start = url.find("://").map_or(0, |scheme_len| scheme_len + "://".len());
    match url[authority_start..].find('/') {
        Some(authority_len) => &url[..authority_start + authority_len],
        None => url,
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let Server::Shared { admin_url } = &self.server else {
            return;
        };
        let admin_url = admin_url.clone();
        let name = self.name.clone();

        // Clean up in a separate thread with its own runtime, because the test's runtime may have ended.
        let cleanup_thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(drop_databases(&admin_url, &name))
        });
        if let Ok(Err(error)) = cleanup_thread.join() {
            eprintln!("cannot delete the databases {}*: {error:#}", self.name);
        }
    }
}

/// Deletes all databases whose names start with `prefix`.
async fn drop_databases(admin_url: &str, prefix: &str) -> anyhow::Result<()> {
    let mut admin = PgConnection::connect(admin_url).await?;
    let names: Vec<String> =
        sqlx::query_scalar("select datname from pg_database where starts_with(datname, $1)")
            .bind(prefix)
            .fetch_all(&mut admin)
            .await?;
    for name in names {
        let statement = format!("drop database if exists \"{name}\" with (force)");
        sqlx::query(AssertSqlSafe(statement).into_sql_str()).execute(&mut admin).await?;
    }
    Ok(admin.close().await?)
}

/// A PostgreSQL server that this process has started. Dropping it stops the server and deletes its files.
#[derive(Debug)]
struct ServerProcess {
    url: String,
    supervisor: Child,
    /// Each line restarts the server. Closing the pipe stops it.
    supervisor_stdin: Mutex<Option<ChildStdin>>,
    dir: tempfile::TempDir,
}

impl ServerProcess {
    async fn start() -> anyhow::Result<Self> {
        let bin_dir = find_bin_dir()?;
        let user = server_user()?;
        let dir = tempfile::Builder::new().prefix("last-ticket-pg-").tempdir()?;
        if let Some(user) = user {
            std::os::unix::fs::chown(dir.path(), Some(user.uid), Some(user.gid))?;
        }
        create_data_dir(&bin_dir, dir.path(), user)?;

        let port = free_ports(1)[0];
        let mut supervisor = spawn_supervisor(&bin_dir, dir.path(), port, user)?;
        let supervisor_stdin = Mutex::new(supervisor.stdin.take());
        let url = format!("postgres://postgres@127.0.0.1:{port}");

        // From here on, dropping `server` stops it, even if it does not become ready.
        let server = Self { url, supervisor, supervisor_stdin, dir };
        server.wait_until_ready().await?;
        Ok(server)
    }

    /// Waits until the server accepts connections. Fails with the server's log if it shuts down instead.
    async fn wait_until_ready(&self) -> anyhow::Result<()> {
        let admin_url = format!("{}/postgres", self.url);
        eventually(DEADLINE, "PostgreSQL to take connections", async || {
            let log = std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
            if log.contains("database system is shut down") {
                return Some(Err(anyhow!("{}", log.trim().replace('\n', " "))));
            }

            let connection = PgConnection::connect(&admin_url).await.ok()?;
            connection.close().await.ok()?;
            Some(Ok(()))
        })
        .await
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // Closing the pipe makes the supervisor stop the server and exit.
        drop(self.supervisor_stdin.get_mut().take());
        let _ = self.supervisor.wait();
    }
}

/// Creates the folder `data` of a new server in `dir`. Only the first call runs `initdb`, because a copy is
/// much cheaper.
fn create_data_dir(bin_dir: &Path, dir: &Path, user: Option<User>) -> anyhow::Result<()> {
    // A tar archive of the first data folder. It is kept in memory, because nothing would delete a file when
    // the process exits.
    static ARCHIVE: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    let mut archive = ARCHIVE.lock();
    let mut tar = blocking_command("tar");
    tar.arg("-C").arg(dir);

    if archive.is_empty() {
        let mut initdb = blocking_command(bin_dir.join("initdb"));
        initdb.args(["--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-locale", "--no-sync"]);
        run_as(initdb.arg("--pgdata").arg(dir.join("data")), user)?;

        tar.args(["-cf", "-", "data"]);
        *archive = run_as(&mut tar, user)?;
    } else {
        tar.args(["-xf", "-"]).current_dir("/").stdin(Stdio::piped());
        let mut child = as_user(&mut tar, user).spawn()?;
        child.stdin.take().context("stdin is a pipe")?.write_all(&archive)?;
        ensure!(child.wait()?.success(), "tar cannot copy the data of a new server");
    }
    Ok(())
}

/// Runs a command to completion as `user`, and returns its stdout.
fn run_as(command: &mut Command, user: Option<User>) -> anyhow::Result<Vec<u8>> {
    let output = as_user(command, user).current_dir("/").output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

/// Starts the server under a shell that restarts it for each line on stdin, and stops it when stdin closes.
/// At a restart, a folder from [`Database::prepare_standby`] replaces the data folder.
fn spawn_supervisor(bin_dir: &Path, dir: &Path, port: u16, user: Option<User>) -> anyhow::Result<Child> {
    // The script's arguments are `dir` and then the server's command line.
    // SIGQUIT stops PostgreSQL at once, like a crash. It recovers at the next start.
    const SUPERVISOR_SCRIPT: &str = r#"dir="$1"; shift
        "$@" </dev/null & server=$!
        while read -r _; do
            kill -QUIT "$server"; wait "$server"
            if [ -d "$dir/standby" ]; then rm -rf "$dir/data"; mv "$dir/standby" "$dir/data"; fi
            "$@" </dev/null & server=$!
        done
        kill -QUIT "$server"; wait "$server"; rm -rf "$dir""#;

    let mut supervisor = blocking_command("sh");
    supervisor.args(["-c", SUPERVISOR_SCRIPT, "sh"]).arg(dir).arg(bin_dir.join("postgres"));
    supervisor.arg("-D").arg(dir.join("data")).arg("-p").arg(port.to_string()).arg("-k").arg(dir);
    let settings = [
        "listen_addresses=127.0.0.1".to_owned(),
        format!("max_connections={CONNECTIONS_MAX}"),
        "shared_buffers=64MB".to_owned(),
        // Commits still survive a server crash, but not a machine crash.
        "fsync=off".to_owned(),
        "full_page_writes=off".to_owned(),
    ];
    for setting in settings {
        supervisor.arg("-c").arg(setting);
    }

    let log = std::fs::File::create(dir.join("log"))?;
    supervisor.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).current_dir("/");
    as_user(&mut supervisor, user).spawn().context("cannot start PostgreSQL")
}

/// Returns the URL of a server on which the tests may create databases. Other projects use
/// `TEST_DATABASE_URL`, so this variable has our prefix.
pub(crate) fn configured_url() -> Option<String> {
    std::env::var("LAST_TICKET_TEST_DATABASE_URL").ok().filter(|url| !url.is_empty())
}

/// Returns the folder with the programs of the installed server.
fn find_bin_dir() -> anyhow::Result<PathBuf> {
    let bin_dir = kit_host::installed_postgres().context("PostgreSQL is not installed")?;
    for client in ["pg_basebackup", "psql"] {
        ensure!(bin_dir.join(client).is_file(), "{} has no {client}", bin_dir.display());
    }
    Ok(bin_dir)
}

/// A Unix account.
#[derive(Debug, Clone, Copy)]
struct User {
    uid: u32,
    gid: u32,
}

/// Returns the user `postgres` if this process runs as root.
fn server_user() -> anyhow::Result<Option<User>> {
    // The standard library has no `geteuid`, but a new file belongs to the current user.
    let current_uid = tempfile::tempfile()?.metadata()?.uid();
    if current_uid != ROOT_UID {
        return Ok(None);
    }

    let passwd = std::fs::read_to_string("/etc/passwd")?;
    let Some(line) = passwd.lines().find(|line| line.starts_with("postgres:")) else {
        bail!("PostgreSQL does not run as root, and there is no user postgres");
    };
    // The line has the form `name:password:uid:gid:…`.
    let mut fields = line.split(':').skip(2).map(str::parse);
    match (fields.next(), fields.next()) {
        (Some(Ok(uid)), Some(Ok(gid))) => Ok(Some(User { uid, gid })),
        _ => bail!("cannot read the line of postgres in /etc/passwd"),
    }
}

/// Makes the command run as `user`. `None` keeps the current user.
fn as_user(command: &mut Command, user: Option<User>) -> &mut Command {
    match user {
        Some(user) => command.uid(user.uid).gid(user.gid),
        None => command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_url_with_parameters_is_rejected() {
        assert_eq!(configured_server_of("postgres://me@db:5433/postgres").unwrap(), "postgres://me@db:5433");
        for url in ["postgres:///postgres?host=/tmp/other", "postgres://me@db?port=5433"] {
            assert!(configured_server_of(url).unwrap_err().to_string().contains("parameters"), "{url}");
        }
    }
}
