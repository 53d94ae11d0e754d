//! The value of `loadtest race --payment-proxy`.

use std::net::IpAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

use kit_text::input::http_url;
use reqwest::Url;

/// Where the payment proxy listens, and where it forwards to: `[ADDRESS:]PORT=URL`.
#[derive(Debug, Clone)]
pub(crate) struct ProxyRoute {
    host: String,
    port: NonZeroU16,
    /// Has no trailing slash.
    pub(crate) stub_url: String,
}

impl ProxyRoute {
    /// The address to listen on.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// The payment URL that the shop must use.
    pub(crate) fn url(&self) -> String {
        let is_every_address = ip_of(&self.host).is_some_and(|ip| ip.is_unspecified());
        format!("http://{}:{}", if is_every_address { "THIS_HOST" } else { &self.host }, self.port)
    }
}

impl FromStr for ProxyRoute {
    type Err = &'static str;

    /// No error quotes the text, because the URL may contain a secret.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "expected [ADDRESS:]PORT=URL, such as 4001=http://127.0.0.1:4000";
        let (address, stub_url) = text.split_once('=').ok_or(FORM)?;
        let address = address.trim();
        let (host, port) = address.rsplit_once(':').unwrap_or(("127.0.0.1", address));
        let port: NonZeroU16 = port.parse().map_err(|_| FORM)?;
        // The parser would read a bare port as an IP address.
        if host.is_empty() || host.contains('/') || stub_url.trim().parse::<u32>().is_ok() {
            return Err(FORM);
        }

        let stub_url = http_url(stub_url).map_err(|_| FORM)?;
        let stub = Url::parse(&stub_url).map_err(|_| FORM)?;
        if stub.authority().contains('@') || stub.query().is_some() || stub.fragment().is_some() {
            return Err("the stub's URL may have only a host, a port and a path; the shop sends the rest");
        }
        let stub_host = stub.host_str().unwrap_or_default();
        let is_local = |host| {
            host == "localhost" || ip_of(host).is_some_and(|ip| ip.is_loopback() || ip.is_unspecified())
        };
        let is_same_host = stub_host == host || (is_local(stub_host) && is_local(host));
        if is_same_host && stub.port_or_known_default() == Some(port.get()) {
            return Err("the proxy needs another port than the stub");
        }
        Ok(Self { host: host.to_owned(), port, stub_url })
    }
}

fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}
