//! Turns the keywords of a URL, and the `PG…` variables, into the options of a connection to each host.
//!
//! Each [keyword of libpq](https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-PARAMKEYWORDS) is
//! honoured, rejected, or ignored with a warning; see [`KEYWORDS`].

use std::{collections::BTreeMap, env, net::IpAddr, path::Path, time::Duration};

use anyhow::{Context as _, bail, ensure};
use kit_text::input::without_password;
use kit_text::postgres_url;
use sqlx::ConnectOptions as _;
use sqlx_postgres::PgConnectOptions;
use tracing::subscriber::{NoSubscriber, with_default};

use self::Support::{Honoured, Ignored, Only};
use super::{password_file::Login, tls::Tls};

const DEFAULT_PORT: u16 = 5432;
/// Where psql looks for a socket by default, on Debian and elsewhere.
const SOCKET_FOLDERS: [&str; 2] = ["/var/run/postgresql", "/tmp"];

/// How this crate treats a keyword.
#[derive(Clone, Copy)]
enum Support {
    Honoured,
    /// Ignored with a warning. It affects neither the choice of server nor the connection's security.
    Ignored,
    /// Only these values are accepted. Others need a feature that the driver lacks, or select a read-only
    /// server.
    Only(&'static [&'static str]),
}

/// Each keyword, its fallback environment variable (empty if none is read), and how far it is supported.
const KEYWORDS: &[(&str, &str, Support)] = &[
    ("host", "PGHOST", Honoured),
    ("hostaddr", "PGHOSTADDR", Honoured),
    ("port", "PGPORT", Honoured),
    ("dbname", "PGDATABASE", Honoured),
    ("user", "PGUSER", Honoured),
    ("password", "PGPASSWORD", Honoured),
    ("passfile", "PGPASSFILE", Honoured),
    ("connect_timeout", "PGCONNECT_TIMEOUT", Honoured),
    // sqlx reads PGOPTIONS.
    ("options", "", Honoured),
    ("application_name", "PGAPPNAME", Honoured),
    ("fallback_application_name", "", Honoured),
    ("sslmode", "PGSSLMODE", Honoured),
    ("sslrootcert", "PGSSLROOTCERT", Honoured),
    ("sslcert", "PGSSLCERT", Honoured),
    ("sslkey", "PGSSLKEY", Honoured),
    ("client_encoding", "", Ignored),
    ("keepalives", "", Ignored),
    ("keepalives_idle", "", Ignored),
    ("keepalives_interval", "", Ignored),
    ("keepalives_count", "", Ignored),
    ("tcp_user_timeout", "", Ignored),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS", Ignored),
    ("sslcompression", "", Ignored),
    ("sslsni", "", Ignored),
    ("sslnegotiation", "", Ignored),
    ("krbsrvname", "", Ignored),
    ("gsslib", "", Ignored),
    ("gssdelegation", "", Ignored),
    ("target_session_attrs", "PGTARGETSESSIONATTRS", Only(&["any", "read-write", "primary"])),
    ("channel_binding", "PGCHANNELBINDING", Only(&["disable", "prefer"])),
    ("gssencmode", "PGGSSENCMODE", Only(&["disable", "prefer"])),
    ("replication", "", Only(&["false", "off", "no", "0"])),
    ("sslcertmode", "PGSSLCERTMODE", Only(&["allow"])),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", Only(&["TLSv1", "TLSv1.1", "TLSv1.2"])),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", Only(&["TLSv1.3"])),
    ("sslcrl", "PGSSLCRL", Only(&[])),
    ("sslcrldir", "PGSSLCRLDIR", Only(&[])),
    ("sslpassword", "", Only(&[])),
    ("requirepeer", "PGREQUIREPEER", Only(&[])),
    ("require_auth", "PGREQUIREAUTH", Only(&[])),
    ("service", "PGSERVICE", Only(&[])),
];

