//! A startup check that other machines can reach this member's listen addresses.
//!
//! A member listens at the addresses of its entry in `--member`, unless flags say otherwise. Debian and
//! Ubuntu resolve a machine's own name to 127.0.1.1, so a correct list can lead to a port that no other
//! machine reaches. That is an error if it affects the peer port and another member is known to be remote.
//! Other suspicious cases get a warning: a proxy can make a loopback address work, clients may all be local,
//! and a name that does not resolve yet may belong to this machine.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use crate::config::{Member, is_loopback, is_unspecified};

/// One of the two ports of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Peer,
    Client,
}

impl Port {
    /// Returns this port's address in a `--member` entry.
    fn listed_addr(self, member: &Member) -> &str {
        match self {
            Self::Peer => &member.peer_addr,
            Self::Client => &member.client_addr,
        }
    }

    /// Returns the flag that overrides this port's listen address.
    fn flag(self) -> &'static str {
        match self {
            Self::Peer => "--peer-addr",
            Self::Client => "--client-addr",
        }
    }
}

/// Where another member runs, judging by its address.
#[derive(PartialEq)]
enum Location {
    Local,
    Remote,
    /// The member's host name does not resolve.
    Unknown,
}

/// Checks this member's listen addresses; `ports` pairs each port with its flag's value. Fails if the
/// addresses cannot work, and returns a warning if they might not.
pub(crate) fn check(
    own_entry: &Member,
    members: &[Member],
    ports: [(Port, Option<&str>); 2],
    resolve: impl Fn(&str) -> Option<SocketAddr>,
) -> anyhow::Result<Option<String>> {
    let mut suspect_addrs = Vec::new();
    let mut suggested_flags = Vec::new();
    let mut is_fatal = false;
    for (port, flag_value) in ports {
        let addr = flag_value.unwrap_or(port.listed_addr(own_entry));
        let Some(resolved) = resolve(addr) else { continue };
        if !resolved.ip().is_loopback() && !resolved.ip().is_unspecified() {
            continue;
        }

        // A flag that spells out a loopback or wildcard address is deliberate.
        let is_host_name = !is_loopback(addr) && !is_unspecified(addr);
        if flag_value.is_some() && !is_host_name {
            continue;
        }

        // Loopback is fine if the whole cluster runs on this machine.
        let others = members.iter().filter(|member| member.id != own_entry.id);
        let locations: Vec<Location> =
            others.map(|member| locate(resolve(port.listed_addr(member)))).collect();
        if locations.iter().all(|location| *location == Location::Local) {
            continue;
        }

        is_fatal |= port == Port::Peer && is_host_name && locations.contains(&Location::Remote);
        let description =
            if is_host_name { format!("{addr} (which is {resolved} here)") } else { addr.to_owned() };
        suspect_addrs.push(description);
        suggested_flags.push(format!("{} 0.0.0.0:{}", port.flag(), resolved.port()));
    }
    if suspect_addrs.is_empty() {
        return Ok(None);
    }

    let message = format!(
        "other machines cannot reach member {} at {}. Its entry in --member needs the name or address by \
         which they know this machine. To listen on all addresses, and not only on loopback, start it with \
         {}",
        own_entry.id,
        suspect_addrs.join(" and "),
        suggested_flags.join(" ")
    );
    anyhow::ensure!(!is_fatal, message);
    Ok(Some(message))
}

fn locate(resolved: Option<SocketAddr>) -> Location {
    match resolved {
        Some(addr) if is_local(addr.ip()) => Location::Local,
        Some(_) => Location::Remote,
        None => Location::Unknown,
    }
}

/// Whether `ip` belongs to this machine, which is tested by binding to it. Nothing is sent.
fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified() || UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE_MEMBERS: &str = "1=m1:1,m1:2 2=m2:1,m2:2 3=unknown:1,unknown:2";

    /// Runs the check for member 1, on a simulated Debian machine named `m1`. `m2` is another machine, and
    /// other names do not resolve.
    fn check_on_m1(
        list: &str,
        peer_flag: Option<&str>,
        client_flag: Option<&str>,
    ) -> anyhow::Result<Option<String>> {
        let members: Vec<Member> = list.split(' ').map(|member| member.parse().unwrap()).collect();
        let resolve = |addr: &str| addr.replace("m1", "127.0.1.1").replace("m2", "198.51.100.2").parse().ok();
        check(&members[0], &members, [(Port::Peer, peer_flag), (Port::Client, client_flag)], resolve)
    }

    #[test]
    fn a_peer_name_that_resolves_to_loopback_is_rejected_with_the_flags_to_use() {
        for peer_flag in [None, Some("m1:1")] {
            let error = check_on_m1(THREE_MEMBERS, peer_flag, None).unwrap_err().to_string();
            assert!(error.contains("m1:1 (which is 127.0.1.1:1 here)"), "{error}");
            assert!(error.ends_with("with --peer-addr 0.0.0.0:1 --client-addr 0.0.0.0:2"), "{error}");
        }
    }

    #[test]
    fn a_possibly_unreachable_address_gets_a_warning() {
        // (`--member` entries, `--peer-addr`)
        let cases = [
            (THREE_MEMBERS, Some("0.0.0.0:1")),
            ("1=m1:1,m1:2 2=unknown:1,unknown:2", None),
            ("1=0.0.0.0:1,0.0.0.0:2 2=m2:1,m2:2", None),
            ("1=127.0.0.1:1,127.0.0.1:2 2=m2:1,m2:2", None),
        ];
        for (list, peer_flag) in cases {
            let warning = check_on_m1(list, peer_flag, None).unwrap().expect(list);
            assert!(warning.ends_with(" --client-addr 0.0.0.0:2"), "{warning}");
        }
    }

    #[test]
    fn a_working_configuration_gets_no_warning() {
        assert_eq!(check_on_m1(THREE_MEMBERS, Some("0.0.0.0:1"), Some("127.0.0.1:2")).unwrap(), None);
        for list in ["1=m1:1,m1:2", "1=m1:1,m1:2 2=m1:3,m1:4", "1=10.0.0.1:1,m1:2 2=m2:1,127.0.0.1:2"] {
            assert_eq!(check_on_m1(list, None, None).unwrap(), None, "{list}");
        }
    }
}
