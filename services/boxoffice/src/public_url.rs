//! [`PublicUrl`]: the address at which the phones of an audience reach the box office.
//!
//! The page shows this address as a QR code. It often differs from the one in the presenter's own browser,
//! which may be 127.0.0.1 while the phones come through a tunnel.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};

use reqwest::Url;

/// An address outside the local network, from a range that is reserved for documentation (RFC 5737).
const EXTERNAL_ADDR: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 1), 9);

/// Where phones reach the box office.
#[derive(Debug, Clone, Default)]
pub enum PublicUrl {
    /// No public URL: phones use the address at which the presenter opened the page.
    #[default]
    Unknown,
    /// The URL of a tunnel, a proxy or a container's host.
    Fixed(String),
    /// A port on this machine. Its IP address is looked up on each use, because the network may change.
    InNetwork(u16),
}

impl PublicUrl {
    /// Returns the URL for phones, unless there is none that another device could use.
    pub fn current(&self) -> Option<String> {
        match self {
            Self::Unknown => None,
            Self::Fixed(url) if is_loopback(url) => None,
            Self::Fixed(url) => Some(url.clone()),
            Self::InNetwork(port) => {
                let addr = SocketAddr::new(network_address()?, *port);
                Some(format!("http://{addr}"))
            }
        }
    }

    /// Returns the URL if it was configured explicitly.
    pub(crate) fn fixed(&self) -> Option<&str> {
        if let Self::Fixed(url) = self { Some(url) } else { None }
    }
}

/// Whether the URL's host is `localhost` or a loopback address.
pub(crate) fn is_loopback(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    // A URL writes an IPv6 address in brackets.
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Returns the address of this machine in its network.
fn network_address() -> Option<IpAddr> {
    // Connecting a UDP socket sends nothing. It chooses the local address for packets to another network.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(EXTERNAL_ADDR).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phones_never_get_a_loopback_address() {
        for url in ["http://127.0.0.1:8080", "https://localhost", "http://[::1]:8080"] {
            assert_eq!(PublicUrl::Fixed(url.to_owned()).current(), None, "{url}");
        }
        for url in ["http://192.168.1.23:8080", "https://shop.example"] {
            assert_eq!(PublicUrl::Fixed(url.to_owned()).current().as_deref(), Some(url));
        }

        // A machine without a network has no such address.
        if let Some(address) = network_address() {
            assert!(!address.is_loopback(), "{address}");
            assert!(!address.is_unspecified(), "{address}");
        }
    }
}
