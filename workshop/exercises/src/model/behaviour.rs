//! A program's observed behaviour: for each copy, a tree whose nodes are calls and whose edges are replies.
//!
//! A copy sees its world only through its environment variables and replies. So worlds that give it the same
//! variables share a tree.

use std::collections::{BTreeSet, HashMap};

use super::CopyId;
use super::call::{Call, Name, Next, Reply};
use super::interleaving::Interleaving;
use super::world::World;

/// Identifies a tree node: a copy's variables and all replies that it has received.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum NodeId {
    Start { buyer: usize, purchase: usize, cart: &'static [&'static str] },
    Later(usize),
}

impl NodeId {
    pub(super) fn start(world: World, who: CopyId) -> Self {
        Self::Start { buyer: world.buyer(who), purchase: world.purchase(who), cart: world.cart(who) }
    }
}

#[derive(Default)]
pub(crate) struct Behaviour([Tree; 2]);

#[derive(Default)]
struct Tree {
    edges: HashMap<(NodeId, Reply), NodeId>,
    next: HashMap<NodeId, Next>,
}

impl Behaviour {
    /// Remembers the calls of a copy in `order`, and what it did after them, if that was observed.
    pub(crate) fn learn(&mut self, order: &Interleaving, who: CopyId, last: Option<Next>) {
        let mut node = NodeId::start(order.world(), who);
        for (call, reply) in order.seen_by(who) {
            self.0[who].next.entry(node).or_insert_with(|| Next::Call(call.clone()));
            node = self.after(who, node, reply);
        }
        self.0[who].next.extend(last.map(|last| (node, last)));
    }

    pub(crate) fn forget(&mut self, who: CopyId) {
        self.0[who] = Tree::default();
    }

    /// Returns what a copy does at the end of `order`, if that is known.
    pub(crate) fn next_in(&self, order: &Interleaving, who: CopyId) -> Option<&Next> {
        let follow = |node, (_, reply)| self.0[who].edges.get(&(node, reply)).copied();
        self.next(who, order.seen_by(who).try_fold(NodeId::start(order.world(), who), follow)?)
    }

    /// Returns whether any known call of the program passes this test.
    pub(crate) fn has_call(&self, test: impl Fn(&Call) -> bool) -> bool {
        self.0.iter().flat_map(Tree::calls).any(test)
    }

    /// Returns the keys and the names of locks that both copies use.
    pub(crate) fn shared_names(&self) -> BTreeSet<Name> {
        let [first, second] =
            self.0.each_ref().map(|tree| tree.calls().flat_map(Call::names).collect::<BTreeSet<_>>());
        first.intersection(&second).map(|&name| name.clone()).collect()
    }

    pub(super) fn next(&self, who: CopyId, node: NodeId) -> Option<&Next> {
        self.0[who].next.get(&node)
    }

    pub(super) fn after(&mut self, who: CopyId, node: NodeId, reply: Reply) -> NodeId {
        let edges = &mut self.0[who].edges;
        let unused = NodeId::Later(edges.len());
        *edges.entry((node, reply)).or_insert(unused)
    }
}

impl Tree {
    fn calls(&self) -> impl Iterator<Item = &Call> {
        self.next.values().filter_map(|next| match next {
            Next::Call(call) => Some(call),
            Next::End => None,
        })
    }
}
