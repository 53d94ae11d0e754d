//! Tells sales from refusals, in any language. It compares the shape of each response with two examples: the
//! first purchase, which found a free seat, and the last one, which found none. The number of seats plays no
//! part in this.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::readings::Shape;
use super::{Kind, Reading, Readings, Response, Step, has_digit, seats};

/// A code has few values: one for a sale, one for "sold out", and perhaps one for "try again".
pub(super) const CODES_MAX: usize = 3;

/// Reads each response as a sale, a refusal or unknown.
pub(super) fn read(responses: &[Arc<Response>]) -> Readings {
    let mut all = with_shapes(&without_false_sales(responses));
    add_codes(&mut all);
    let (sale, refusal) = examples(&all);
    for reading in &mut all.0 {
        reading.kind = reading.stated.unwrap_or_else(|| compare(reading, sale.as_ref(), refusal.as_ref()));
    }
    all
}

/// Returns an example of a sale, and one of a refusal.
fn examples(all: &Readings) -> (Option<Reading>, Option<Reading>) {
    let only_shape =
        |some: &Readings| some.first().filter(|first| !some.any(|it| it.shape != first.shape)).cloned();
    let last = all.last_buyer();
    let is_like_last = |reading: &Reading| last.is_some_and(|last| last.shape == reading.shape);
    let successes = all.only(|it| it.is_success());
    let others = successes.only(|it| !is_like_last(it));
    let firsts = successes.only(|it| it.step == Step::First && it.order.buyer == successes[0].order.buyer);

    // With one seat, no purchase comes before the final burst. The sale is then the only shape that differs
    // from the last response.
    let sale = only_shape(&firsts)
        .or_else(|| others.iter().find(|it| it.stated.is_some()).cloned())
        .or_else(|| only_shape(&others.at(&[Step::FirstBurst])))
        .or_else(|| only_shape(&others.at(&[Step::FinalBurst, Step::LateBuyer])))
        .or_else(|| only_shape(&others).filter(|_| firsts.is_empty()));

    // A first buyer who clicks twice can get two shapes. Until another buyer shows which is the sale, neither
    // is the refusal.
    let may_be_sale = sale.is_none() && firsts.any(is_like_last);
    // A 5xx is not an example, because the shop may have saved the ticket before its error. And an earlier
    // step's rejection says nothing about the purchase's responses.
    let refusal = last.filter(|last| !last.is_lost() && !last.is_earlier_step && !may_be_sale);
    let refusal = refusal.filter(|last| match last.stated {
        Some(kind) => kind == Kind::Refusal,
        None => all.any(|other| other.shape != last.shape),
    });
    (sale, refusal.cloned())
}

fn compare(reading: &Reading, sale: Option<&Reading>, refusal: Option<&Reading>) -> Kind {
    let is_like =
        |example: Option<&Reading>| example.is_some_and(|it| it.shape == reading.shape && !it.is_named);
    let is_named = |example: Option<&Reading>| example.is_some_and(|it| it.is_named);
    let is_plural = |example: Option<&Reading>| example.is_some_and(|it| is_plural_of(reading, it));
    // A refusal may give another reason, if it has the fields that only refusals have, and no word that only
    // sales have.
    let is_other_refusal = |(sale, refusal): (&Reading, &Reading)| {
        let is_of_sale =
            |word: &String| word != "#" && sale.wording.contains(word) && !refusal.wording.contains(word);
        reading.form != sale.form && reading.form == refusal.form && !reading.wording.iter().any(is_of_sale)
    };

    match () {
        () if is_like(sale) => Kind::Sale,
        () if is_like(refusal) => Kind::Refusal,
        () if reading.is_lost() => Kind::Unknown,
        () if reading.step == Step::Probe && sale.is_some() => Kind::Refusal,
        // Both examples are for one seat, so the user's text may not fit a cart.
        () if reading.is_cart() && !is_named(sale) && is_plural(sale) && !is_plural(refusal) => Kind::Sale,
        // If the user describes one of the two examples, a response that does not fit is the opposite.
        () if !reading.is_cart() && is_named(sale) => Kind::Refusal,
        () if !reading.is_cart() && is_named(refusal) => Kind::Sale,
        () if sale.zip(refusal).is_some_and(is_other_refusal) => Kind::Refusal,
        () => Kind::Unknown,
    }
}

