//! The model shop: each call's effect on its records, and the invariants that they must satisfy.
//!
//! Its clients are two *copies* (processes) of the learner's program.

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Call, Name, Reply};
use super::locks::Locks;
use super::world::World;
use super::{BOTH, CopyId};

/// A wrong outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    /// An event has sold more tickets than it had seats.
    Oversold {
        tickets: i32,
        seats: i32,
    },
    /// Too few buyers got a ticket, although seats remained.
    Unsold {
        tickets: i32,
        seats: i32,
    },
    /// The stored number of free seats does not match the tickets sold.
    Miscounted {
        stored: i32,
        free: i32,
    },
    /// A buyer has more than one ticket for the same event.
    SeveralTickets {
        buyer: usize,
        tickets: i32,
    },
    /// A buyer's tickets do not match the cart, which must be bought whole or not at all.
    Cart {
        buyer: usize,
    },
    ChargedTwice {
        purchase: usize,
    },
    NotCharged {
        purchase: usize,
    },
    /// The card was charged, but the payment was not recorded.
    NotRecorded {
        purchase: usize,
    },
    Deadlock,
    /// A copy has ended, and still holds a lock.
    KeptLock {
        who: CopyId,
    },
}

/// The shop's records: the stock of each event, and the payments.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Shop {
    pub(super) world: World,
    stock: BTreeMap<&'static str, Stock>,
    /// How often the card was charged, indexed by purchase.
    charges: [u32; 2],
    /// Whether the payment is recorded, indexed by purchase.
    recorded: [bool; 2],
    /// The idempotency keys of the charges so far.
    used_keys: BTreeSet<Name>,
}

/// The stock of one event.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Stock {
    /// The seats that were free at the start.
    capacity: i32,
    /// The free seats, according to the latest write.
    seats: i32,
    version: u64,
    /// The highest fencing token of any read or accepted write. A write with a lower one is rejected.
    fence: u64,
    /// The tickets sold, indexed by purchase.
    tickets: [i32; 2],
}

impl Shop {
    pub(super) fn new(world: World) -> Self {
        let stock = world.goal.events().iter().enumerate().map(|(index, &event)| {
            let seats = world.seats[index];
            let version = world.first_version(index);
            (event, Stock { capacity: seats, seats, version, fence: 0, tickets: [0; 2] })
        });
        Self {
            world,
            stock: stock.collect(),
            charges: [0; 2],
            recorded: [false; 2],
            used_keys: BTreeSet::new(),
        }
    }

    /// Executes a call. Returns `None` if it must wait for a lock.
    pub(super) fn execute(&mut self, locks: &mut Locks, who: CopyId, call: &Call) -> Option<Reply> {
        let purchase = self.world.purchase(who);
        Some(match *call {
            Call::Read { event, token } => {
                let stock = self.stock_mut(event);
                stock.fence = stock.fence.max(token.unwrap_or(0));
                Reply::Stock { seats: stock.seats, version: stock.version }
            }
            Call::Write { event, seats, tickets, token, version } => {
                let stock = self.stock_mut(event);
                if token.is_some_and(|token| token < stock.fence) {
                    return Some(Reply::StaleToken);
                }
                if version.is_some_and(|version| version != stock.version) {
                    return Some(Reply::StaleVersion);
                }

                stock.fence = token.unwrap_or(stock.fence);
                stock.version += 1;
                stock.seats = seats;
                stock.tickets[purchase] += tickets;
                Reply::Done
            }
            Call::Lock { ref names, wait } => match locks.acquire(who, names) {
                Some(token) => Reply::Granted { token: self.world.earlier_tokens() + token },
                None if wait => return None,
                None => Reply::Busy,
            },
            Call::Holds { ref name } => Reply::Held(locks.holds(who, name)),
            Call::Unlock { ref names } => {
                for name in names.iter() {
                    locks.release(who, name);
                }
                Reply::Done
            }
            Call::LookUp => Reply::Paid(self.recorded[purchase]),
            Call::Record => {
                let is_new = !self.recorded[purchase];
                self.recorded[purchase] = true;
                Reply::Created(is_new)
            }
            Call::Charge { ref key } => {
                let is_new = match key {
                    Some(key) => self.used_keys.insert(key.clone()),
                    None => true,
                };
                if is_new {
                    self.charges[purchase] += 1;
                }
                Reply::Done
            }
        })
    }

    /// Checks what must be true after each call.
    pub(crate) fn violation_now(&self) -> Option<Violation> {
        if let Some(stock) = self.stock.values().find(|stock| stock.sold() > stock.capacity) {
            return Some(Violation::Oversold { tickets: stock.sold(), seats: stock.capacity });
        }
        self.charges
            .iter()
            .position(|&charges| charges > 1)
            .map(|purchase| Violation::ChargedTwice { purchase })
    }

    /// Checks what must be true when both copies have ended. After a conflict, one buyer may give up, but not
    /// both.
    pub(super) fn violation_at_end(&self, had_conflict: bool) -> Option<Violation> {
        if self.world.goal.is_payment() {
            BOTH.into_iter().find_map(|who| self.payment_violation(self.world.purchase(who)))
        } else {
            let served_buyers_min = if had_conflict { 1 } else { 2 };
            self.sale_violation().or_else(|| self.unsold(served_buyers_min))
        }
    }

    /// Returns a violation if fewer than `buyers` buyers got tickets although seats remained.
    pub(super) fn unsold(&self, buyers: i32) -> Option<Violation> {
        // The scarcest event that both buyers want limits how many of them can be served.
        let shared_events = self.world.cart(0).iter().filter(|event| self.world.cart(1).contains(event));
        let scarcest = shared_events.map(|event| &self.stock[event]).min_by_key(|stock| stock.capacity)?;
        let tickets = scarcest.sold();
        let seats = scarcest.capacity;
        let is_undersold = !self.world.goal.is_payment() && tickets < seats.min(buyers);
        is_undersold.then_some(Violation::Unsold { tickets, seats })
    }

    /// Checks that a purchase was both charged and recorded.
    fn payment_violation(&self, purchase: usize) -> Option<Violation> {
        if self.charges[purchase] == 0 {
            return Some(Violation::NotCharged { purchase });
        }
        (!self.recorded[purchase]).then_some(Violation::NotRecorded { purchase })
    }

    /// Checks that each buyer got the whole cart once or nothing, and that the stock matches the tickets.
    fn sale_violation(&self) -> Option<Violation> {
        for buyer in BOTH {
            if let Some(tickets @ 2..) = self.stock.values().map(|stock| stock.tickets[buyer]).max() {
                return Some(Violation::SeveralTickets { buyer, tickets });
            }

            let cart = self.world.cart(buyer);
            let has_per_cart_event = |tickets| {
                self.stock.iter().all(|(event, stock)| {
                    let expected = if cart.contains(event) { tickets } else { 0 };
                    stock.tickets[buyer] == expected
                })
            };
            if !has_per_cart_event(0) && !has_per_cart_event(1) {
                return Some(Violation::Cart { buyer });
            }
        }

        self.stock.values().find_map(|stock| {
            let free = stock.capacity - stock.sold();
            (stock.seats != free).then_some(Violation::Miscounted { stored: stock.seats, free })
        })
    }

    fn stock_mut(&mut self, event: &str) -> &mut Stock {
        self.stock.get_mut(event).expect("the event was checked with the request")
    }
}

impl Stock {
    fn sold(&self) -> i32 {
        self.tickets.iter().sum()
    }
}
