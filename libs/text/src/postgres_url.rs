//! Parses a `postgres://` URL into libpq keywords, as psql does.
//!
//! Such a URL differs from a web URL: it can have several hosts or none, `#` and `+` are ordinary characters,
//! and a password can contain `?`. See
//! [Connection URIs](https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNSTRING-URIS).
//!
//! Errors never quote a value: after an unencoded `/` or `@`, any value could be part of the password.

use anyhow::{Context as _, bail, ensure};
use percent_encoding::percent_decode_str;

/// The parts of a URL, not yet decoded.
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
    let Parts { server, database, query, .. } = Parts::of(server_url);
    let name =
        |prefix: &str| if prefix.is_empty() { service.to_owned() } else { format!("{prefix}_{service}") };
    let mut url = format!("{server}/{}", name(database));
    for (at, parameter) in query.into_iter().flat_map(|query| query.split('&')).enumerate() {
        url.push(if at == 0 { '?' } else { '&' });
        match parameter.split_once('=') {
            Some((key, prefix)) if decode(key).is_ok_and(|key| key == "dbname") => {
                url += &format!("{key}={}", name(prefix));
            }
            _ => url += parameter,
        }
    }
    url
}

/// Returns the keywords of a URL with their values. If a keyword repeats, the later value wins.
///
/// # Errors
/// Says which part of the URL is wrong, and how to write it.
pub fn keywords(url: &str) -> anyhow::Result<Vec<(String, String)>> {
    // A long URL in a file may have been wrapped.
    let url = url.replace(['\t', '\r', '\n'], "");
    ensure!(
        url.starts_with("postgres://") || url.starts_with("postgresql://"),
        "a URL needs // after its scheme"
    );
    let Parts { login, hosts, database, query, .. } = Parts::of(&url);
    ensure!(
        !database.contains('@'),
        "the URL has an @ after a /; write a / in a password as %2F, and an @ in the name of a database as \
         %40"
    );
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) =
        hosts.split(',').map(host_and_port).collect::<anyhow::Result<_>>()?;
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let database = database.trim_start_matches('/');

    let mut keywords = Vec::new();
    for (key, value) in
        [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)]
    {
        keywords.push((key.to_owned(), decode(value)?));
    }
    for parameter in query.unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').context(
            "a parameter of the URL has no =; in a password, write ? as %3F, & as %26 and @ as %40",
        )?;
        let key = decode(key)?;
        let value = match key.as_str() {
            // Many libraries write a space as +.
            "options" => decode(&value.replace("-c+", "-c ").replace("+-", " -"))?,
            _ => decode(value)?,
        };
        keywords.push((key, value));
    }
    Ok(keywords)
}

impl<'a> Parts<'a> {
    fn of(url: &'a str) -> Self {
        let start = url.find("://").map_or(0, |at| at + "://".len());
        let hosts_at = start + login_len(&url[start..]);
        let (server, rest) =
            url.split_at(url[hosts_at..].find(['/', '?']).map_or(url.len(), |at| hosts_at + at));
        let (path, query) = rest.split_once('?').map_or((rest, None), |(path, query)| (path, Some(query)));
        Self {
            server,
            login: url[start..hosts_at].strip_suffix('@').unwrap_or_default(),
            hosts: &server[hosts_at..],
            database: path.strip_prefix('/').unwrap_or(path),
            query,
        }
    }
}

/// Returns the length of `user:password@` at the start of a text, or 0.
fn login_len(text: &str) -> usize {
    let text = text.split('/').next().unwrap_or_default();
    let Some(first) = text.find('@') else { return 0 };
    // In `host:5432?user=a@b`, the @ belongs to a parameter.
    if let Some((hosts, query)) = text[..first].split_once('?')
        && let Some((key, _)) = query.rsplit('&').next().and_then(|parameter| parameter.split_once('='))
        && ["user", "password", "dbname", "application_name", "options"].contains(&key)
        && hosts.split(',').all(|host| host_and_port(host).is_ok())
    {
        return 0;
    }
    // No host has an @, so further ones belong to the password.
    let before_query = text[first..].split('?').next().unwrap_or_default();
    first + before_query.rfind('@').unwrap_or(0) + 1
}

/// Splits `host:port` and `[::1]:port`. Both parts can be empty.
fn host_and_port(text: &str) -> anyhow::Result<(&str, &str)> {
    let (host, port) = match text.strip_prefix('[').map(|rest| rest.split_once(']')) {
        None => text.split_once(':').unwrap_or((text, "")),
        Some(Some((host, ""))) => (host, ""),
        Some(Some((host, rest))) if rest.starts_with(':') => (host, &rest[1..]),
        Some(_) => bail!("an IPv6 address in the URL must end with ], as in [::1]:5432"),
    };
    ensure!(
        decode(port)?.bytes().all(|byte| byte.is_ascii_digit()),
        "a port in the URL is not a number; in a password, write / as %2F"
    );
    Ok((host, port))
}

fn decode(text: &str) -> anyhow::Result<String> {
    let text = percent_decode_str(text).decode_utf8().ok().filter(|text| !text.contains('\0'));
    Ok(text.context("the URL contains %00, or bytes that are not UTF-8; write a % as %25")?.into_owned())
}
