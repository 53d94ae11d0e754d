//! The shop under test: either a running one, or a temporary one started from the `last-ticket` binary next
//! to this program.
//!
//! A temporary shop uses free ports and its own data. It is killed when its [`Target`] is dropped, or when
//! this program exits for any reason. After `kill -9`, its temporary folder remains. Its PostgreSQL
//! databases remain unless the run ends with `Target::close`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Once;

use anyhow::Context as _;
use buyers::{ProcessGroup, RunId, Shop, Verdict};
use kit_output::errln;
use kit_text::input::{browser_url, with_scheme, without_password};
use kit_text::postgres_url::per_service_url;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::cli::ShopArgs;

/// `last-ticket`'s port flags, and how many ports each one takes.
const PORT_FLAGS: [(&str, usize); 7] = [
    ("--port", 1),
    ("--checkout-ports", 2),
    ("--inventory-ports", 2),
    ("--billing-ports", 2),
    ("--gateway-port", 1),
    ("--lock-client-ports", 3),
    ("--lock-peer-ports", 3),
];

/// The prefixes of the variables that a temporary shop inherits, besides [`INHERITED_SERVERS`]. They say how
/// to reach and trust servers, or belong to the system. Any other one could be a setting that makes the shop
/// differ from its description in the report.
const INHERITED_PREFIXES: [&str; 10] = [
    "PG",
    "SSL_CERT_",
    "CONSUL_HTTP_TOKEN",
    "OTEL_",
    "HOME",
    "PATH",
    "TMPDIR",
    "LD_",
    "DYLD_",
    "RUST_BACKTRACE",
];

/// Inherited variables that make a temporary shop write to external servers. They may be set for another
/// project, so we print them.
const INHERITED_SERVERS: [&str; 4] = ["REDIS_URL", "ETCD_URLS", "CONSUL_URL", "OTEL_EXPORTER_OTLP_ENDPOINT"];

/// The services that have a database.
const SERVICES: [&str; 4] = ["checkout", "inventory", "billing", "gateway"];

/// The shop under test.
#[derive(Debug)]
pub struct Target {
    /// The HTTP client for the shop.
    pub shop: Shop,
    /// A description for reports, such as "a new shop on SQLite".
    pub name: String,
    /// The same for a heading, such as "SQLite".
    pub short_name: String,
    /// `None` for a shop that was already running.
    temporary: Option<TemporaryShop>,
    /// Whether requests carry the presenter's token, which is the shop's admin password.
    has_token: bool,
}

/// What a temporary shop needs while it runs.
#[derive(Debug)]
struct TemporaryShop {
    process: Child,
    /// Kills the process when it is dropped, or when this program exits.
    _process_group: ProcessGroup,
    /// Declared later, so that it is dropped after the process group.
    _data_dir: TempDir,
    databases: Databases,
}

/// A temporary shop's PostgreSQL databases. Dropping this names those that remain.
#[derive(Debug)]
struct Databases {
    /// The URL of each one.
    urls: Vec<String>,
    /// Whether the shop became ready, and has therefore created them all.
    all_exist: bool,
}

impl Drop for Databases {
    fn drop(&mut self) {
        if !self.urls.is_empty() {
            let urls: String = self.urls.iter().map(|url| format!("\n  {}", without_password(url))).collect();
            let state = if self.all_exist { "were kept, so that you can inspect them" } else { "may remain" };
            errln!("these databases {state}:{urls}");
        }
    }
}

impl Databases {
    /// Drops each database that exists, and names those that may remain.
    async fn drop_all(mut self) {
        while let Some(url) = self.urls.last() {
            if let Err(error) = service_db::drop_postgres_database(url).await {
                errln!("cannot drop the database {}: {error:#}", without_password(url));
            }
            self.urls.pop();
        }
    }
}

impl Target {
    /// Connects to `--target`, or else starts the `last-ticket` binary next to this program.
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    pub async fn open(args: &ShopArgs) -> anyhow::Result<Self> {
        if let Some(url) = non_blank(&args.target) {
            anyhow::ensure!(
                args.lock_pass_on.is_none(),
                "--lock-pass-on-ms cannot change a running shop: start that shop with this flag"
            );
            let url = browser_url(url).map_err(anyhow::Error::msg)?;
            let url = Shop::new(&url)?.base_without_page().await;
            return Self::connect(args, &url, format!("the shop at {}", without_password(&url)), None);
        }
        let program = std::env::current_exe()?.with_file_name("last-ticket");
        anyhow::ensure!(
            program.exists(),
            "this measurement starts the program `last-ticket`, and {} does not exist. Build it with \
             `{} --bin last-ticket`, or name a running shop with --target",
            program.display(),
            service_kit::profile::cargo("build")
        );
        Self::start(args, &program).await
    }

