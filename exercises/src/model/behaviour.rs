//! What the judge knows about a program: for each copy, a tree with replies on its edges and calls in its nodes.

use std::collections::HashMap;

use super::Who;
use super::call::{Name, Next, Reply};
use super::order::Order;

/// A node of the tree. Stands for one copy and all replies that it has received.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct View(usize);

impl View {
    pub(super) const START: [Self; 2] = [Self(0), Self(1)];
}

#[derive(Default)]
pub(crate) struct Behaviour {
    edges: HashMap<(View, Reply), View>,
    next: HashMap<View, Next>,
}

impl Behaviour {
    /// Remembers the calls of a copy in `order`, and what it did after them, if that was observed.
    pub(crate) fn learn(&mut self, order: &Order, who: Who, last: Option<Next>) {
        let mut view = View::START[who];
        for (call, reply) in order.seen_by(who) {
            self.next.entry(view).or_insert_with(|| Next::Call(call.clone()));
            view = self.after(view, reply);
        }
        self.next.extend(last.map(|last| (view, last)));
    }

    /// Returns what a copy does at the end of `order`, if that is known.
    pub(crate) fn next_in(&self, order: &Order, who: Who) -> Option<&Next> {
        let follow = |view, (_, reply)| self.edges.get(&(view, reply)).copied();
        self.next(order.seen_by(who).try_fold(View::START[who], follow)?)
    }

    pub(crate) fn has_lock(&self, name: &Name) -> bool {
        self.next.values().any(|next| matches!(next, Next::Call(call) if call.lock_names().contains(name)))
    }

    pub(super) fn next(&self, view: View) -> Option<&Next> {
        self.next.get(&view)
    }

    pub(super) fn after(&mut self, view: View, reply: Reply) -> View {
        let unused = View(View::START.len() + self.edges.len());
        *self.edges.entry((view, reply)).or_insert(unused)
    }
}
