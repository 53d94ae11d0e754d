//! Parses a `postgres://` URL into libpq keywords, as psql does.
//!
//! Such a URL differs from a web URL: it can have several hosts or none, `#` and `+` are ordinary characters,
//! and a password can contain `?`. See
//! [Connection URIs](https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNSTRING-URIS).
//!
//! Errors never quote a value: after an unencoded `/` or `@`, any value could be part of the password.

use anyhow::{Context as _, bail, ensure};
use percent_encoding::percent_decode_str;

/// The parts of `postgres://login@hosts/database?query`, not yet percent-decoded.
struct Parts<'a> {
    /// Everything before the database: the scheme, `login` and `hosts`.
    server: &'a str,
    login: &'a str,
    hosts: &'a str,
    database: &'a str,
    query: Option<&'a str>,
}

/// Returns the URL of a service's database. A database name in the server's URL becomes a prefix:
/// `postgres://h/demo` + `inventory` → `postgres://h/demo_inventory`; `postgres://h` →
/// `postgres://h/inventory`.
pub fn per_service_url(server_url: &str, service: &str) -> String {
    let Parts { server, database, query, .. } = Parts::split(server_url);
    let database_name =
        |prefix: &str| if prefix.is_empty() { service.to_owned() } else { format!("{prefix}_{service}") };
    let mut url = format!("{server}/{}", database_name(database));
    let Some(query) = query else { return url };

    // A `dbname` parameter overrides the path, so it needs the same change.
    for (index, parameter) in query.split('&').enumerate() {
        url.push(if index == 0 { '?' } else { '&' });
        match parameter.split_once('=') {
            Some((key, prefix)) if decode(key).is_ok_and(|key| key == "dbname") => {
                url += &format!("{key}={}", database_name(prefix));
            }
            _ => url += parameter,
        }
    }
    url
}

/// Returns a URL's keywords and values, in order. If a keyword repeats, the caller should use the last value.
///
/// # Errors
/// The URL is malformed. The message says which part, and how to write it.
pub fn keywords(url: &str) -> anyhow::Result<Vec<(String, String)>> {
    // A URL from a file can end with a line break, which must not become part of the database's name.
    let url = url.replace(['\t', '\r', '\n'], "");
    ensure!(
        url.starts_with("postgres://") || url.starts_with("postgresql://"),
        "a URL needs // after its scheme"
    );
    let Parts { login, hosts, database, query, .. } = Parts::split(&url);
    ensure!(
        !database.contains('@'),
        "the URL has an @ after a /; write a / in a password as %2F, and an @ in the name of a database as \
         %40"
    );

    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    // libpq takes the hosts and their ports as two parallel lists.
    let (hosts, ports): (Vec<_>, Vec<_>) =
        hosts.split(',').map(split_host_port).collect::<anyhow::Result<_>>()?;
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let database = database.trim_start_matches('/');

    let mut keywords = Vec::new();
    let fields =
        [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
    for (key, value) in fields {
        keywords.push((key.to_owned(), decode(value)?));
    }
    for parameter in query.unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty()) {
        keywords.push(parse_parameter(parameter)?);
    }
    Ok(keywords)
}

impl<'a> Parts<'a> {
    fn split(url: &'a str) -> Self {
        let login_start = url.find("://").map_or(0, |index| index + "://".len());
        let hosts_start = login_start + login_len(&url[login_start..]);
        let hosts_end = url[hosts_start..].find(['/', '?']).map_or(url.len(), |offset| hosts_start + offset);

        let (server, rest) = url.split_at(hosts_end);
        let (path, query) = match rest.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (rest, None),
        };
        Self {
            server,
            login: url[login_start..hosts_start].strip_suffix('@').unwrap_or_default(),
            hosts: &server[hosts_start..],
            database: path.strip_prefix('/').unwrap_or(path),
            query,
        }
    }
}

/// Splits and decodes one `key=value` pair of the query.
fn parse_parameter(parameter: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = parameter
        .split_once('=')
        .context("a parameter of the URL has no =; in a password, write ? as %3F, & as %26 and @ as %40")?;
    Ok((decode(key)?, decode(value)?))
}

/// Returns the length of `user:password@` at the start of a text, or 0.
fn login_len(text: &str) -> usize {
    let before_path = text.split('/').next().unwrap_or_default();
    let Some(first_at_sign) = before_path.find('@') else { return 0 };
    if ends_in_parameter_value(&before_path[..first_at_sign]) {
        return 0;
    }

    // No host has an @, so the login ends at the last one before the query.
    let up_to_query = before_path[first_at_sign..].split('?').next().unwrap_or_default();
    let last_at_sign = first_at_sign + up_to_query.rfind('@').unwrap_or(0);
    last_at_sign + 1
}

/// Whether a text has the form `host:5432?user=a`. An `@` after it belongs to the parameter, not to a login.
fn ends_in_parameter_value(text: &str) -> bool {
    /// The parameters whose values may contain an `@`.
    const FREE_TEXT_KEYS: [&str; 5] = ["user", "password", "dbname", "application_name", "options"];

    let Some((hosts, query)) = text.split_once('?') else { return false };
    let last_parameter = query.rsplit('&').next().unwrap_or_default();
    let Some((key, _)) = last_parameter.split_once('=') else { return false };
    FREE_TEXT_KEYS.contains(&key) && hosts.split(',').all(|host| split_host_port(host).is_ok())
}

/// Splits `host:port` and `[::1]:port`. Both parts can be empty.
fn split_host_port(text: &str) -> anyhow::Result<(&str, &str)> {
    let (host, port) = if let Some(after_bracket) = text.strip_prefix('[') {
        match after_bracket.split_once(']') {
            Some((host, "")) => (host, ""),
            Some((host, rest)) if rest.starts_with(':') => (host, &rest[1..]),
            _ => bail!("an IPv6 address in the URL must end with ], as in [::1]:5432"),
        }
    } else {
        text.split_once(':').unwrap_or((text, ""))
    };
    ensure!(
        decode(port)?.bytes().all(|byte| byte.is_ascii_digit()),
        "a port in the URL is not a number; in a password, write / as %2F"
    );
    Ok((host, port))
}

/// Percent-decodes a part of the URL.
fn decode(text: &str) -> anyhow::Result<String> {
    let decoded = percent_decode_str(text)
        .decode_utf8()
        .ok()
        .filter(|decoded| !decoded.contains('\0'))
        .context("the URL contains %00, or bytes that are not UTF-8; write a % as %25")?;
    Ok(decoded.into_owned())
}