    /// Starts a `last-ticket` program, and waits until a purchase would succeed.
    pub async fn start(args: &ShopArgs, program: &Path) -> anyhow::Result<Self> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(program);
        let is_inherited = |name: &str| {
            INHERITED_SERVERS.contains(&name)
                || INHERITED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        };
        command
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_inherited)));
        Self::start_with(args, command).await
    }

    /// Like [`Target::start`], with a command whose environment the caller has chosen.
    pub async fn start_with(args: &ShopArgs, mut command: Command) -> anyhow::Result<Self> {
        let program = PathBuf::from(command.as_std().get_program());
        let data_dir = tempfile::tempdir().context("cannot create a folder for the shop's files")?;
        command.arg("--data-dir").arg(data_dir.path());
        command.envs(args.lock_pass_on.map(|time| ("LOCK_PASS_ON_MS", time.as_millis().to_string())));

        assign_free_ports(&mut command)?;

        let servers = server_variables(args)?;
        announce_inherited_servers(&servers);
        let database_url = servers.iter().filter(|(name, _)| *name == "DATABASE_URL");
        let urls: Vec<_> =
            database_url.flat_map(|(_, url)| SERVICES.map(|service| per_service_url(url, service))).collect();
        let name = describe_temporary_shop(args, urls.first()).await?;
        // Tell the shop which variables stand for our flags, so that its errors do not blame the environment.
        let variables_from_flags: Vec<_> =
            servers.iter().map(|(name, _)| *name).chain(["LOCK_PASS_ON_MS"]).collect();
        command.env("LAST_TICKET_FROM_FLAGS", variables_from_flags.join(","));
        // Pass URLs in the environment: they may contain passwords, and other users can read a command line.
        command.envs(servers).env("RUST_LOG", "error").stdout(Stdio::piped());

        let process_group =
            ProcessGroup::new().context("cannot start /bin/sh, which stops the shop afterwards")?;
        let mut process = process_group
            .spawn(&mut command)
            .with_context(|| format!("cannot start {}", program.display()))?;

        // After Ctrl-C, this names the databases that the shop may have created by then.
        let mut databases = Databases { urls, all_exist: false };
        // The shop prints `ready URL` once it can serve purchases.
        let mut lines = BufReader::new(process.stdout.take().context("stdout is a pipe")?).lines();
        let url = loop {
            let line = lines.next_line().await?;
            let Some(line) = line else {
                // The shop has printed its own error.
                databases.drop_all().await;
                anyhow::bail!("{} ended before it was ready", program.display());
            };
            if let Some(url) = line.strip_prefix("ready ") {
                break url.to_owned();
            }
        };

        databases.all_exist = true;
        let temporary =
            TemporaryShop { process, _process_group: process_group, _data_dir: data_dir, databases };
        Self::connect(args, &url, name, Some(temporary))
    }

    /// Stops a temporary shop, and drops its databases unless the run has failed.
    pub(crate) async fn close(self, verdict: Verdict) {
        let Some(TemporaryShop { mut process, databases, .. }) = self.temporary else { return };
        // A shop that still runs would log the loss of its databases.
        let _ = process.kill().await;
        if !verdict.is_problem() {
            databases.drop_all().await;
        }
    }

    /// Whether the shop was started for this measurement.
    pub(crate) fn is_own(&self) -> bool {
        self.temporary.is_some()
    }

    /// Returns the shop's URL, or `None` if our requests carry a token or password.
    pub(crate) fn url_if_unauthenticated(&self) -> Option<&str> {
        let url = self.shop.base();
        let is_authenticated = self.has_token || without_password(url) != url;
        if is_authenticated { None } else { Some(url) }
    }

    /// Returns the profile that the shop's box office was built with, or `unknown`.
    pub(crate) async fn profile(&self) -> String {
        service_kit::profile::of_service(self.shop.http(), self.shop.base()).await
    }

    /// Returns a temporary shop's peak resident memory in megabytes. Linux only.
    pub(crate) fn peak_memory_mb(&self) -> Option<f64> {
        let pid = self.temporary.as_ref()?.process.id()?;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;

        // `VmHWM` is the resident set's high-water mark. Its "kB" are units of 1024 bytes.
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"))?;
        Some(kib.trim().parse::<f64>().ok()? * 1024.0 / 1e6)
    }

    fn connect(
        args: &ShopArgs,
        url: &str,
        short_name: String,
        temporary: Option<TemporaryShop>,
    ) -> anyhow::Result<Self> {
        let authorization = args.presenter.authorization()?;
        let has_token = authorization.is_some();
        let shop = Shop::new(url)?.authorized(authorization);
        let name =
            if temporary.is_some() { format!("a new shop on {short_name}") } else { short_name.clone() };
        Ok(Self { shop, name, short_name, temporary, has_token })
    }
}