/// The keywords that have a value.
pub(super) struct Parameters(BTreeMap<&'static str, String>);

impl Parameters {
    /// Reads the keywords of `url`, with the environment as a fallback.
    pub(super) fn parse(url: &str) -> anyhow::Result<Self> {
        let mut parameters = Self::from_url(url)?;
        parameters.add_environment_and_validate()?;
        Ok(parameters)
    }

    /// Reads the keywords of the URL alone. A repeated keyword replaces its value, but `options` accumulate.
    fn from_url(url: &str) -> anyhow::Result<Self> {
        let mut values = BTreeMap::<_, String>::new();
        for (key, value) in postgres_url::keywords(url)? {
            let (key, value) = canonical_keyword(&key, value);
            let Some(&(key, ..)) = KEYWORDS.iter().find(|(known, ..)| *known == key) else {
                // The unknown key may be the rest of a password that contains `&`, and must then stay hidden.
                let is_shown = without_password(url).contains(&format!("{key}="));
                let name = if is_shown { key } else { "after its password; there, write & as %26" };
                bail!("the URL has an unknown parameter {name}");
            };
            match values.get_mut(key) {
                Some(earlier) if key == "options" => *earlier += &format!(" {value}"),
                _ => _ = values.insert(key, value),
            }
        }
        values.retain(|_, value| !value.is_empty());
        Ok(Self(values))
    }

    /// Takes missing keywords from their environment variables, and rejects unsupported values.
    fn add_environment_and_validate(&mut self) -> anyhow::Result<()> {
        let Self(values) = self;
        for &(key, variable, support) in KEYWORDS {
            // An error names the source of the value.
            let name = if values.contains_key(key) { key } else { variable };
            let Some(value) = values.remove(key).or_else(|| env_value(variable)) else { continue };
            match support {
                Only([]) => bail!("{name} is not supported; remove it"),
                Only(allowed) if !allowed.contains(&value.as_str()) => {
                    bail!("this value of {name} is not supported; use {}", allowed.join(" or "))
                }
                _ => _ = values.insert(key, value),
            }
        }

        if env_value("PGREQUIRESSL").is_some_and(|value| value.starts_with('1')) {
            values.entry("sslmode").or_insert_with(|| "require".to_owned());
        }
        Ok(())
    }

    /// Returns the keywords that have no effect.
    pub(super) fn unused(&self) -> Vec<&'static str> {
        let mut unused = Vec::new();
        for &(key, _, support) in KEYWORDS {
            if matches!(support, Ignored) && self.get(key).is_some() {
                unused.push(key);
            }
        }

        let checks_certificate = self.tls().is_ok_and(|tls| tls.checks_certificate());
        if self.get("sslrootcert").is_some() && !checks_certificate {
            unused.push("sslrootcert");
        }
        unused
    }

    /// Returns the connect timeout per host, if a positive one is set. As in psql, the minimum is 2 seconds.
    pub(super) fn connect_timeout(&self) -> anyhow::Result<Option<Duration>> {
        let seconds = self.get("connect_timeout").unwrap_or("0").trim().parse::<i32>();
        let seconds = seconds.ok().context("connect_timeout must be a number of seconds")?;
        if seconds <= 0 {
            return Ok(None);
        }
        Ok(Some(Duration::from_secs(seconds.max(2).unsigned_abs().into())))
    }

    /// Returns the options for each host, in their order.
    pub(super) fn hosts(&self) -> anyhow::Result<Vec<PgConnectOptions>> {
        let list = |key| self.get(key).map_or(Vec::new(), |list| list.split(',').collect());
        let names = list("host");
        let addresses = list("hostaddr");
        let ports = list("port");
        let count = names.len().max(addresses.len()).max(1);
        ensure!([0, 1, count].contains(&ports.len()), "there must be one port, or as many ports as hosts");
        ensure!(
            names.is_empty() || addresses.is_empty() || names.len() == addresses.len(),
            "host and hostaddr must have the same number of values"
        );

        let mut hosts = Vec::new();
        for index in 0..count {
            // A single port applies to all hosts.
            let port = match ports.get(index).or(ports.first()).map_or("", |port| port.trim()) {
                "" => DEFAULT_PORT,
                port => port.parse().ok().filter(|port| *port > 0).context("a port must be 1 to 65535")?,
            };
            let name = names.get(index).copied().unwrap_or_default();
            let address = parse_address(addresses.get(index).copied().unwrap_or_default())?;
            let options = self.connect_options(name, &driver_host(name, address, port)?, port)?;
            hosts.push(match address {
                Some(address) => options.hostaddr(address),
                None => options,
            });
        }
        Ok(hosts)
    }

    /// Builds the driver's options for one host. `name` is the value of the `host` keyword, which may be
    /// empty, and `host` is the result of [`driver_host`].
    fn connect_options(&self, name: &str, host: &str, port: u16) -> anyhow::Result<PgConnectOptions> {
        let user = self.get("user").map_or_else(system_user, str::to_owned);
        let database = self.get("dbname").unwrap_or(&user);

        // In the password file, the default socket is called `localhost`.
        let password_host = if SOCKET_FOLDERS.contains(&host) {
            "localhost"
        } else if name.is_empty() {
            host
        } else {
            name
        };
        let login = Login { hosts: &[password_host, host], port, database, user: &user };
        let password = match self.get("password") {
            Some(password) => Some(password.to_owned()),
            None => login.find_password(self.get("passfile"))?,
        };

        // Pass the values to the driver as a URL with one host.
        let mut url = sqlx_core::Url::parse("postgres://")?;
        url.query_pairs_mut()
            .extend_pairs([("host", host), ("port", &port.to_string()), ("user", &user)])
            .append_pair("dbname", database)
            .extend_pairs(password.map(|password| ("password", password)))
            .extend_pairs(self.get("options").map(|options| ("options", options)));
        // Without a password, the driver searches the password file, too. Logging is disabled because it
        // would log malformed lines.
        let options = with_default(NoSubscriber::new(), || PgConnectOptions::from_url(&url))?;

        let application_name = self.get("application_name").or(self.get("fallback_application_name"));
        let options = options.host(host).application_name(application_name.unwrap_or("last-ticket"));
        self.tls()?.apply(options)
    }

    fn tls(&self) -> anyhow::Result<Tls<'_>> {
        Tls::new(
            self.get("sslmode"),
            self.get("sslrootcert"),
            self.get("sslcert"),
            self.get("sslkey"),
            env::home_dir().as_deref(),
        )
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }
}

