//! Decides at which address a member is dialed, and which address operators and clients are given.
//!
//! The log records every member's addresses. To change one, an operator writes the new address into
//! `--member`. The member announces it in each handshake, and the leader writes it to the log.
//!
//! A copied cluster has the original's log, and must never dial the addresses in it. So if `--member` shares
//! no address with the log, that list overrides the log until a leader has recorded all of it. A cluster that
//! has moved looks the same, and needs the same treatment (decision 0016).
//!
//! Below, an address is *logged* if it comes from the log, and *listed* if it comes from `--member`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use openraft::RaftMetrics;

use super::ids::DiskId;
use super::types::{Cfg, PeerNode};
use crate::config::{Addresses, is_loopback, is_unspecified};
use crate::runtime::ServiceRt;

/// Members by their ids.
pub(super) type Members = BTreeMap<u64, PeerNode>;

/// Returns the members in the log's newest membership.
pub(super) fn members_of<R: ServiceRt>(metrics: &RaftMetrics<Cfg<R>>) -> Members {
    metrics.membership_config.nodes().map(|(id, node)| (*id, node.clone())).collect()
}

/// What this member knows about addresses, besides the log.
pub(crate) struct AddressBook {
    own_id: u64,
    /// Whether the log or `--member` normally takes precedence.
    source: Addresses,
    /// The list in `--member`.
    configured: Members,
    /// The addresses that running members, including this one, have announced.
    announced: Mutex<BTreeMap<u64, Announced>>,
}

/// The addresses in a member's own entry of `--member`.
#[derive(Clone)]
pub(super) struct Announced {
    /// The disk id of the process that announced them.
    pub(super) disk: DiskId,
    /// `None` unless another member has reached it at that address, which might otherwise work only locally.
    pub(super) peer_addr: Option<String>,
    pub(super) client_url: String,
}

impl AddressBook {
    pub(crate) fn new(own_id: u64, source: Addresses, configured: Members) -> Self {
        Self { own_id, source, configured, announced: Mutex::default() }
    }

    pub(super) fn announce(&self, id: u64, addresses: Announced) {
        self.announced().insert(id, addresses);
    }

    /// Forgets an unreachable member's announced addresses, which may have changed.
    pub(super) fn forget(&self, id: u64) {
        self.announced().remove(&id);
    }

    /// Whether a member has announced this address for clients.
    pub(super) fn has_announced(&self, id: u64, client_url: &str) -> bool {
        self.announced().get(&id).is_some_and(|announced| announced.client_url == client_url)
    }

    /// Returns the addresses at which to dial a member, best first. `record` is its record in the log.
    pub(super) fn to_dial(&self, id: u64, record: &PeerNode, log: &Members) -> Vec<String> {
        let listed = self.configured.get(&id).map(|node| node.peer_addr.clone());
        let logged = record.peer_addr.clone();
        match listed {
            // In a copied cluster, the logged address belongs to the original.
            None if self.shares_no_address_with(log) => Vec::new(),
            Some(listed) if self.list_overrides(log) || is_unspecified(&logged) => vec![listed],
            // Either can be stale. The disk id in the handshake shows whether the right process responded.
            Some(listed) if listed != logged && record.disk.is_some() => vec![logged, listed],
            Some(_) | None => vec![logged],
        }
    }

    /// Returns a member's addresses as shown to operators and clients.
    pub(super) fn to_show(&self, id: u64, log: &Members) -> Option<PeerNode> {
        match log.get(&id) {
            Some(record) if id != self.own_id => Some(self.updated_record(id, record, log)),
            record => self.configured.get(&id).or(record).cloned(),
        }
    }

    /// Returns the records that the leader must write, so that the log has the current addresses.
    pub(super) fn to_record(&self, log: &Members) -> Members {
        // A copied cluster must replace all addresses at once or none. After a partial update, it would trust
        // the log again, and dial the original's remaining addresses.
        if self.shares_no_address_with(log) && log.keys().any(|id| self.listed(*id).is_none()) {
            return Members::new();
        }

        let mut changed = Members::new();
        for (&id, record) in log {
            let updated = self.updated_record(id, record, log);
            if updated != *record {
                changed.insert(id, updated);
            }
        }
        changed
    }

    /// Returns the record of a member with the newest addresses that others can use.
    fn updated_record(&self, id: u64, record: &PeerNode, log: &Members) -> PeerNode {
        let mut updated = record.clone();
        if let Some(listed) = self.listed(id) {
            if self.list_overrides(log) {
                updated.peer_addr.clone_from(&listed.peer_addr);
            }
            if self.list_overrides(log) || is_unspecified(&record.client_url) {
                updated.client_url.clone_from(&listed.client_url);
            }
        }

        // Ignore the announcement of an earlier member with this id, which had another disk id.
        if let Some(announced) = self.announced().get(&id)
            && Some(announced.disk) == record.disk
        {
            if let Some(peer_addr) = &announced.peer_addr {
                updated.peer_addr.clone_from(peer_addr);
            }
            if self.can_replace_client_url(id, &updated.client_url, &announced.client_url) {
                updated.client_url.clone_from(&announced.client_url);
            }
        }
        updated
    }

