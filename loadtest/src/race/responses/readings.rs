//! [`Readings`]: a round's responses, each with what it counts as.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Deref;
use std::sync::Arc;

use super::{Response, Step};

/// What a response counts as, in the order of the table. `docs/reference/race.md` explains each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::race) enum Kind {
    Sale,
    Order,
    SecondTicket,
    SameTicket,
    UnclearRepeat,
    Refusal,
    Retried,
    Unknown,
}

/// Equal for responses that differ only in what varies between buyers, such as a booking code.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::race) struct Shape {
    /// Numbers the combinations of form and wording.
    pub(super) index: usize,
    /// The values that are codes, if only those tell a sale from a refusal.
    pub(super) codes: String,
}

#[derive(Debug, Clone)]
pub(in crate::race) struct Reading {
    pub(super) response: Arc<Response>,
    /// Its position in the round.
    pub(in crate::race) index: usize,
    pub(in crate::race) shape: Shape,
    /// The words that other buyers have received too, and `#` for the rest.
    pub(super) wording: Arc<BTreeSet<String>>,
    pub(in crate::race) kind: Kind,
    /// Whether it has an id of its buyer's first sale.
    pub(in crate::race) repeats_id: bool,
}

impl Deref for Reading {
    type Target = Response;

    fn deref(&self) -> &Response {
        &self.response
    }
}

/// Some readings, in the order of the round.
#[derive(Debug, Clone, Default)]
pub(in crate::race) struct Readings(pub(in crate::race) Vec<Reading>);

impl Deref for Readings {
    type Target = [Reading];

    fn deref(&self) -> &[Reading] {
        &self.0
    }
}

impl Readings {
    /// Classifies these responses.
    pub(in crate::race) fn of(responses: &[Arc<Response>]) -> Self {
        super::tickets::read(super::shapes::read(responses))
    }

    pub(in crate::race) fn only(&self, keep: impl Fn(&Reading) -> bool) -> Self {
        Self(self.iter().filter(|reading| keep(reading)).cloned().collect())
    }

    pub(in crate::race) fn of_kind(&self, kinds: &[Kind]) -> Self {
        self.only(|reading| kinds.contains(&reading.kind))
    }

    pub(in crate::race) fn at(&self, steps: &[Step]) -> Self {
        self.only(|reading| steps.contains(&reading.step))
    }

    pub(in crate::race) fn any(&self, test: impl Fn(&Reading) -> bool) -> bool {
        self.iter().any(test)
    }

    pub(in crate::race) fn count(&self) -> i64 {
        self.len() as i64
    }

    /// Counts the buyers who have received them.
    pub(in crate::race) fn buyers(&self) -> i64 {
        HashSet::<i64>::from_iter(self.iter().map(|reading| reading.order.buyer)).len() as i64
    }

    /// Adds up the seats that their purchases want.
    pub(in crate::race) fn seats(&self) -> i64 {
        self.iter().map(|reading| reading.order.quantity).sum()
    }

    /// Like [`Self::seats`], but a buyer's retries count once.
    pub(in crate::race) fn seats_of_buyers(&self) -> i64 {
        HashMap::<i64, i64>::from_iter(self.iter().map(|it| (it.order.buyer, it.order.quantity)))
            .values()
            .sum()
    }

    /// Returns the response to the last buyer, who should have found no seat.
    pub(in crate::race) fn last_buyer(&self) -> Option<&Reading> {
        self.iter().rfind(|reading| reading.step == Step::LateBuyer)
    }

    pub(in crate::race) fn is_sold_out(&self) -> bool {
        self.last_buyer().is_some_and(|last| last.kind == Kind::Refusal)
    }

    /// Guesses the sales while no refusal is known. Their words can vary, as in "1 seat left".
    pub(in crate::race) fn likely_sales(&self, knows_refusals: bool) -> Self {
        let sale = self.iter().find(|reading| reading.kind == Kind::Sale);
        let is_like = |sale: &Reading, other: &Reading| {
            other.form == sale.form
                && other.wording.iter().any(|word| word != "#" && sale.wording.contains(word))
        };
        self.only(|it| {
            it.is_success()
                && (it.kind == Kind::Sale || knows_refusals || sale.is_some_and(|sale| is_like(sale, it)))
        })
    }

    /// Returns the different values at a place.
    pub(super) fn values_at(&self, place: &str) -> HashSet<&str> {
        self.iter().map(|reading| reading.value_at(place)).collect()
    }

    /// Whether a number falls by up to one with each seat that these sales take, as the free seats do.
    pub(super) fn counts_down(&self, place: &str) -> bool {
        let number = |sale: &Reading| sale.value_at(place).parse::<i64>().ok();
        let firsts = self.iter().filter(|sale| sale.order.buyer == self[0].order.buyer);
        let Some(start) = firsts.filter_map(number).max() else { return false };
        let range = start.saturating_sub(self.seats())..=start;
        self.iter().all(|sale| number(sale).is_some_and(|number| range.contains(&number)))
    }
}
