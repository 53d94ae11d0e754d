//! Translates the random idempotency keys and lock names in one run of the learner's program into those of an
//! earlier run, so that the judge can replay that run.
//!
//! The shop only compares names. So two runs are the same if their names correspond one to one.

use std::collections::BTreeMap;

use crate::model::behaviour::Behaviour;
use crate::model::call::{Name, Next};

/// Maps each name in this run to its counterpart in the earlier run.
#[derive(Default)]
pub(super) struct Renaming {
    earlier_names: BTreeMap<Name, Name>,
}

impl Renaming {
    /// Pairs up names that appear for the first time. Returns whether `now` equals `before` after renaming.
    pub(super) fn unify(&mut self, now: &Next, before: &Next, known: &Behaviour) -> bool {
        if let (Next::Call(call), Next::Call(earlier_call)) = (now, before) {
            for (name, earlier_name) in call.names().iter().zip(earlier_call.names()) {
                if self.can_pair(name, earlier_name, known) {
                    self.earlier_names.insert(name.clone(), earlier_name.clone());
                }
                if self.earlier_names.get(name) != Some(earlier_name) {
                    return false;
                }
            }
        }
        self.apply(now.clone()) == *before
    }

    /// Returns whether `name` may become the counterpart of `earlier_name`.
    fn can_pair(&self, name: &Name, earlier_name: &Name, known: &Behaviour) -> bool {
        let is_either_paired = self.earlier_names.contains_key(name)
            || self.earlier_names.values().any(|paired| paired == earlier_name);
        if is_either_paired {
            return false;
        }
        // A lock name known from an earlier run is not a random id: the program chose a different lock.
        name == earlier_name || !known.has_call(|call| call.lock_names().contains(name))
    }

    /// Replaces each name that has a counterpart in the earlier run.
    pub(super) fn apply(&self, mut next: Next) -> Next {
        if let Next::Call(call) = &mut next {
            for name in call.names_mut() {
                if let Some(earlier_name) = self.earlier_names.get(&*name) {
                    *name = earlier_name.clone();
                }
            }
        }
        next
    }

    /// Returns the names from the earlier run that differ in this one.
    pub(super) fn changed(&self) -> impl Iterator<Item = Name> {
        self.earlier_names.iter().filter(|(now, before)| now != before).map(|(_, before)| before.clone())
    }
}
