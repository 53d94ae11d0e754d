//! Rejects requests that a malicious web page could send through a browser on this machine or network.
//!
//! | attack | stopped by |
//! |---|---|
//! | DNS rebinding: the host name of the page resolves to this service | `Host` must be `localhost`, an IP address or an allowed name |
//! | cross-site writes: a browser sends forms to any site | `Sec-Fetch-Site` must be `same-origin` or `none`; unless it is `same-origin`, `Origin` must be this service or its public URL |
//!
//! An IP address is always accepted: a rebinding page needs a name that its owner controls. Programs other
//! than browsers send neither `Origin` nor `Sec-Fetch-Site`, and are not affected.

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use std::net::IpAddr;

use crate::serving::problem::{self, Problem};

/// Gives only an example URL, because a proxy may hide the scheme and the port that the browser uses.
const PUBLIC_URL_ADVICE: &str = "If you use your own tunnel or proxy, restart the server with its URL, as \
    in --public-url https://talk.example. With Docker Compose, set PUBLIC_URL.";

/// The host names by which clients may call a service.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Hosts {
    /// Host names to accept besides localhost and IP addresses, comma-separated. *.example.org matches all
    /// subdomains
    #[arg(long, env = "ALLOWED_HOSTS", value_delimiter = ',', value_name = "NAMES", value_parser = read_name)]
    allowed_hosts: Vec<String>,

    /// Whether the service has the flag `--public-url`, which the error for an unknown name then suggests.
    #[arg(skip)]
    offers_public_url: bool,

    /// Scheme, host and port of the service's own page, as browsers see it through a proxy.
    #[arg(skip)]
    public_origin: Option<String>,
}

impl Hosts {
    /// For a service with the flag `--public-url`. Allows the host of that URL, and writes from pages at that
    /// URL.
    #[must_use]
    pub fn with_public_url(mut self, url: Option<&str>) -> Self {
        let url = url.and_then(|url| reqwest::Url::parse(url).ok());
        self.allowed_hosts.extend(url.as_ref().and_then(|url| url.domain()).map(str::to_owned));
        let public_origin = url.map(|url| url.origin().ascii_serialization());
        Self { offers_public_url: true, public_origin, ..self }
    }

    /// Returns the allowed names, without `localhost`.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let names = self.allowed_hosts.iter().map(|typed| host_of(typed));
        names.filter(|name| !name.is_empty() && !name.eq_ignore_ascii_case("localhost"))
    }

    /// Also allows the host of `host:port`.
    #[must_use]
    pub fn and(mut self, address: &str) -> Self {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.allowed_hosts.push(host.to_owned());
        self
    }

    /// Rejects a request with 400, 403 or 421 if another site's page may have sent it.
    pub(crate) fn check(&self, method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
        let mut hosts = headers.get_all(header::HOST).iter();
        let (Some(host), None) = (hosts.next(), hosts.next()) else {
            return Err(Problem::invalid("", "a request must have exactly one Host header"));
        };
        let host = Authority::try_from(host.as_bytes())
            .map_err(|_| Problem::invalid("", "the Host header is not host:port"))?;
        if !self.allows(host.host()) {
            let advice = self.advice(host.host());
            return Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "unknown-host").detail(advice));
        }
        if !method.is_safe() && is_cross_site(headers, &host, self.public_origin.as_deref()) {
            let advice = if self.offers_public_url {
                PUBLIC_URL_ADVICE
            } else {
                "A proxy must forward the Host header."
            };
            return Err(Problem::new(StatusCode::FORBIDDEN, "cross-site-request")
                .detail(format!("Cross-origin writes are not allowed. {advice}")));
        }
        Ok(())
    }

    /// Says how to allow an unknown name.
    fn advice(&self, name: &str) -> String {
        if self.offers_public_url {
            format!("The host name {name} is not allowed. {PUBLIC_URL_ADVICE}")
        } else {
            format!(
                "the host name {name:?} is not allowed; add it to this service's --allowed-hosts or \
                 ALLOWED_HOSTS"
            )
        }
    }

    fn allows(&self, host: &str) -> bool {
        let literal = host.trim_start_matches('[').trim_end_matches(']');
        host.eq_ignore_ascii_case("localhost")
            || literal.parse::<IpAddr>().is_ok()
            || self.allowed_hosts.iter().any(|allowed| matches(host_of(allowed), host))
    }
}

/// Returns the response for a rejected request. A browser that opens an unknown host name gets plain text
/// instead of JSON.
pub(crate) fn refusal(why: Problem, headers: &HeaderMap, path: &str) -> Response {
    let is_page =
        headers.get(header::ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    match &why.detail {
        Some(detail) if is_page && why.slug == "unknown-host" => (why.status, detail.clone()).into_response(),
        _ => problem::complete(why.into_response(), path),
    }
}

/// Rejects a pattern that would match nothing, or everything.
fn read_name(typed: &str) -> Result<String, &'static str> {
    let name = host_of(typed);
    let domain = name.strip_prefix("*.").or_else(|| name.strip_prefix('.'));
    match domain == Some("") || domain.unwrap_or(name).contains('*') {
        true => Err("expected full host names, or *.example.org for all subdomains"),
        false => Ok(typed.to_owned()),
    }
}

