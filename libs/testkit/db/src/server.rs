//! Finds or starts a PostgreSQL server for tests.
//!
//! `LAST_TICKET_TEST_DATABASE_URL` can name a server. Otherwise each test process starts its own in a
//! temporary folder, with the programs that are installed. This takes a second or two, so the server stays
//! until the process ends.
//!
//! PostgreSQL refuses to run as root, so root starts it as the user `postgres`. The server must end with its
//! test, even if the test is killed. So a shell starts the server and waits on a pipe from the test process.
//! When that process ends, the kernel closes the pipe, and the shell stops the server.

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

/// Each instance of a service can open 6 connections, and a test can start many instances.
const CONNECTIONS_MAX: u32 = 400;

/// The databases of one test. Their names start with `name`.
#[derive(Debug)]
pub(crate) struct Database {
    url: String,
    name: String,
    server: Server,
}

#[derive(Debug)]
enum Server {
    /// The server of [`given_url`], or that of this process. The databases must be deleted after the test.
    Shared { admin_url: String },
    /// A server for one test. It is deleted with all its databases.
    Own { server: OwnServer },
}

impl Database {
    /// Chooses the name of a new database. With `own`, it is on a server that no other test uses.
    pub(crate) async fn fresh(own: bool) -> anyhow::Result<Self> {
        let name = format!("test_{}", uuid::Uuid::new_v4().simple());
        let (server_url, server) = if own {
            let server = OwnServer::start().await?;
            (server.url.clone(), Server::Own { server })
        } else {
            let server_url = shared_server().await?;
            (server_url.clone(), Server::Shared { admin_url: format!("{server_url}/postgres") })
        };
        Ok(Self { url: format!("{server_url}/{name}"), name, server })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn restart_server(&self) {
        let Server::Own { server } = &self.server else { panic!("other tests use this server, too") };
        let mut input = server.input.lock();
        input.as_mut().expect("the server runs").write_all(b"restart\n").expect("the shell reads");
    }

    /// Copies `primary`, or else this server, with `pg_basebackup`. The next restart starts the copy, as a
    /// standby.
    pub(crate) fn prepare_standby(&self, primary: Option<&Self>) -> anyhow::Result<()> {
        let Server::Own { server } = &self.server else { panic!("other tests use this server, too") };
        let copy = server.dir.path().join("standby");
        let mut backup = blocking_command(installed()?.join("pg_basebackup"));
        backup.args(primary.map(|_| "--write-recovery-conf"));
        let source = server_of(&primary.unwrap_or(self).url);
        backup
            .args(["--checkpoint=fast", "--no-sync", "--no-manifest", "--dbname", source, "--pgdata"])
            .arg(&copy);
        run_as(&mut backup, server_user()?)?;
        Ok(std::fs::write(copy.join("standby.signal"), "")?)
    }

    /// Connects to the database `postgres` of the server.
    pub(crate) async fn admin(&self) -> sqlx::Result<PgConnection> {
        PgConnection::connect(&format!("{}/postgres", server_of(&self.url))).await
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

/// Returns the URL of the server that the tests share. The first test starts it if none is given.
async fn shared_server() -> anyhow::Result<String> {
    static OF_THIS_PROCESS: OnceCell<OwnServer> = OnceCell::const_new();
    let Some(url) = given_url() else {
        return Ok(OF_THIS_PROCESS.get_or_try_init(OwnServer::start).await?.url.clone());
    };
    let connection = PgConnection::connect(&format!("{}/postgres", server_of(&url))).await;
    connection.context("cannot connect to LAST_TICKET_TEST_DATABASE_URL")?.close().await?;
    Ok(server_of(&url).to_owned())
}

/// Removes the database and the parameters from a URL.
fn server_of(url: &str) -> &str {
    let authority_at = url.find("://").map_or(0, |at| at + 3);
    let end = url[authority_at..].find(['/', '?']).map_or(url.len(), |at| authority_at + at);
    &url[..end]
}

impl Drop for Database {
    fn drop(&mut self) {
        let Server::Shared { admin_url } = &self.server else {
            return;
        };
        let admin_url = admin_url.clone();
        let name = self.name.clone();
        // In a separate thread with its own runtime, because the test's runtime may have ended.
        let cleaned = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(drop_databases(&admin_url, &name))
        })
        .join();
        if let Ok(Err(error)) = cleaned {
            eprintln!("cannot delete the databases {}*: {error:#}", self.name);
        }
    }
}

/// Deletes all databases whose names start with `name`.
async fn drop_databases(admin_url: &str, name: &str) -> anyhow::Result<()> {
    let mut admin = PgConnection::connect(admin_url).await?;
    let names: Vec<String> =
        sqlx::query_scalar("select datname from pg_database where starts_with(datname, $1)")
            .bind(name)
            .fetch_all(&mut admin)
            .await?;
    for name in names {
        let statement = format!("drop database if exists \"{name}\" with (force)");
        sqlx::query(AssertSqlSafe(statement).into_sql_str()).execute(&mut admin).await?;
    }
    Ok(admin.close().await?)
}

#[derive(Debug)]
struct OwnServer {
    url: String,
    watcher: Child,
    /// Each line restarts the server. The end of the input stops it.
    input: Mutex<Option<ChildStdin>>,
    dir: tempfile::TempDir,
}

impl OwnServer {
    async fn start() -> anyhow::Result<Self> {
        let bin = installed()?;
        let user = server_user()?;
        let dir = tempfile::Builder::new().prefix("last-ticket-pg-").tempdir()?;
        if let Some(user) = user {
            std::os::unix::fs::chown(dir.path(), Some(user.uid), Some(user.gid))?;
        }
        let data = dir.path().join("data");
        create_data(&bin, dir.path(), user)?;

        let port = free_ports(1)[0];
        let mut watcher = spawn_watched(&bin, &data, dir.path(), port, user)?;
        let input = Mutex::new(watcher.stdin.take());
        // From here on, dropping `server` stops it, even if it does not become ready.
        let server = Self { url: format!("postgres://postgres@127.0.0.1:{port}"), watcher, input, dir };
        let admin_url = format!("{}/postgres", server.url);
        eventually(DEADLINE, "PostgreSQL to take connections", async || {
            let log = std::fs::read_to_string(server.dir.path().join("log")).unwrap_or_default();
            if log.contains("database system is shut down") {
                return Some(Err(anyhow!("{}", log.trim().replace('\n', " "))));
            }
            PgConnection::connect(&admin_url).await.ok()?.close().await.ok().map(Ok)
        })
        .await?;
        Ok(server)
    }
}

impl Drop for OwnServer {
    fn drop(&mut self) {
        drop(self.input.get_mut().take()); // closes the pipe, so that the shell stops the server
        let _ = self.watcher.wait();
    }
}

/// Creates the folder `data` of a new server in `dir`. Only the first call runs `initdb`, because a copy is
/// much cheaper.
fn create_data(bin: &Path, dir: &Path, user: Option<User>) -> anyhow::Result<()> {
    // In memory, because nothing would delete a file at the end of the process.
    static ARCHIVE: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    let mut archive = ARCHIVE.lock();
    let mut tar = blocking_command("tar");
    tar.arg("-C").arg(dir);
    if archive.is_empty() {
        let mut initdb = blocking_command(bin.join("initdb"));
        initdb.args(["--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-locale", "--no-sync"]);
        run_as(initdb.arg("--pgdata").arg(dir.join("data")), user)?;
        *archive = run_as(tar.args(["-cf", "-", "data"]), user)?;
    } else {
        let mut tar = as_user(tar.args(["-xf", "-"]), user).current_dir("/").stdin(Stdio::piped()).spawn()?;
        tar.stdin.take().context("stdin is a pipe")?.write_all(&archive)?;
        ensure!(tar.wait()?.success(), "tar cannot copy the data of a new server");
    }
    Ok(())
}

/// Runs a program to its end, and returns its output.
fn run_as(command: &mut Command, user: Option<User>) -> anyhow::Result<Vec<u8>> {
    let output = as_user(command, user).current_dir("/").output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

/// Starts the server with a shell that restarts it for each line in the pipe, and stops it when the pipe
/// closes.
fn spawn_watched(
    bin: &Path,
    data: &Path,
    dir: &Path,
    port: u16,
    user: Option<User>,
) -> anyhow::Result<Child> {
    // SIGQUIT stops PostgreSQL at once, like a crash. It recovers at the next start.
    const WATCH: &str = r#"dir="$1"; shift
        "$@" </dev/null & server=$!
        while read -r _; do
            kill -QUIT "$server"; wait "$server"
            if [ -d "$dir/standby" ]; then rm -rf "$dir/data"; mv "$dir/standby" "$dir/data"; fi
            "$@" </dev/null & server=$!
        done
        kill -QUIT "$server"; wait "$server"; rm -rf "$dir""#;
    let mut watcher = blocking_command("sh");
    watcher.args(["-c", WATCH, "sh"]).arg(dir).arg(bin.join("postgres"));
    watcher.arg("-D").arg(data).arg("-p").arg(port.to_string()).arg("-k").arg(dir);
    let settings = [
        "listen_addresses=127.0.0.1".to_owned(),
        format!("max_connections={CONNECTIONS_MAX}"),
        "shared_buffers=64MB".to_owned(),
        // Commits still survive a server crash, but not a machine crash.
        "fsync=off".to_owned(),
        "full_page_writes=off".to_owned(),
    ];
    for setting in settings {
        watcher.arg("-c").arg(setting);
    }
    let log = std::fs::File::create(dir.join("log"))?;
    watcher.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).current_dir("/");
    as_user(&mut watcher, user).spawn().context("cannot start PostgreSQL")
}

/// Returns the URL of a server on which the tests may create databases. Other projects use
/// `TEST_DATABASE_URL`, so this variable has our prefix.
pub(crate) fn given_url() -> Option<String> {
    std::env::var("LAST_TICKET_TEST_DATABASE_URL").ok().filter(|url| !url.is_empty())
}

/// Returns the folder with the programs of the installed server.
fn installed() -> anyhow::Result<PathBuf> {
    let bin = service_kit::installed_postgres().context("PostgreSQL is not installed")?;
    for client in ["pg_basebackup", "psql"] {
        ensure!(bin.join(client).is_file(), "{} has no {client}", bin.display());
    }
    Ok(bin)
}

#[derive(Debug, Clone, Copy)]
struct User {
    uid: u32,
    gid: u32,
}

/// Returns the user `postgres` if this process runs as root.
fn server_user() -> anyhow::Result<Option<User>> {
    if tempfile::tempfile()?.metadata()?.uid() != 0 {
        return Ok(None);
    }
    let passwd = std::fs::read_to_string("/etc/passwd")?;
    let Some(line) = passwd.lines().find(|line| line.starts_with("postgres:")) else {
        bail!("PostgreSQL does not run as root, and there is no user postgres");
    };
    let mut fields = line.split(':').skip(2).map(str::parse);
    match (fields.next(), fields.next()) {
        (Some(Ok(uid)), Some(Ok(gid))) => Ok(Some(User { uid, gid })),
        _ => bail!("cannot read the line of postgres in /etc/passwd"),
    }
}

fn as_user(command: &mut Command, user: Option<User>) -> &mut Command {
    match user {
        Some(user) => command.uid(user.uid).gid(user.gid),
        None => command,
    }
}