/// Whether two responses differ only in numbers and in the endings of words, as "2 tickets" and "1 ticket"
/// do.
fn is_plural_of(cart: &Reading, example: &Reading) -> bool {
    let stems = &example.wording;
    cart.form == example.form
        && stems.iter().all(|stem| stem == "#" || cart.all_words().any(|word| word.starts_with(stem)))
        && cart.wording.iter().all(|word| word == "#" || stems.iter().any(|stem| word.starts_with(stem)))
}

/// A 4xx is not a sale if the last one has the user's text, as "sold out" has "sold".
fn without_false_sales(responses: &[Arc<Response>]) -> Vec<Arc<Response>> {
    let is_false_sale = |response: &Response| response.stated == Some(Kind::Sale) && response.status >= 400;
    let mut responses = responses.to_vec();
    if responses.iter().rfind(|it| it.step == Step::LateBuyer).is_some_and(|last| is_false_sale(last)) {
        for response in responses.iter_mut().filter(|it| is_false_sale(it)).map(Arc::make_mut) {
            response.stated = Some(Kind::Refusal);
            response.is_named = false;
        }
    }
    responses
}

/// A shape is the form of a response and its words, without those that vary among responses of one kind.
/// These are the words with a digit, single letters such as a row, and the words that only one buyer has
/// received, such as a booking code.
fn with_shapes(responses: &[Arc<Response>]) -> Readings {
    let mut first_receivers = HashMap::new();
    let mut fixed = HashSet::new();
    for response in responses {
        for word in response.all_words().filter(|word| word.len() > 1 && !has_digit(word)) {
            if *first_receivers.entry(word).or_insert(response.order.buyer) != response.order.buyer {
                fixed.insert(word);
            }
        }
    }

    // A page has thousands of words, so equal responses share their list.
    let mut known = HashMap::new();
    let readings = responses.iter().enumerate().map(|(position, response)| {
        let words = response.all_words().map(|word| if fixed.contains(word) { word } else { "#" });
        let next_index = known.len();
        let (index, wording) = known
            .entry((&response.form, BTreeSet::from_iter(words)))
            .or_insert_with_key(|(_, words)| {
                (next_index, Arc::new(words.iter().map(|&it| it.to_owned()).collect()))
            })
            .clone();
        let shape = Shape { index, codes: String::new() };
        Reading {
            response: response.clone(),
            index: position,
            shape,
            wording,
            kind: Kind::Unknown,
            repeats_id: false,
        }
    });
    Readings(readings.collect())
}

/// A number can be all that tells a refusal from the first sale: a code such as `"updated": 0`, or 0 in place
/// of an id. This adds such numbers to the shape.
fn add_codes(all: &mut Readings) {
    let Some(first) = all.iter().find(|it| it.is_success()).cloned() else { return };
    let alike = all.only(|it| it.shape == first.shape);
    let is_code = |place: &&String| {
        let value_count = alike.values_at(place).len();
        // With one seat, only one sale has its code.
        if first.step != Step::First {
            return value_count == 2 && alike.len() > 2;
        }
        let has_it_too =
            |it: &Reading| it.order.buyer != first.order.buyer && it.value_at(place) == first.value_at(place);
        value_count <= CODES_MAX && alike.any(has_it_too)
    };
    let is_id = |place: &&String| number(first.value_at(place)) > 0.0 && !alike.counts_down(place);
    let codes = first.words.keys().filter(is_code).filter(|place| alike.values_at(place).len() > 1);
    // A hall has few rows, so a row behaves like a code. But only a value such as 0 or -1 can be a refusal.
    let (parts_of_seat, codes): (Vec<_>, Vec<_>) =
        codes.partition(|place| seats::is_part(place, &first.seats));
    let ids = Vec::from_iter(first.words.keys().filter(is_id).chain(parts_of_seat));

    for reading in all.0.iter_mut().filter(|it| it.shape == first.shape) {
        let codes = Vec::from_iter(codes.iter().map(|place| reading.value_at(place)));
        let missing_ids = Vec::from_iter(ids.iter().filter(|place| number(reading.value_at(place)) <= 0.0));
        reading.shape.codes = format!("{codes:?} {missing_ids:?}");
    }
}

/// A missing value is 0, and a word is not a number.
fn number(value: &str) -> f64 {
    if value.is_empty() {
        0.0
    } else {
        value.parse().ok().filter(|it: &f64| it.is_finite()).unwrap_or(f64::NAN)
    }
}