    /// Whether a member's announced URL `new` may replace `old`. The member may know itself only as 0.0.0.0
    /// or 127.0.0.1, although it was added with an address that other machines can reach.
    fn can_replace_client_url(&self, id: u64, old: &str, new: &str) -> bool {
        let was_local = is_loopback(old) || is_unspecified(old);
        let is_also_listed_here =
            id != self.own_id && self.listed(id).is_some_and(|node| node.client_url == new);
        !is_unspecified(new) && (!is_loopback(new) || was_local || is_also_listed_here)
    }

    /// Whether `--member` overrides the addresses in the log.
    fn list_overrides(&self, log: &Members) -> bool {
        self.source == Addresses::Configured || self.shares_no_address_with(log)
    }

    /// Whether `--member` and the log have no peer address in common, as in a copied or moved cluster.
    fn shares_no_address_with(&self, log: &Members) -> bool {
        // The member's own entry alone proves nothing: it may have been added under another name.
        let lists_others = log.keys().any(|id| *id != self.own_id && self.listed(*id).is_some());
        let shares_an_address = log
            .iter()
            .any(|(id, record)| self.listed(*id).is_some_and(|listed| listed.peer_addr == record.peer_addr));
        lists_others && !shares_an_address
    }

    /// Returns a member's entry in `--member`, unless its peer address is a wildcard such as 0.0.0.0.
    fn listed(&self, id: u64) -> Option<&PeerNode> {
        self.configured.get(&id).filter(|node| !is_unspecified(&node.peer_addr))
    }

    fn announced(&self) -> MutexGuard<'_, BTreeMap<u64, Announced>> {
        self.announced.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: DiskId = DiskId(uuid::Uuid::nil());

    /// Returns the members 1, 2 and so on, on these hosts.
    fn members(hosts: &str) -> Members {
        let node = |host| PeerNode {
            peer_addr: format!("{host}:1"),
            client_url: format!("http://{host}:2"),
            disk: Some(DISK),
            cluster: None,
        };
        (1..).zip(hosts.split(' ').map(node)).collect()
    }

    /// Returns the address book of member 1, whose `--member` lists these hosts.
    fn book(list: &str) -> AddressBook {
        AddressBook::new(1, Addresses::Logged, members(list))
    }

    /// Returns an announcement of only a client URL, on `host`.
    fn announcement(host: &str) -> Announced {
        Announced { disk: DISK, peer_addr: None, client_url: format!("http://{host}:2") }
    }

    #[test]
    fn only_a_list_that_shares_no_address_with_the_log_replaces_it() {
        // (logged hosts, listed hosts, where member 3 is dialed, whether the log needs an update)
        let cases = [
            ("a b c", "a b c", "c:1", false),
            ("a b c", "a b z", "c:1 z:1", false),
            ("a b c", "a y", "c:1", false),
            ("a b c", "x", "c:1", false),
            ("a b c", "x y z", "z:1", true),
            ("a b c", "x y", "", false),
            ("0.0.0.0 b c", "0.0.0.0 y z", "z:1", false),
            ("a b 0.0.0.0", "a b c", "c:1", true),
        ];
        for (log, list, expected_addrs, needs_update) in cases {
            let log = members(log);
            assert_eq!(book(list).to_dial(3, &log[&3], &log).join(" "), expected_addrs, "{list}");
            assert_eq!(!book(list).to_record(&log).is_empty(), needs_update, "{list}");
        }
    }

    #[test]
    fn a_copy_records_all_its_addresses_at_once_or_none() {
        let log = members("a b c");
        assert_eq!(book("x y z").to_record(&log), members("x y z"));

        let incomplete = book("x y");
        incomplete.announce(2, Announced { peer_addr: Some("y:1".into()), ..announcement("y") });
        assert_eq!(incomplete.to_record(&log), Members::new());
    }

    #[test]
    fn a_copy_sends_no_client_to_its_original() {
        assert_eq!(book("x y z").to_show(2, &members("a b c")).unwrap().client_url, "http://y:2");
    }

    #[test]
    fn clients_are_not_sent_to_a_wildcard_address() {
        let book = book("me a");
        book.announce(2, announcement("0.0.0.0"));
        assert_eq!(book.to_show(2, &members("me 0.0.0.0")).unwrap().client_url, "http://a:2");
    }

    #[test]
    fn a_leader_does_not_replace_its_logged_address_with_loopback() {
        let book = book("127.0.0.1 b");
        book.announce(1, announcement("127.0.0.1"));
        assert_eq!(book.to_record(&members("a b")), Members::new());
    }

    #[test]
    fn an_announced_address_replaces_the_logged_one_unless_other_machines_cannot_use_it() {
        // Member 2's host: (logged, listed, announced, shown to clients)
        let cases = [
            ("a", "a", "b", "b"),
            ("127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.2"),
            ("a", "localhost", "localhost", "localhost"),
            ("a", "a", "0.0.0.0", "a"),
            ("a", "c", "[::1]", "a"),
        ];
        for (logged, listed, announced, expected) in cases {
            let log = members(&format!("me {logged}"));
            let book = book(&format!("me {listed}"));

            book.announce(2, announcement(announced));
            assert_eq!(book.to_show(2, &log).unwrap().client_url, format!("http://{expected}:2"));
            assert_eq!(book.to_record(&log).is_empty(), expected == logged);

            book.forget(2);
            assert_eq!(book.to_show(2, &log).as_ref(), log.get(&2));

            book.announce(2, Announced { disk: DiskId::new(), ..announcement(announced) });
            assert_eq!(book.to_show(2, &log).as_ref(), log.get(&2), "another disk's address is ignored");
        }
    }
}
