//! Chooses which addresses of a member clients and administrators get.
//!
//! The log has the addresses that a member had when it was added. An operator can give it others
//! later, so each member announces its present ones when it connects, and those come first.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::types::PeerNode;
use crate::config::{Addresses, is_loopback, is_unspecified};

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
        let mut usable = [announced, Some(logged), configured].into_iter().flatten();
        Some(usable.find(|node| !is_unspecified(&node.client_url)).unwrap_or(logged).clone())
    }
}

/// Whether the address for clients works only on the member's own machine.
fn is_local(node: &PeerNode) -> bool {
    is_loopback(&node.client_url) || is_unspecified(&node.client_url)
}

#[cfg(test)]
mod tests {
    use super::super::ids::DiskId;
    use super::*;

    #[test]
    fn clients_are_not_sent_to_an_address_that_names_no_machine() {
        let node = |at: &str| PeerNode { client_url: format!("http://{at}"), ..PeerNode::default() };
        let book = AddressBook::new(2, Addresses::Logged, [(1, node("a:1"))].into());
        book.announce(1, node("0.0.0.0:1"));
        assert_eq!(book.of(1, Some(&node("0.0.0.0:1"))), Some(node("a:1")));
    }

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
