//! Checks at the start that the other members can reach this one where it will listen.
//!
//! A member listens at the addresses of its own entry in `--member`, unless flags say otherwise.
//! Debian and Ubuntu resolve a machine's own name to 127.0.1.1, so a correct list can lead to a
//! port that no other machine reaches. That is refused. An address that the operator has written out
//! gets only a warning, because a proxy on the same machine can make it work.

use std::net::SocketAddr;

use crate::config::{Member, is_loopback, is_unspecified};

/// One of the two ports of a member.
#[derive(Clone, Copy)]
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

/// Checks the `ports` at which this member listens as its `own` entry says.
pub(crate) fn check(
    own: &Member,
    members: &[Member],
    ports: &[Port],
    resolve: impl Fn(&str) -> Option<SocketAddr>,
) -> anyhow::Result<()> {
    let is_remote = |found: SocketAddr| !found.ip().is_loopback() && !found.ip().is_unspecified();
    let (mut doubts, mut flags, mut is_refused) = (Vec::new(), Vec::new(), false);
    for &port in ports {
        let addr = port.of(own);
        let Some(found) = resolve(addr).filter(|found| !is_remote(*found)) else { continue };
        let mut others = members.iter().filter(|member| member.id != own.id);
        if !others.any(|member| resolve(port.of(member)).is_some_and(is_remote)) {
            continue;
        }
        let is_written_out = is_loopback(addr) || is_unspecified(addr);
        is_refused |= !is_written_out;
        doubts.push(if is_written_out { addr.to_owned() } else { format!("{addr}, which is {found} here") });
        flags.push(format!("{} 0.0.0.0:{}", port.flag(), found.port()));
    }
    let (id, doubts, flags) = (own.id, doubts.join(", and "), flags.join(" "));
    anyhow::ensure!(
        !is_refused,
        "member {id} would listen on loopback, where other machines cannot reach it: its entry in --member has \
         {doubts}. To listen on all addresses of this machine, add {flags}"
    );
    if !doubts.is_empty() {
        tracing::warn!(
            "the entry of member {id} in --member has {doubts}, which other machines cannot use. Write the name or \
             address of this machine there. To listen on all its addresses, add {flags}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts member 1 on a Debian machine named `m1`.
    fn start(list: &str, ports: &[Port]) -> anyhow::Result<()> {
        let members: Vec<Member> = list.split(' ').map(|member| member.parse().unwrap()).collect();
        check(&members[0], &members, ports, |addr| {
            addr.replace("m1", "127.0.1.1").replace("m2", "10.0.0.2").parse().ok()
        })
    }

    #[test]
    fn a_name_that_leads_to_loopback_is_refused_with_the_flags_that_are_missing() {
        let error = |ports| start("1=m1:1,m1:2 2=m2:1,m2:2", ports).unwrap_err().to_string();
        let both = error(&[Port::Peer, Port::Client]);
        assert!(both.contains("m1:1, which is 127.0.1.1:1 here"), "{both}");
        assert!(both.ends_with("add --peer-addr 0.0.0.0:1 --client-addr 0.0.0.0:2"), "{both}");
        assert!(error(&[Port::Client]).ends_with("add --client-addr 0.0.0.0:2"));
        start("1=m1:1,m1:2 2=m2:1,m2:2", &[]).unwrap();
    }

    #[test]
    fn a_list_that_can_work_is_accepted() {
        for list in [
            "1=m1:1,m1:2",
            "1=m1:1,m1:2 2=m1:3,m1:4",
            "1=m1:1,m1:2 2=not-up-yet:1,not-up-yet:2",
            "1=10.0.0.1:1,m1:2 2=m2:1,127.0.0.1:2",
            "1=0.0.0.0:1,0.0.0.0:2 2=m2:1,m2:2",
            "1=127.0.0.1:1,127.0.0.1:2 2=m2:1,m2:2",
        ] {
            start(list, &[Port::Peer, Port::Client]).expect(list);
        }
    }
}
