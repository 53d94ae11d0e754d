//! What the judge knows about a program: for each copy, a tree with replies on its edges and calls in its
//! nodes.
//!
//! A copy learns of its world only through its variables and its replies. So worlds that give it the same
//! variables share its tree.

use std::collections::{BTreeSet, HashMap};

use super::Who;
use super::call::{Call, Name, Next, Reply};
use super::interleaving::Order;
use super::world::World;

/// A node of the tree. Stands for one copy and all replies that it has received.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum View {
    Start { buyer: usize, purchase: usize, cart: &'static [&'static str] },
    Later(usize),
}

impl View {
    pub(super) fn start(world: World, who: Who) -> Self {
        Self::Start { buyer: world.buyer(who), purchase: world.purchase(who), cart: world.cart(who) }
    }
}

#[derive(Default)]
pub(crate) struct Behaviour([Tree; 2]);

#[derive(Default)]
struct Tree {
    edges: HashMap<(View, Reply), View>,
    next: HashMap<View, Next>,
}

impl Behaviour {
    /// Remembers the calls of a copy in `order`, and what it did after them, if that was observed.
    pub(crate) fn learn(&mut self, order: &Order, who: Who, last: Option<Next>) {
        let mut view = View::start(order.world(), who);
        for (call, reply) in order.seen_by(who) {
            self.0[who].next.entry(view).or_insert_with(|| Next::Call(call.clone()));
            view = self.after(who, view, reply);
        }
        self.0[who].next.extend(last.map(|last| (view, last)));
    }

    pub(crate) fn forget(&mut self, who: Who) {
        self.0[who] = Tree::default();
    }

    /// Returns what a copy does at the end of `order`, if that is known.
    pub(crate) fn next_in(&self, order: &Order, who: Who) -> Option<&Next> {
        let follow = |view, (_, reply)| self.0[who].edges.get(&(view, reply)).copied();
        self.next(who, order.seen_by(who).try_fold(View::start(order.world(), who), follow)?)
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

    pub(super) fn next(&self, who: Who, view: View) -> Option<&Next> {
        self.0[who].next.get(&view)
    }

    pub(super) fn after(&mut self, who: Who, view: View, reply: Reply) -> View {
        let edges = &mut self.0[who].edges;
        let unused = View::Later(edges.len());
        *edges.entry((view, reply)).or_insert(unused)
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