/// Parses one value of `hostaddr`, which may be empty.
fn parse_address(address: &str) -> anyhow::Result<Option<IpAddr>> {
    if address.is_empty() {
        // The driver would fill the gap from the variable, and psql would not.
        let has_variable = env_value("PGHOSTADDR").is_some_and(|value| value.parse::<IpAddr>().is_ok());
        ensure!(!has_variable, "hostaddr has an empty value; fill it in, or unset PGHOSTADDR");
        return Ok(None);
    }
    address.parse().ok().context("hostaddr must be an IP address").map(Some)
}

/// Returns the name, the address or the socket folder of a host. With an `address`, the driver connects to
/// that, and needs the name only to verify the server's certificate.
fn driver_host(name: &str, address: Option<IpAddr>, port: u16) -> anyhow::Result<String> {
    if let Some(address) = address
        && (name.is_empty() || name.starts_with(['/', '@']))
    {
        return Ok(address.to_string());
    }
    ensure!(
        !name.starts_with('@'),
        "abstract sockets are not supported; use the folder that contains the socket file"
    );
    if !name.is_empty() {
        return Ok(name.to_owned());
    }

    // Without a host, prefer a local socket to TCP.
    let has_socket = |folder: &&str| Path::new(&format!("{folder}/.s.PGSQL.{port}")).exists();
    let local = SOCKET_FOLDERS.into_iter().find(has_socket).unwrap_or("localhost");
    Ok(local.to_owned())
}

/// Maps libpq's alternative keywords to `sslmode`.
fn canonical_keyword(key: &str, value: String) -> (&str, String) {
    match (key, value.as_str()) {
        ("ssl", "true") => ("sslmode", "require".to_owned()),
        ("requiressl", flag) if flag.starts_with('1') => ("sslmode", "require".to_owned()),
        ("requiressl", _) => ("sslmode", "prefer".to_owned()),
        _ => (key, value),
    }
}

/// Reads an environment variable. An empty one counts as not set.
fn env_value(variable: &str) -> Option<String> {
    env::var(variable).ok().filter(|value| !value.is_empty())
}

/// Returns the operating system's user name, which is the default role.
fn system_user() -> String {
    match PgConnectOptions::new_without_pgpass().get_username() {
        // The driver returns an empty name if PGUSER is set but empty.
        "" => env_value("USER").unwrap_or_default(),
        user => user.to_owned(),
    }
}
