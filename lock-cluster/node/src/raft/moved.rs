//! A cluster whose members all have other addresses than its log records.
//!
//! The cluster has moved, or it is a copy of one that still runs at the recorded addresses. A copy
//! has the same ids as its original, so the two would mix their logs. So the members never call
//! the old addresses, and the first leader writes the new ones to the log.

use std::collections::BTreeMap;

use anyhow::bail;

use super::types::PeerNode;
use crate::config::is_unspecified;

/// The record of each member at the start, and its new address for the other members.
#[derive(Debug, Default)]
pub(crate) struct Moved(BTreeMap<u64, (PeerNode, String)>);

impl Moved {
    /// Compares the log of member `me` with its configuration. The result is empty unless all members have moved.
    ///
    /// # Errors
    /// They have, but one is not configured.
    pub(crate) fn of(
        me: u64,
        logged: BTreeMap<u64, PeerNode>,
        configured: &BTreeMap<u64, PeerNode>,
    ) -> anyhow::Result<Self> {
        let known = || logged.iter().filter_map(|(id, node)| Some((*id, node, configured.get(id)?)));
        // The member's own entry alone says nothing: it may have been added under another name.
        if known().all(|(id, ..)| id == me) || known().any(|(_, old, new)| old.peer_addr == new.peer_addr) {
            return Ok(Self::default());
        }
        if let Some((id, node)) = logged.iter().find(|(id, _)| !configured.contains_key(id)) {
            bail!(
                "all members in --member have new addresses, but member {id} is not in that list. Add it there. If this \
                 is a copy of a cluster, do not give it the address of the original, which is {}",
                node.peer_addr
            );
        }
        Ok(Self(known().map(|(id, old, new)| (id, (old.clone(), new.peer_addr.clone()))).collect()))
    }

    /// Returns the new record of a member, if `logged` is still the one from before the move.
    pub(crate) fn renew(&self, id: u64, logged: &PeerNode) -> Option<PeerNode> {
        let (old, peer_addr) = self.0.get(&id)?;
        (old == logged && !is_unspecified(peer_addr))
            .then(|| PeerNode { peer_addr: peer_addr.clone(), ..old.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::super::ids::DiskId;
    use super::*;

    fn nodes(addresses: &str) -> BTreeMap<u64, PeerNode> {
        let node = |host| PeerNode { peer_addr: format!("{host}:1"), ..PeerNode::default() };
        (1..).zip(addresses.split(' ').map(node)).collect()
    }

    #[test]
    fn only_a_list_without_any_recorded_address_is_a_move() {
        let logged = nodes("a b c");
        for (list, expected) in [("a b c", None), ("x y c", None), ("x", None), ("x y z", Some("y:1"))] {
            let moved = Moved::of(1, logged.clone(), &nodes(list)).unwrap();
            assert_eq!(moved.renew(2, &logged[&2]).map(|node| node.peer_addr).as_deref(), expected, "{list}");
            assert_eq!(moved.renew(2, &PeerNode { disk: Some(DiskId::new()), ..logged[&2].clone() }), None);
        }
    }

    #[test]
    fn a_move_that_leaves_out_a_member_is_refused() {
        let error = Moved::of(1, nodes("a b c"), &nodes("x y")).unwrap_err().to_string();
        assert!(error.contains("member 3 is not in that list") && error.ends_with("c:1"), "{error}");
    }
}
