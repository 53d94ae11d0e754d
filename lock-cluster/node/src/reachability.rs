//! A startup check that other machines can reach this member's listen addresses.
//!
//! A member listens at the addresses of its entry in `--member`, unless flags say otherwise. Debian and
//! Ubuntu resolve a machine's own name to 127.0.1.1, so a correct list can lead to a port that no other
//! machine reaches. For the peer port, that can never work, and is an error. Other suspicious cases get a
//! warning: a proxy can make a loopback address work, clients may all be local, and a name that does not
//! resolve yet may belong to this machine.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use crate::config::{Member, is_loopback, is_unspecified};

/// One of the two ports of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Peer,
    Client,
}

impl Port {
    fn of(self, member: &Member) -> &str {
        match self {
            Self::Peer => &member.peer_addr,
            Self::Client => &member.client_addr,
        }
    }

    fn flag(self) -> &'static str {
        match self {
            Self::Peer => "--peer-addr",
            Self::Client => "--client-addr",
        }
    }
}

/// Checks the listen addresses of `own`; `ports` pairs each port with its flag's value. Fails if they cannot
/// work, and returns a warning if they might not.
pub(crate) fn check(
    own: &Member,
    members: &[Member],
    ports: [(Port, Option<&str>); 2],
    resolve: impl Fn(&str) -> Option<SocketAddr>,
) -> anyhow::Result<Option<String>> {
    let mut suspect_addrs = Vec::new();
    let mut flags = Vec::new();
    let mut is_refused = false;
    for (port, flag) in ports {
        let addr = flag.unwrap_or(port.of(own));
        let is_name = !is_loopback(addr) && !is_unspecified(addr);
        let found = resolve(addr).filter(|found| found.ip().is_loopback() || found.ip().is_unspecified());
        let Some(found) = found else { continue };
        if flag.is_some() && !is_name {
            continue;
        }
        // For each other member: whether it is on this machine, if its name resolves.
        let others = members.iter().filter(|member| member.id != own.id);
        let are_local = Vec::from_iter(others.map(|member| Some(is_local(resolve(port.of(member))?.ip()))));
        if are_local.iter().all(|is_local| *is_local == Some(true)) {
            continue;
        }
        is_refused |= port == Port::Peer && is_name && are_local.contains(&Some(false));
        suspect_addrs.push(if is_name { format!("{addr} (which is {found} here)") } else { addr.to_owned() });
        flags.push(format!("{} 0.0.0.0:{}", port.flag(), found.port()));
    }
    let message = format!(
        "other machines cannot reach member {} at {}. Its entry in --member needs the name or address by \
         which they know this machine. To listen on all addresses, and not only on loopback, start it with \
         {}",
        own.id,
        suspect_addrs.join(" and "),
        flags.join(" ")
    );
    anyhow::ensure!(!is_refused, message);
    Ok((!suspect_addrs.is_empty()).then_some(message))
}

/// Whether `ip` belongs to this machine, which is tested by binding to it. Nothing is sent.
fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified() || UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: &str = "1=m1:1,m1:2 2=m2:1,m2:2 3=unknown:1,unknown:2";

    /// Runs the check for member 1, on a simulated Debian machine named `m1`.
    fn start(list: &str, peer: Option<&str>, client: Option<&str>) -> anyhow::Result<Option<String>> {
        let members: Vec<Member> = list.split(' ').map(|member| member.parse().unwrap()).collect();
        let resolve = |addr: &str| addr.replace("m1", "127.0.1.1").replace("m2", "198.51.100.2").parse().ok();
        check(&members[0], &members, [(Port::Peer, peer), (Port::Client, client)], resolve)
    }

    #[test]
    fn a_peer_name_that_resolves_to_loopback_is_rejected_with_the_flags_to_use() {
        for peer in [None, Some("m1:1")] {
            let error = start(THREE, peer, None).unwrap_err().to_string();
            assert!(error.contains("m1:1 (which is 127.0.1.1:1 here)"), "{error}");
            assert!(error.ends_with("with --peer-addr 0.0.0.0:1 --client-addr 0.0.0.0:2"), "{error}");
        }
    }

    #[test]
    fn a_possibly_unreachable_address_gets_a_warning() {
        for (list, peer) in [
            (THREE, Some("0.0.0.0:1")),
            ("1=m1:1,m1:2 2=unknown:1,unknown:2", None),
            ("1=0.0.0.0:1,0.0.0.0:2 2=m2:1,m2:2", None),
            ("1=127.0.0.1:1,127.0.0.1:2 2=m2:1,m2:2", None),
        ] {
            let warning = start(list, peer, None).unwrap().expect(list);
            assert!(warning.ends_with(" --client-addr 0.0.0.0:2"), "{warning}");
        }
    }

    #[test]
    fn a_working_configuration_gets_no_warning() {
        assert_eq!(start(THREE, Some("0.0.0.0:1"), Some("127.0.0.1:2")).unwrap(), None);
        for list in ["1=m1:1,m1:2", "1=m1:1,m1:2 2=m1:3,m1:4", "1=10.0.0.1:1,m1:2 2=m2:1,127.0.0.1:2"] {
            assert_eq!(start(list, None, None).unwrap(), None, "{list}");
        }
    }
}
