//! Chooses which addresses of a member clients and administrators get.
//!
//! The log has the addresses that a member had when it was added. An operator can give it others
//! later, so each member announces its present ones when it connects, and those come first.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use super::types::PeerNode;
use crate::config::Addresses;

/// The addresses of the members, from other sources than the log.
pub(crate) struct AddressBook {
    me: u64,
    source: Addresses,
    configured: BTreeMap<u64, PeerNode>,
    announced: Mutex<BTreeMap<u64, PeerNode>>,
}

impl AddressBook {
    pub(crate) fn new(me: u64, source: Addresses, configured: BTreeMap<u64, PeerNode>) -> Self {
        Self { me, source, configured, announced: Mutex::default() }
    }

    /// Notes what a member says about its own addresses and its disk.
    pub(super) fn announce(&self, id: u64, node: PeerNode) {
        self.announced.lock().unwrap_or_else(PoisonError::into_inner).insert(id, node);
    }

    /// Returns the addresses of a member, given its record in the log.
    pub(super) fn of(&self, id: u64, logged: Option<&PeerNode>) -> Option<PeerNode> {
        let configured = self.configured.get(&id);
        // This member may have been started with port 0.
        if id == self.me || self.source == Addresses::Configured {
            return configured.or(logged).cloned();
        }
        let Some(logged) = logged else { return configured.cloned() };
        let announced = self.announced.lock().unwrap_or_else(PoisonError::into_inner);
        // An earlier member with this id had another disk. And a member may know itself only as
        // 0.0.0.0 or 127.0.0.1, while it was added with an address that other machines can reach.
        let announced = announced.get(&id).filter(|node| node.disk == logged.disk).filter(|node| {
            !is_local(node)
                || is_local(logged)
                || configured.is_some_and(|it| it.client_url == node.client_url)
        });
        Some(announced.unwrap_or(logged).clone())
    }
}

/// Whether the address for clients works only on the member's own machine.
fn is_local(node: &PeerNode) -> bool {
    let address = node.client_url.trim_start_matches("http://");
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::super::ids::DiskId;
    use super::*;

    #[test]
    fn an_announced_address_replaces_the_logged_one_unless_other_machines_cannot_use_it() {
        let disk = Some(DiskId::new());
        let node = |at: &str| PeerNode { client_url: format!("http://{at}"), disk, ..PeerNode::default() };
        for (logged, configured, announced, expected) in [
            ("a:1", "a:1", "b:2", "b:2"),
            ("127.0.0.1:1", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:2"),
            ("a:1", "localhost:2", "localhost:2", "localhost:2"),
            ("a:1", "a:1", "0.0.0.0:1", "a:1"),
            ("a:1", "c:3", "[::1]:1", "a:1"),
        ] {
            let book = AddressBook::new(1, Addresses::Logged, [(2, node(configured))].into());
            assert_eq!(book.of(2, Some(&node(logged))), Some(node(logged)));
            book.announce(2, node(announced));
            assert_eq!(book.of(2, Some(&node(logged))), Some(node(expected)));
            let replaced = PeerNode { disk: Some(DiskId::new()), ..node("d:4") };
            assert_eq!(book.of(2, Some(&replaced)), Some(replaced));
        }
    }
}
