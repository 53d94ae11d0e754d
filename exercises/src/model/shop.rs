//! The records of the shop: what each call does to them, and which outcomes are wrong.

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Call, Name, Reply};
use super::locks::Locks;
use super::{BOTH, Goal, Who};

/// A wrong outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wrong {
    Oversold {
        tickets: i32,
        seats: i32,
    },
    Unsold {
        tickets: i32,
        seats: i32,
    },
    Miscounted {
        stored: i32,
        free: i32,
    },
    /// A buyer has neither one ticket for each event nor none at all.
    Cart {
        buyer: usize,
    },
    ChargedTwice {
        buyer: usize,
    },
    NotCharged {
        buyer: usize,
    },
    NotRecorded {
        buyer: usize,
    },
    Deadlock,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Shop {
    goal: Goal,
    capacity: i32,
    stock: BTreeMap<&'static str, Stock>,
    /// By buyer, as is `recorded`.
    charges: [u32; 2],
    recorded: [bool; 2],
    keys: BTreeSet<Name>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Stock {
    seats: i32,
    version: u64,
    /// The highest token that a call has stored.
    fence: u64,
    tickets: [i32; 2],
}

impl Shop {
    pub(super) fn new(goal: Goal, capacity: i32) -> Self {
        let stock = Stock { seats: capacity, version: 1, fence: 0, tickets: [0; 2] };
        let stock = goal.events().iter().map(|&event| (event, stock.clone())).collect();
        Self { goal, capacity, stock, charges: [0; 2], recorded: [false; 2], keys: BTreeSet::new() }
    }

    /// Executes a call. Returns `None` if it must wait for a lock.
    pub(super) fn execute(&mut self, locks: &mut Locks, who: Who, call: &Call) -> Option<Reply> {
        let buyer = self.goal.buyer(who);
        Some(match *call {
            Call::Read { event, token } => {
                let stock = self.stock(event);
                stock.fence = stock.fence.max(token.unwrap_or(0));
                Reply::Stock { seats: stock.seats, version: stock.version }
            }
            Call::Write { event, seats, tickets, token, version } => {
                let stock = self.stock(event);
                if token.is_some_and(|token| token < stock.fence) {
                    return Some(Reply::StaleToken);
                }
                if version.is_some_and(|version| version != stock.version) {
                    return Some(Reply::StaleVersion);
                }
                stock.fence = token.unwrap_or(stock.fence);
                stock.version += 1;
                stock.seats = seats;
                stock.tickets[buyer] += tickets;
                Reply::Done
            }
            Call::Lock { ref names, wait } => match locks.acquire(who, names) {
                Some(token) => Reply::Granted { token },
                None if wait => return None,
                None => Reply::Busy,
            },
            Call::Holds { ref name } => Reply::Held(locks.holds(who, name)),
            Call::Unlock { ref names } => {
                names.iter().for_each(|name| locks.release(who, name));
                Reply::Done
            }
            Call::LookUp => Reply::Paid(self.recorded[buyer]),
            Call::Record => Reply::Created(!std::mem::replace(&mut self.recorded[buyer], true)),
            Call::Charge { ref key } => {
                if key.as_ref().is_none_or(|key| self.keys.insert(key.clone())) {
                    self.charges[buyer] += 1;
                }
                Reply::Done
            }
        })
    }

    /// Checks what must be true after each call.
    pub(crate) fn wrong_now(&self) -> Option<Wrong> {
        let mut sold = self.stock.values().map(|stock| stock.tickets.iter().sum());
        if let Some(tickets) = sold.find(|&tickets| tickets > self.capacity) {
            return Some(Wrong::Oversold { tickets, seats: self.capacity });
        }
        self.charges.iter().position(|&charges| charges > 1).map(|buyer| Wrong::ChargedTwice { buyer })
    }

    /// Checks what must be true when both copies have ended.
    pub(crate) fn wrong_at_end(&self) -> Option<Wrong> {
        if self.goal.is_payment() {
            BOTH.into_iter().find_map(|who| self.wrong_payment(self.goal.buyer(who)))
        } else {
            self.wrong_sale()
        }
    }

    fn wrong_payment(&self, buyer: usize) -> Option<Wrong> {
        if self.charges[buyer] == 0 {
            return Some(Wrong::NotCharged { buyer });
        }
        (!self.recorded[buyer]).then_some(Wrong::NotRecorded { buyer })
    }

    fn wrong_sale(&self) -> Option<Wrong> {
        for buyer in BOTH {
            let has_of_each = |tickets| self.stock.values().all(|stock| stock.tickets[buyer] == tickets);
            if !has_of_each(0) && !has_of_each(1) {
                return Some(Wrong::Cart { buyer });
            }
        }
        self.stock.values().find_map(|stock| {
            let tickets = stock.tickets.iter().sum();
            let free = self.capacity - tickets;
            if stock.seats != free {
                return Some(Wrong::Miscounted { stored: stock.seats, free });
            }
            (free > 0).then_some(Wrong::Unsold { tickets, seats: self.capacity })
        })
    }

    fn stock(&mut self, event: &str) -> &mut Stock {
        self.stock.get_mut(event).expect("the event was checked with the request")
    }
}
