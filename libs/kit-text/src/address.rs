//! Parses a server's `HOST:PORT` address.
//!
//! A URL parser is too lenient for this: it accepts `,` and `=` in a host, and so takes a mistyped list for
//! one address.

use std::net::{Ipv6Addr, SocketAddr};

use rustls_pki_types::DnsName;
use url::Url;

/// Short forms of 127.0.0.1 and 0.0.0.0 that people use on purpose. Any other short IPv4 address is a typo.
const SHORT_FORMS: [&str; 2] = ["127.1", "0"];

/// Parses `HOST:PORT`, where the host is an IP address or a DNS name, which may have underscores. Tolerates
/// surrounding spaces and a pasted `http://` URL, and adds the brackets that an IPv6 address lacks.
///
/// # Errors
/// The text is not such an address. The message says which part is wrong.
pub fn host_and_port(text: &str) -> Result<String, String> {
    let address = text.trim().trim_start_matches("http://").trim_end_matches('/');
    if address.parse::<SocketAddr>().is_ok() {
        return Ok(address.to_owned());
    }

    let wrong = |cause: String| Err(format!("{cause}: an address is HOST:PORT, such as 127.0.0.1:8601"));
    let Some((host, port)) = address.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) else {
        return wrong(format!("{address:?} has no port"));
    };
    if port.parse::<u16>().is_err() || port.starts_with('+') {
        wrong(format!("{port:?} is not a port"))
    } else if host.parse::<Ipv6Addr>().is_ok() {
        Ok(format!("[{host}]:{port}"))
    } else if is_host_name(host) || SHORT_FORMS.contains(&host) {
        Ok(address.to_owned())
    } else {
        wrong(format!("{host:?} is not a host name or an IP address"))
    }
}

/// Like [`host_and_port`], for an address that clients put in a URL.
///
/// # Errors
/// Also rejects a name that ends in a number, which a URL parser takes for an IPv4 address, and an IPv6 zone.
pub fn url_host_and_port(text: &str) -> Result<String, String> {
    let address = host_and_port(text)?;
    match Url::parse(&format!("http://{address}")) {
        Ok(_) => Ok(address),
        Err(_) => Err(format!(
            "clients cannot use {address:?} in a URL: give a host name whose last part is not a number, or \
             an IP address without a zone"
        )),
    }
}

/// Whether this is a name, and not a mistyped IPv4 address.
fn is_host_name(host: &str) -> bool {
    let is_numeric = host.chars().all(|c| c.is_ascii_digit() || c == '.');
    // `DnsName` forbids a number as the last label, but Docker has names such as `shop_lock.1`.
    let with_suffix = format!("{}.test", host.strip_suffix('.').unwrap_or(host));
    !is_numeric && DnsName::try_from(with_suffix).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_name_or_an_ip_address() {
        let unchanged = "127.0.0.1:8601 0.0.0.0:0 127.1:1 localhost:1 Lock-3:65535 shop_lock_1:8601 \
                         shop_lock.1:8601 4f2a9c:8601 lock-0.lock.default.svc.cluster.local.:8601 \
                         [::1]:8601 [fe80::1%2]:8601";
        for text in unchanged.split(' ') {
            assert_eq!(host_and_port(text).as_deref(), Ok(text));
        }
        assert_eq!(host_and_port(" http://lock:8501/ ").as_deref(), Ok("lock:8501"));
        assert_eq!(host_and_port("::1:8601").as_deref(), Ok("[::1]:8601"));
    }

    #[test]
    fn an_address_for_clients_must_be_valid_in_a_url() {
        for text in ["shop_lock.1:8501", "lock.0x1:8501", "[fe80::1%2]:8501"] {
            assert!(url_host_and_port(text).expect_err(text).contains("in a URL"));
        }
        for text in
            "0.0.0.0:0 127.1:1 shop_lock_1:80 shop.1.lock:1 4f2a9c:1 lock-0.lock.:1 [::1]:1".split(' ')
        {
            assert_eq!(url_host_and_port(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn the_error_names_the_wrong_part() {
        let cases = [
            ("has no port", "lock 127.0.0.1 127.0.0.1.8601 [::1]"),
            ("is not a port", "lock: lock:86o1 lock:65536 lock:+1 lock:8601/v1 lock:8601,"),
            (
                "is not a host name",
                ":8601 a,b:1 a:1,b:2 a:1;b:2 2=lock:8601 127.0.0:8601 127.0.0.256:8601 127.0.0.1::8601 \
                 lock-:8601 a..b:1 https://lock:8601 me@lock:8601 $HOST:8601 [lock]:8601 [::1:8601 ::1",
            ),
        ];
        for (cause, texts) in cases {
            for text in texts.split(' ') {
                let error = host_and_port(text).expect_err(text);
                assert!(error.contains(cause) && error.contains("HOST:PORT"), "{text}: {error}");
            }
        }
    }
}