fn assign_free_ports(command: &mut Command) -> anyhow::Result<()> {
    let ports = kit_host::free_ports(PORT_FLAGS.iter().map(|(_, count)| count).sum())?;
    let mut unassigned_ports = ports.iter().map(u16::to_string);
    for (flag, count) in PORT_FLAGS {
        let ports_of_flag: Vec<_> = unassigned_ports.by_ref().take(count).collect();
        command.args([flag, &ports_of_flag.join(",")]);
    }
    Ok(())
}

/// Returns a temporary shop's [`Target::short_name`]. Fails if its PostgreSQL server cannot be reached.
async fn describe_temporary_shop(args: &ShopArgs, database_url: Option<&String>) -> anyhow::Result<String> {
    let database = match database_url {
        None => "SQLite",
        Some(url) => match service_db::has_fsync(url).await {
            Ok(true) => "PostgreSQL",
            // Commits are then nearly free, which changes the ranking of the strategies.
            Ok(false) => "PostgreSQL with fsync=off",
            // The user probably pasted a suggested command with its redacted password.
            Err(error) if url.contains("***") => {
                anyhow::bail!("in --database-url, replace *** with the password: {error:#}")
            }
            Err(error) => match service_kit::machine::Machine::overload() {
                Some(overload) => anyhow::bail!("cannot reach PostgreSQL: {error:#}\n{overload}"),
                None => anyhow::bail!("cannot use the server of --database-url: {error:#}"),
            },
        },
    };
    let handoff = match args.lock_pass_on.map(|time| time.as_millis()) {
        None => String::new(),
        Some(0) => ", without local handoff".to_owned(),
        Some(ms) => format!(", with a {ms} ms local handoff window"),
    };
    Ok(format!("{database}{handoff}"))
}

/// Returns the environment variables that point a temporary shop at its database and lock servers.
fn server_variables(args: &ShopArgs) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut variables = Vec::new();
    if let Some(server) = non_blank(&args.database_url) {
        let server = with_scheme("postgres", server);
        anyhow::ensure!(
            server.starts_with("postgres"),
            "--database-url must name a PostgreSQL server: postgres://USER@HOST:PORT. Leave it out for SQLite"
        );
        // New databases for each shop, so that no measurement sees the data of another one.
        let name = format!("loadtest_{}", RunId::fresh());
        variables.push(("DATABASE_URL", per_service_url(&server, &name)));
    }
    variables.extend(non_blank(&args.redis_url).map(|url| ("REDIS_URL", with_scheme("redis", url))));
    variables.extend(non_blank(&args.consul_url).map(|url| ("CONSUL_URL", with_scheme("http", url))));
    if let Some(urls) = non_blank(&args.etcd_urls) {
        let urls: Vec<_> = urls.split(',').map(|url| with_scheme("http", url)).collect();
        variables.push(("ETCD_URLS", urls.join(",")));
    }
    Ok(variables)
}

/// Prints the servers that come from the environment instead of a flag, once per process.
fn announce_inherited_servers(from_flags: &[(&str, String)]) {
    static ANNOUNCED: Once = Once::new();
    ANNOUNCED.call_once(|| {
        for name in INHERITED_SERVERS {
            let is_set_by_flag = from_flags.iter().any(|(variable, _)| *variable == name);
            if !is_set_by_flag && let Some(url) = non_blank(&std::env::var(name).ok()) {
                errln!(
                    "the new shop uses the server of the environment variable {name}: {}",
                    without_password(url)
                );
            }
        }
    });
}

/// Treats a blank value as unset.
fn non_blank(url: &Option<String>) -> Option<&str> {
    url.as_deref().filter(|url| !url.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_new_database_comes_before_the_query() {
        for server in ["postgres://me@db?sslmode=require", "me@db/?sslmode=require"] {
            let args = ShopArgs { database_url: Some(server.to_owned()), ..service_kit::args::defaults() };
            let (_, url) = server_variables(&args).unwrap().remove(0);
            assert!(url.starts_with("postgres://me@db/loadtest_"), "{url}");
            assert!(url.ends_with("?sslmode=require"), "{url}");
        }
    }
}
