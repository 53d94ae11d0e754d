//! Rejects requests that a malicious web page could send through a browser on this machine or network.
//!
//! | attack | stopped by |
//! |---|---|
//! | DNS rebinding: the host name of the page resolves to this service | `Host` must be `localhost`, an IP address or an allowed name |
//! | cross-site writes: a browser sends forms to any site | `Sec-Fetch-Site` must be `same-origin` or `none`; unless it is `same-origin`, `Origin` must be this service or its public URL |
//!
//! An IP address is always accepted: a rebinding page needs a name that its owner controls. Programs other
//! than browsers send neither `Origin` nor `Sec-Fetch-Site`, so only the `Host` check affects them.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};

use service_core::problem;
use service_core::problem::Problem;

/// Gives only an example URL, because a proxy may hide the scheme and the port that the browser uses.
const PUBLIC_URL_ADVICE: &str = "If you use your own tunnel or proxy, restart the server with its URL, as \
    in --public-url https://talk.example. With Docker Compose, set PUBLIC_URL.";

/// The host names by which clients may call a service.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Hosts {
    /// Host names to accept besides localhost and IP addresses, comma-separated. *.example.org matches all
    /// subdomains
    #[arg(
        long,
        env = "ALLOWED_HOSTS",
        value_delimiter = ',',
        value_name = "NAMES",
        value_parser = parse_entry
    )]
    allowed_hosts: Vec<String>,

    /// Whether the service has the flag `--public-url`, which the error for an unknown name then suggests.
    #[arg(skip)]
    offers_public_url: bool,

    /// Scheme, host and port of the service's own page, as browsers see it through a proxy.
    #[arg(skip)]
    public_origin: Option<String>,
}

impl Hosts {
    /// Applies the `--public-url` flag: allows that URL's host, and accepts write requests from its origin.
    #[must_use]
    pub fn with_public_url(mut self, url: Option<&str>) -> Self {
        let url = url.and_then(|url| reqwest::Url::parse(url).ok());
        if let Some(domain) = url.as_ref().and_then(|url| url.domain()) {
            self.allowed_hosts.push(domain.to_owned());
        }
        let public_origin = url.map(|url| url.origin().ascii_serialization());
        Self { offers_public_url: true, public_origin, ..self }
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
            let advice = self.unknown_host_advice(host.host());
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

    fn unknown_host_advice(&self, name: &str) -> String {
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
        // An IPv6 address is written in brackets.
        let unbracketed = host.trim_start_matches('[').trim_end_matches(']');
        host.eq_ignore_ascii_case("localhost")
            || unbracketed.parse::<IpAddr>().is_ok()
            || self.allowed_hosts.iter().any(|allowed| matches_pattern(host_of(allowed), host))
    }
}

/// Returns the response for a rejected request. A browser that opens an unknown host name gets plain text
/// instead of JSON.
pub(crate) fn rejection_response(problem: Problem, headers: &HeaderMap, path: &str) -> Response {
    let wants_html =
        headers.get(header::ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    match &problem.detail {
        Some(detail) if wants_html && problem.slug == "unknown-host" => {
            (problem.status, detail.clone()).into_response()
        }
        _ => problem::add_instance(problem.into_response(), path),
    }
}

/// Parses an entry of `--allowed-hosts`. Rejects a pattern that would match nothing, or everything.
fn parse_entry(entry: &str) -> Result<String, &'static str> {
    let name = host_of(entry);
    let domain = name.strip_prefix("*.").or_else(|| name.strip_prefix('.'));
    let has_empty_domain = domain == Some("");
    let has_misplaced_wildcard = domain.unwrap_or(name).contains('*');
    if has_empty_domain || has_misplaced_wildcard {
        return Err("expected full host names, or *.example.org for all subdomains");
    }
    Ok(entry.to_owned())
}

/// `*.a.example` matches all subdomains. `.a.example` also matches the domain itself, as in Django, which
/// reads the same variable.
fn matches_pattern(allowed: &str, host: &str) -> bool {
    let allowed = allowed.to_ascii_lowercase();
    let host = host.to_ascii_lowercase();
    match allowed.strip_prefix('*') {
        Some(suffix) => suffix.starts_with('.') && host.ends_with(suffix),
        None if allowed.starts_with('.') => format!(".{host}").ends_with(&allowed),
        None => host == allowed,
    }
}

/// Returns the name in `shop.example`, `shop.example:8080` or `https://shop.example/`.
fn host_of(entry: &str) -> &str {
    let rest = entry.split_once("://").map_or(entry, |(_, rest)| rest);
    rest.split([':', '/']).next().unwrap_or(rest).trim()
}

/// Whether the browser's headers show that a page of another origin sent the request.
fn is_cross_site(headers: &HeaderMap, host: &Authority, public_origin: Option<&str>) -> bool {
    let fetch_sites = headers.get_all("sec-fetch-site");
    if fetch_sites.iter().any(|site| site != "same-origin" && site != "none") {
        return true;
    }
    // Behind a proxy, `Host` may be the address of this service and `Origin` that of the proxy. So trust this
    // header, which only the browser can set.
    if headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin") {
        return false;
    }