/// `*.a.example` matches all subdomains. `.a.example` also matches the domain itself, as in Django, which
/// reads the same variable.
fn matches(allowed: &str, host: &str) -> bool {
    let allowed = allowed.to_ascii_lowercase();
    let host = host.to_ascii_lowercase();
    match allowed.strip_prefix('*') {
        Some(ending) => ending.starts_with('.') && host.ends_with(ending),
        None if allowed.starts_with('.') => format!(".{host}").ends_with(&allowed),
        None => host == allowed,
    }
}

/// Returns the name in `shop.example`, `shop.example:8080` or `https://shop.example/`.
fn host_of(typed: &str) -> &str {
    let rest = typed.split_once("://").map_or(typed, |(_, rest)| rest);
    rest.split([':', '/']).next().unwrap_or(rest).trim()
}

fn is_cross_site(headers: &HeaderMap, host: &Authority, public_origin: Option<&str>) -> bool {
    let from_host = |origin: &str| {
        // Safari before 16.4 sends no `Sec-Fetch-Site`, and no browser sends it over plain HTTP.
        Some(origin) == public_origin
            || origin.split_once("://").is_some_and(|(_, origin)| origin.eq_ignore_ascii_case(host.as_str()))
    };
    let foreign_origin =
        headers.get_all(header::ORIGIN).iter().any(|origin| !origin.to_str().is_ok_and(from_host));
    let foreign_site = headers
        .get_all("sec-fetch-site")
        .iter()
        .any(|site| site.as_bytes() != b"same-origin" && site.as_bytes() != b"none");
    // Behind a proxy, `Host` may be the address of this service and `Origin` that of the proxy. So trust this
    // header, which only the browser can set.
    let is_same_origin = headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin");
    foreign_site || foreign_origin && !is_same_origin
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    /// Returns the rejection's status, or 200.
    fn status(method: Method, headers: &[(&'static str, &'static str)]) -> u16 {
        let hosts = Hosts::default().and("Shop.example:8080");
        let headers = headers
            .iter()
            .map(|&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
            .collect();
        hosts.check(&method, &headers).map_or_else(|problem| problem.status.as_u16(), |()| 200)
    }

    #[test]
    fn a_service_accepts_its_own_names_and_addresses_only() {
        for good in
            ["localhost", "LOCALHOST:8080", "127.0.0.1:8080", "[::1]:8080", "10.0.0.7", "shop.example"]
        {
            assert_eq!(status(Method::GET, &[("host", good)]), 200, "{good}");
        }
        for foreign in
            ["evil.example", "evil.example:8080", "localhost.evil.example", "127.0.0.1.evil.example"]
        {
            assert_eq!(status(Method::GET, &[("host", foreign)]), 421, "{foreign}");
        }
        assert_eq!(status(Method::GET, &[]), 400);
        assert_eq!(status(Method::GET, &[("host", "")]), 400);
        assert_eq!(status(Method::GET, &[("host", "localhost"), ("host", "localhost")]), 400);
    }

    #[test]
    fn the_page_can_write_through_a_proxy_that_replaces_the_host() {
        let from =
            |site| [("host", "127.0.0.1:8080"), ("origin", "https://shop.example"), ("sec-fetch-site", site)];
        assert_eq!(status(Method::POST, &from("same-origin")), 200);
        assert_eq!(status(Method::POST, &from("cross-site")), 403);
    }

    #[test]
    fn an_allowed_name_may_be_written_as_an_address() {
        for typed in [" shop.example", "shop.example:8080", "https://shop.example/"] {
            assert!(
                Hosts { allowed_hosts: vec![typed.to_owned()], ..Hosts::default() }.allows("shop.example"),
                "{typed}"
            );
        }
    }

    #[test]
    fn a_pattern_matches_the_names_below_its_domain_or_is_refused() {
        let hosts = ["a.t.example", "A.b.T.example", "t.example", "evilt.example", "a.t.example.evil"];
        for (typed, allowed) in [("*.t.example", 2), ("https://*.T.example/", 2), (".t.example", 3)] {
            let pattern = Hosts { allowed_hosts: vec![read_name(typed).unwrap()], ..Hosts::default() };
            let matched: Vec<_> = hosts.into_iter().filter(|host| pattern.allows(host)).collect();
            assert_eq!(matched, hosts[..allowed], "{typed}");
        }
        for wrong in ["*", "*.", ".", "*t.example", "a-*.example", "*.*.example"] {
            assert!(read_name(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_page_of_another_site_cannot_write() {
        let host = ("host", "127.0.0.1:8080");
        for (name, value, write) in [
            ("origin", "http://127.0.0.1:8080", 200),
            ("origin", "http://127.0.0.1:9000", 403),
            ("origin", "https://evil.example", 403),
            ("origin", "null", 403),
            ("sec-fetch-site", "same-origin", 200),
            ("sec-fetch-site", "none", 200),
            ("sec-fetch-site", "same-site", 403),
            ("sec-fetch-site", "cross-site", 403),
        ] {
            assert_eq!(status(Method::POST, &[host, (name, value)]), write, "{name}: {value}");
            assert_eq!(status(Method::DELETE, &[host, (name, value)]), write, "{name}: {value}");
            assert_eq!(status(Method::GET, &[host, (name, value)]), 200, "{name}: {value}");
        }
    }
}
