//! [`OwnServer`]: a temporary PostgreSQL server, made with the programs that are installed on this computer.
//!
//! It has no TCP port, only a socket in a private folder, so it needs no password. A shell starts it, and waits for the end
//! of a pipe. The kernel closes that pipe however the lab ends, and the shell then stops the server and deletes the folder.
//! A `Tether` would not do: a server that gets `kill -9` leaves its folder and its shared memory behind.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use sqlx::ConnectOptions as _;
use sqlx_postgres::{PgConnectOptions, PgConnection, PgSslMode};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// Where packages put a server that is not in the `PATH`: a folder, and how the name of each version in it begins.
const PACKAGES: [(&str, &str); 6] = [
    ("/usr/lib/postgresql", ""),
    ("/usr", "pgsql-"),
    ("/opt/homebrew/opt", "postgresql"),
    ("/usr/local/opt", "postgresql"),
    ("/home/linuxbrew/.linuxbrew/opt", "postgresql"),
    ("/Applications/Postgres.app/Contents/Versions", ""),
];

/// Prints `ready` if the server runs, and closes its output in any case.
const WATCH: &str = r#"bin=$1 folder=$2
    trap '"$bin/pg_ctl" stop -D "$folder/data" -m immediate >&2; command -p rm -rf "$folder"' EXIT
    trap exit HUP INT PIPE TERM
    "$bin/initdb" -D "$folder/data" -U postgres -A trust -E UTF8 --no-locale --no-sync </dev/null >/dev/null &&
        "$bin/pg_ctl" start -D "$folder/data" -s -w -o "-h '' -k . -p 5432 -F" </dev/null >&2 && printf ready
    exec >/dev/null
    read -r line"#;
const WITHIN: Duration = Duration::from_secs(120);

/// Returns the folder with the programs of a server: that of the `PATH`, or else the newest of a package.
pub(super) fn find() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let packages = PACKAGES.into_iter().flat_map(|(folder, prefix)| versions(Path::new(folder), prefix));
    std::env::split_paths(&path).chain(packages).find(|bin| has_server(bin))
}

/// Returns the `bin` of each version, the newest first.
fn versions(folder: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| name.starts_with(prefix));
    names.sort_by_key(|name| name.split(|c: char| !c.is_ascii_digit()).find_map(|it| it.parse::<u32>().ok()));
    names.iter().rev().map(|name| folder.join(name).join("bin")).collect()
}

/// A package for clients can have `initdb` without `postgres`.
fn has_server(bin: &Path) -> bool {
    bin.is_absolute() && ["initdb", "pg_ctl", "postgres"].iter().all(|program| bin.join(program).is_file())
}

pub(super) struct OwnServer {
    watcher: Child,
    folder: TempDir,
}

impl OwnServer {
    /// Starts a server, and opens three connections to it.
    pub(super) async fn start(bin: &Path) -> anyhow::Result<(Self, [PgConnection; 3])> {
        let mut server = Self::spawn(bin)?;
        match timeout(WITHIN, server.connect()).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(connections) => Ok((server, connections)),
            Err(error) => {
                server.stop().await;
                Err(error)
            }
        }
    }

    /// Waits until the server and its folder are gone.
    pub(super) async fn stop(mut self) {
        drop(self.watcher.stdin.take());
        let _ = timeout(WITHIN, self.watcher.wait()).await;
    }

    fn spawn(bin: &Path) -> anyhow::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("lab-13-").permissions(private).tempdir()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCH, "sh"]).arg(bin).arg(folder.path()).current_dir("/");
        // Variables such as PGDATA belong to the user's own server.
        shell.env_clear().env("LC_ALL", "C");
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(folder.path().join("log"))?);
        if folder.path().metadata()?.uid() == 0 {
            let ids = ["postgres", "nobody"].into_iter().find_map(|user| id("-u", user).zip(id("-g", user)));
            let (user, group) = ids.context("it does not run as root, and there is no user postgres")?;
            chown(folder.path(), Some(user), Some(group))?;
            shell.uid(user).gid(group);
        }
        // In its own group, Ctrl-C does not interrupt it while it cleans up.
        let watcher = shell.process_group(0).spawn()?;
        Ok(Self { watcher, folder })
    }

    async fn connect(&mut self) -> anyhow::Result<[PgConnection; 3]> {
        let mut said = String::new();
        self.watcher.stdout.take().context("the output is a pipe")?.read_to_string(&mut said).await?;
        if said != "ready" {
            bail!("{}", fs::read_to_string(self.folder.path().join("log"))?.trim());
        }
        let server =
            PgConnectOptions::new_without_pgpass().socket(self.folder.path().join("data")).port(5432);
        let server = server.username("postgres").database("postgres").ssl_mode(PgSslMode::Disable);
        Ok([server.connect().await?, server.connect().await?, server.connect().await?])
    }
}

fn id(flag: &str, user: &str) -> Option<u32> {
    let output = std::process::Command::new("/usr/bin/id").args([flag, user]).output().ok()?;
    String::from_utf8_lossy(&output.stdout).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_package_with_a_whole_server_is_chosen() {
        let folder = tempfile::tempdir().unwrap();
        let all = ["initdb", "pg_ctl", "postgres"];
        for (name, programs) in
            [("postgresql@9.6", 3), ("postgresql@17", 3), ("postgresql@18", 2), ("x@20", 3)]
        {
            let bin = folder.path().join(name).join("bin");
            fs::create_dir_all(&bin).unwrap();
            all[..programs].iter().for_each(|program| fs::write(bin.join(program), "").unwrap());
        }
        let found = versions(folder.path(), "postgresql").into_iter().find(|bin| has_server(bin));
        assert_eq!(found, Some(folder.path().join("postgresql@17/bin")));
    }
}
