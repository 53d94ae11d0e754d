//! [`OwnServer`]: a temporary PostgreSQL server, run from the locally installed binaries.
//!
//! It has no TCP port, only a socket in a private folder, so it needs no password. A shell starts it, and
//! waits for EOF on a pipe. The kernel closes that pipe however the lab exits, and the shell then stops the
//! server and deletes the folder. A `ProcessGroup`, which kills the labs' other child processes, would not
//! do: after `kill -9`, a server leaves its folder and shared memory behind.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use sqlx::ConnectOptions as _;
use sqlx_postgres::{PgConnectOptions, PgConnection, PgSslMode};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// The supervising shell script. It prints `ready` if the server starts, and closes stdout either way.
/// The server's options turn off TCP (`-h ''`) and fsync (`-F`), and put the socket in `data` (`-k .`).
const SUPERVISOR_SCRIPT: &str = r#"bin=$1 folder=$2
    trap '"$bin/pg_ctl" stop -D "$folder/data" -m immediate >&2; command -p rm -rf "$folder"' EXIT
    trap exit HUP INT PIPE TERM
    "$bin/initdb" -D "$folder/data" -U postgres -A trust -E UTF8 --no-locale --no-sync </dev/null >/dev/null &&
        "$bin/pg_ctl" start -D "$folder/data" -s -w -o "-h '' -k . -p 5432 -F" </dev/null >&2 && printf ready
    exec >/dev/null
    read -r line"#;
/// How long the server may take to start, or to stop.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct OwnServer {
    /// The shell that runs [`SUPERVISOR_SCRIPT`]. Closing its stdin stops the server.
    supervisor: Child,
    folder: TempDir,
}

impl OwnServer {
    /// Starts a server, and opens three connections to it.
    pub(super) async fn start(bin_dir: &Path) -> anyhow::Result<(Self, [PgConnection; 3])> {
        let mut server = Self::spawn(bin_dir)?;
        match timeout(TIMEOUT, server.connect()).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(connections) => Ok((server, connections)),
            Err(error) => {
                server.stop().await;
                Err(error)
            }
        }
    }

    /// Waits until the server and its folder are gone.
    pub(super) async fn stop(mut self) {
        drop(self.supervisor.stdin.take());
        let _ = timeout(TIMEOUT, self.supervisor.wait()).await;
    }

    /// Spawns the supervisor. `bin_dir` contains `initdb` and `pg_ctl`.
    fn spawn(bin_dir: &Path) -> anyhow::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("lab-13-").permissions(private).tempdir()?;

        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SUPERVISOR_SCRIPT, "sh"]).arg(bin_dir).arg(folder.path()).current_dir("/");
        // Variables such as PGDATA belong to the user's own server.
        shell.env_clear().env("LC_ALL", "C");
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(folder.path().join("log"))?);

        // PostgreSQL refuses to run as root. The owner of the new folder is the user of this process.
        let is_root = folder.path().metadata()?.uid() == 0;
        if is_root {
            let ids = ["postgres", "nobody"]
                .into_iter()
                .find_map(|user| look_up_id("-u", user).zip(look_up_id("-g", user)));
            let (user, group) = ids.context("it does not run as root, and there is no user postgres")?;
            chown(folder.path(), Some(user), Some(group))?;
            shell.uid(user).gid(group);
        }

        // A separate process group keeps Ctrl-C from interrupting the cleanup.
        let supervisor = shell.process_group(0).spawn()?;
        Ok(Self { supervisor, folder })
    }

    /// Waits until the server is ready, and connects. If it did not start, the error contains its log.
    async fn connect(&mut self) -> anyhow::Result<[PgConnection; 3]> {
        let mut stdout = self.supervisor.stdout.take().context("the output is a pipe")?;
        let mut output = String::new();
        stdout.read_to_string(&mut output).await?;
        if output != "ready" {
            bail!("{}", fs::read_to_string(self.folder.path().join("log"))?.trim());
        }

        // The port only selects the socket's file name, and must match the script.
        let options = PgConnectOptions::new_without_pgpass()
            .socket(self.folder.path().join("data"))
            .port(5432)
            .username("postgres")
            .database("postgres")
            .ssl_mode(PgSslMode::Disable);
        Ok([options.connect().await?, options.connect().await?, options.connect().await?])
    }
}

/// Returns a user's id (`-u`) or group id (`-g`), or `None` if the lookup fails.
fn look_up_id(flag: &str, user: &str) -> Option<u32> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let output = std::process::Command::new("/usr/bin/id").args([flag, user]).output().ok()?;
    String::from_utf8_lossy(&output.stdout).trim().parse().ok()
}