    // Otherwise `Origin` decides: Safari before 16.4 sends no `Sec-Fetch-Site`, and browsers omit it over
    // plain HTTP, except to localhost.
    let is_own_origin = |origin: &str| {
        Some(origin) == public_origin
            || origin.split_once("://").is_some_and(|(_, origin)| origin.eq_ignore_ascii_case(host.as_str()))
    };
    headers.get_all(header::ORIGIN).iter().any(|origin| !origin.to_str().is_ok_and(is_own_origin))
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
        match hosts.check(&method, &headers) {
            Ok(()) => 200,
            Err(problem) => problem.status.as_u16(),
        }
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
        let headers_from =
            |site| [("host", "127.0.0.1:8080"), ("origin", "https://shop.example"), ("sec-fetch-site", site)];
        assert_eq!(status(Method::POST, &headers_from("same-origin")), 200);
        assert_eq!(status(Method::POST, &headers_from("cross-site")), 403);
    }

    #[test]
    fn an_allowed_name_may_be_written_as_an_address() {
        for entry in [" shop.example", "shop.example:8080", "https://shop.example/"] {
            let hosts = Hosts { allowed_hosts: vec![entry.to_owned()], ..Hosts::default() };
            assert!(hosts.allows("shop.example"), "{entry}");
        }
    }

    #[test]
    fn a_pattern_matches_the_names_below_its_domain_or_is_refused() {
        let hosts = ["a.t.example", "A.b.T.example", "t.example", "evilt.example", "a.t.example.evil"];
        let subdomains = &hosts[..2];
        let domain_and_subdomains = &hosts[..3];
        let cases = [
            ("*.t.example", subdomains),
            ("https://*.T.example/", subdomains),
            (".t.example", domain_and_subdomains),
        ];
        for (entry, expected) in cases {
            let pattern = Hosts { allowed_hosts: vec![parse_entry(entry).unwrap()], ..Hosts::default() };
            let matched: Vec<_> = hosts.into_iter().filter(|host| pattern.allows(host)).collect();
            assert_eq!(matched, expected, "{entry}");
        }

        for invalid in ["*", "*.", ".", "*t.example", "a-*.example", "*.*.example"] {
            assert!(parse_entry(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_page_of_another_site_cannot_write() {
        let host = ("host", "127.0.0.1:8080");
        for (name, value, write_status) in [
            ("origin", "http://127.0.0.1:8080", 200),
            ("origin", "http://127.0.0.1:9000", 403),
            ("origin", "https://evil.example", 403),
            ("origin", "null", 403),
            ("sec-fetch-site", "same-origin", 200),
            ("sec-fetch-site", "none", 200),
            ("sec-fetch-site", "same-site", 403),
            ("sec-fetch-site", "cross-site", 403),
        ] {
            assert_eq!(status(Method::POST, &[host, (name, value)]), write_status, "{name}: {value}");
            assert_eq!(status(Method::DELETE, &[host, (name, value)]), write_status, "{name}: {value}");
            assert_eq!(status(Method::GET, &[host, (name, value)]), 200, "{name}: {value}");
        }
    }
}
