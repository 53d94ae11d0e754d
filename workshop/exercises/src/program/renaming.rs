//! Translates the random keys and lock names of one run into those of an earlier run.
//!
//! The shop only compares names. So two runs are the same if their names correspond one to one.

use std::collections::BTreeMap;

use crate::model::behaviour::Behaviour;
use crate::model::call::{Name, Next};

/// Maps each name in this run to its counterpart in the earlier run.
#[derive(Default)]
pub(super) struct Renaming(BTreeMap<Name, Name>);

impl Renaming {
    /// Pairs up names that appear for the first time. Returns whether `now` equals `before` after renaming.
    pub(super) fn unify(&mut self, now: &Next, before: &Next, known: &Behaviour) -> bool {
        if let (Next::Call(mut now), Next::Call(mut before)) = (now.clone(), before.clone()) {
            for (now, before) in now.names_mut().iter().zip(&*before.names_mut()) {
                let are_new = !self.0.contains_key(now) && !self.0.values().any(|name| name == before);
                // A lock name known from an earlier run is not a random id: the program chose a different
                // lock.
                if are_new && (now == before || !known.has_call(|call| call.lock_names().contains(now))) {
                    self.0.insert(now.clone(), before.clone());
                }
                if self.0.get(now) != Some(before) {
                    return false;
                }
            }
        }
        self.apply(now.clone()) == *before
    }

    pub(super) fn apply(&self, mut next: Next) -> Next {
        if let Next::Call(call) = &mut next {
            for name in call.names_mut() {
                *name = self.0.get(&*name).unwrap_or(name).clone();
            }
        }
        next
    }

    pub(super) fn changed(&self) -> impl Iterator<Item = Name> {
        self.0.iter().filter(|(now, before)| now != before).map(|(_, before)| before.clone())
    }
}
