//! Decides whether several responses to one purchase show one ticket or two. Only ids can prove that two
//! sales are one ticket. An id is recognised by how its values behave, not by its name.

use std::collections::{HashMap, HashSet};

use super::{Kind, Order, Reading, Readings, Step};

/// The places of a sale that identify its ticket.
struct Ids<'a> {
    sales_by_buyer: HashMap<i64, Vec<&'a Reading>>,
    ids: Vec<&'a String>,
    /// The places whose change proves a second ticket.
    proofs: Vec<&'a String>,
}

/// Refines the kinds of the repeats, and of the responses that a retry has resolved.
pub(super) fn read(all: Readings) -> Readings {
    let late_retries = all.at(&[Step::LateRetry]);
    let sales = all.only(|it| it.kind == Kind::Sale && it.step != Step::LateRetry);
    let ids = Ids::find(&sales, &[&all.of_kind(&[Kind::Refusal]), &late_retries]);
    let last_kinds = HashMap::<_, _>::from_iter(all.iter().map(|it| (it.order.buyer, it.kind)));
    // A retry shows what became of a lost response only if the shop repeats a ticket even when it is sold
    // out.
    let trusts_retries = late_retries.any(|it| it.kind != Kind::Refusal && ids.is_repeated_in(it));
    let late_ids_vary = ids.ids.iter().any(|place| varies(&late_retries, place));

    let kind_of = |reading: &Reading| {
        let first = ids.original_of(reading);
        let is_late = reading.step == Step::LateRetry;
        let differs = first.is_some_and(|first| ids.differ(first, reading));
        let is_settled = first.is_some() || last_kinds[&reading.order.buyer] == Kind::Refusal;
        match reading.kind {
            Kind::Refusal => Kind::Refusal,
            kind if first.is_some_and(|first| first.index == reading.index) => kind,
            _ if reading.is_lost() && trusts_retries && is_settled => Kind::Retried,
            _ if reading.is_lost() => Kind::Unknown,
            _ if ids.is_repeated_in(reading) && differs && !is_late => Kind::UnclearRepeat,
            _ if ids.is_repeated_in(reading) => Kind::SameTicket,
            Kind::Unknown => Kind::Unknown,
            // No seat was left for a late retry, unless each has got a new id.
            _ if is_late && !late_ids_vary => Kind::SameTicket,
            _ if differs && !is_late => Kind::SecondTicket,
            _ => Kind::UnclearRepeat,
        }
    };
    let refine =
        |it: &Reading| Reading { kind: kind_of(it), repeats_id: ids.is_repeated_in(it), ..it.clone() };
    Readings(all.iter().map(refine).collect())
}

impl<'a> Ids<'a> {
    /// Each list of `unsold` has responses that sold nothing.
    fn find(sales: &'a Readings, unsold: &[&Readings]) -> Self {
        let mut sales_by_buyer = HashMap::<_, Vec<_>>::new();
        sales.iter().for_each(|sale| sales_by_buyer.entry(sale.order.buyer).or_default().push(sale));
        let places =
            sales.first().filter(|_| sales_by_buyer.len() > 1).into_iter().flat_map(|it| it.words.keys());
        let (mut proofs, others): (Vec<_>, Vec<_>) = places.partition(|place| sales.counts_down(place));

        // A cart's response may have its ids in other places.
        let singles = sales.only(|sale| !sale.is_cart());
        let is_id = |place: &&String| is_unique(&singles, place) && !is_echo(&singles, place);
        let ids = Vec::from_iter(others.into_iter().filter(is_id));
        // A value that also changes when nothing is sold, such as the id of a request, proves no second
        // ticket.
        proofs.extend(ids.iter().filter(|place| !unsold.iter().any(|readings| varies(readings, place))));
        Self { sales_by_buyer, ids, proofs }
    }

    /// Returns the earlier sale that a response may repeat, or else its buyer's first one.
    fn original_of(&self, reading: &Reading) -> Option<&'a Reading> {
        let own = self.sales_by_buyer.get(&reading.order.buyer)?;
        own.iter()
            .find(|sale| sale.index < reading.index && !self.differ(sale, reading))
            .or(own.first())
            .copied()
    }

    /// Whether two responses certainly show different tickets.
    fn differ(&self, one: &Reading, other: &Reading) -> bool {
        self.proofs
            .iter()
            .any(|place| one.words.get(*place).zip(other.words.get(*place)).is_some_and(|(a, b)| a != b))
    }

    /// Whether a later response has an id of its original.
    fn is_repeated_in(&self, reading: &Reading) -> bool {
        let first = self.original_of(reading).filter(|first| first.index != reading.index);
        first.is_some_and(|first| {
            let has_same =
                |place: &&String| first.words.get(*place).is_some_and(|id| id == reading.value_at(place));
            // A cart may have its ids in other places, so an equal response counts too.
            self.ids.iter().any(has_same)
                || (first.is_cart() && !self.ids.is_empty() && first.words == reading.words)
        })
    }
}

/// Whether each sale has a value that no other buyer has.
fn is_unique(sales: &Readings, place: &str) -> bool {
    let mut owners = HashMap::new();
    sales.iter().all(|sale| {
        let value = sale.value_at(place);
        !value.is_empty() && *owners.entry(value).or_insert(sale.order.buyer) == sale.order.buyer
    })
}

/// Whether the values only repeat what the buyers have sent, as `user-7` does.
fn is_echo(sales: &Readings, place: &str) -> bool {
    let sent_numbers: [fn(Order) -> i64; 2] = [|order| order.buyer, |order| order.seat];
    sent_numbers.into_iter().any(|sent| {
        let rests = sales.iter().map(|sale| {
            let value = sale.value_at(place);
            let (start, end) = value.rsplit_once(&sent(sale.order).to_string()).unwrap_or((value, ""));
            format!("{start}{end}")
        });
        HashSet::<String>::from_iter(rests).len() == 1
    })
}

fn varies(readings: &Readings, place: &str) -> bool {
    readings.values_at(place).iter().filter(|value| !value.is_empty()).count() > 1
}
