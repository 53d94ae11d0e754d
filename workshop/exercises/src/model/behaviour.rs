//! A program's observed behaviour: for each copy, a tree whose nodes are calls and whose edges are replies.
//!
//! A *copy* is one of the two processes of the learner's program. The judge fills the trees from real runs,
//! and the search walks them instead of starting processes.
//!
//! A copy sees its *world* (the shop's initial state) only through its environment variables and replies. So
//! worlds that give it the same variables share a tree.

use std::collections::{BTreeSet, HashMap};

use super::CopyId;
use super::call::{Call, Name, Next, Reply};
use super::interleaving::Interleaving;
use super::world::World;

/// Identifies a tree node: a copy's variables and all replies that it has received.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum NodeId {
    /// A root, identified by the copy's environment variables.
    Start { buyer: usize, purchase: usize, cart: &'static [&'static str] },
    /// Any other node, numbered in order of creation.
    Later(usize),
}

impl NodeId {
    pub(super) fn start(world: World, who: CopyId) -> Self {
        Self::Start { buyer: world.buyer(who), purchase: world.purchase(who), cart: world.cart(who) }
    }
}

/// Everything that the judge has seen the two copies do.
#[derive(Default)]
pub(crate) struct Behaviour {
    trees: [Tree; 2],
}

#[derive(Default)]
struct Tree {
    edges: HashMap<(NodeId, Reply), NodeId>,
    /// What the copy does at each node. A node is missing until a run has revealed that.
    next: HashMap<NodeId, Next>,
}

impl Behaviour {
    /// Remembers the calls of a copy in `interleaving`, and what it did after them, if that was observed.
    pub(crate) fn learn(&mut self, interleaving: &Interleaving, who: CopyId, last: Option<Next>) {
        let mut node = NodeId::start(interleaving.world(), who);
        for (call, reply) in interleaving.seen_by(who) {
            self.trees[who].next.entry(node).or_insert_with(|| Next::Call(call.clone()));
            node = self.child(who, node, reply);
        }
        if let Some(last) = last {
            self.trees[who].next.insert(node, last);
        }
    }

    /// Discards everything that is known about one copy.
    pub(crate) fn forget(&mut self, who: CopyId) {
        self.trees[who] = Tree::default();
    }

    /// Returns what a copy does at the end of `interleaving`, if that is known.
    pub(crate) fn next_in(&self, interleaving: &Interleaving, who: CopyId) -> Option<&Next> {
        let mut node = NodeId::start(interleaving.world(), who);
        for (_, reply) in interleaving.seen_by(who) {
            node = *self.trees[who].edges.get(&(node, reply))?;
        }
        self.next(who, node)
    }

    /// Returns whether any known call of the program matches `predicate`.
    pub(crate) fn has_call(&self, predicate: impl Fn(&Call) -> bool) -> bool {
        self.trees.iter().flat_map(Tree::calls).any(predicate)
    }

    /// Returns the keys and the names of locks that both copies use.
    pub(crate) fn shared_names(&self) -> BTreeSet<Name> {
        let [first, second] =
            self.trees.each_ref().map(|tree| tree.calls().flat_map(Call::names).collect::<BTreeSet<_>>());
        first.intersection(&second).map(|&name| name.clone()).collect()
    }

    /// Returns what a copy does at `node`, if that is known.
    pub(super) fn next(&self, who: CopyId, node: NodeId) -> Option<&Next> {
        self.trees[who].next.get(&node)
    }

    /// Returns the node that `reply` leads to from `node`, creating it if necessary.
    pub(super) fn child(&mut self, who: CopyId, node: NodeId, reply: Reply) -> NodeId {
        let edges = &mut self.trees[who].edges;
        let new_node = NodeId::Later(edges.len());
        *edges.entry((node, reply)).or_insert(new_node)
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
