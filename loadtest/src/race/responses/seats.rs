//! Finds one seat in the responses of several buyers. A shop can sell the right number of tickets, and still
//! give two of them the same seat.
//!
//! Equal values prove an oversell only if the user has named the field, because seat 2 may exist in each row.
//! Otherwise, equal values in a field with "seat" in its name only prevent a pass.

use std::collections::{HashMap, HashSet};

use regex::regex;

use super::{Json, Order, Readings, one_line};
use crate::race::plan::SeatFields;

/// A name with one of these words says something about seats, but not which seat a buyer has.
const OTHER_WORDS: &str = "amount available capacity category class cost count fee free left max next per \
    price quantity remaining sold status taken total type";

/// One way to read a response's seat.
#[derive(Debug, Clone)]
pub(in crate::race) struct Seat {
    /// The names of its JSON fields, separated by commas.
    pub(in crate::race) field: String,
    value: String,
    may_be_quantity: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::race) struct SharedSeat {
    /// Empty if the buyers have chosen the seat.
    pub(in crate::race) field: String,
    pub(in crate::race) seat: String,
    pub(in crate::race) buyers: usize,
}

/// A path, such as `.tickets[].seat`, and its value.
type Field<'a> = (String, &'a Json);

/// Reads a response once for each of its seats.
pub(super) fn find(json: &Json, quantity: i64, setting: &SeatFields) -> Vec<Seat> {
    let quantity = quantity as usize;
    let seats = (0..quantity).flat_map(|index| {
        let fields = fields(json, String::new(), index, quantity);
        match setting {
            SeatFields::None => Vec::new(),
            SeatFields::Guess => guess(&fields),
            SeatFields::Named(names) => {
                let values: Option<Vec<_>> = names.iter().map(|name| value_of(name, &fields)).collect();
                let seat = |values: Vec<_>| Seat {
                    field: names.join(","),
                    value: values.join(", "),
                    may_be_quantity: false,
                };
                Vec::from_iter(values.map(seat))
            }
        }
    });
    seats.collect()
}

fn guess(fields: &[Field]) -> Vec<Seat> {
    let seat_of = |parts: &[&Field], may_be_quantity| Seat {
        field: Vec::from_iter(parts.iter().map(|(path, _)| name_of(path))).join(","),
        value: Vec::from_iter(parts.iter().map(|(_, value)| value.to_text())).join(", "),
        may_be_quantity,
    };
    // These ends of a name certainly mean one seat, as in `assigned_seat`, `seatNo` and `seats[].id`.
    let is_one_seat =
        |path| regex!(" seat(s item)?( (code|id|label|no|nr|number)(s? item)?)?$").is_match(&words_of(path));

    let parts = Vec::from_iter(
        fields.iter().filter(|(path, value)| value.as_text().is_some() && is_about_seat(path)),
    );
    let certain =
        Vec::from_iter(parts.iter().filter(|(path, _)| is_one_seat(path)).map(|it| seat_of(&[it], false)));
    // Other names count together, such as `seat_row` and `seat_column`.
    if certain.is_empty() && !parts.is_empty() { vec![seat_of(&parts, true)] } else { certain }
}

/// Whether a place of a response with these seats helps to name one.
pub(super) fn is_part(place: &str, seats: &[Seat]) -> bool {
    let mut names = seats.iter().flat_map(|seat| seat.field.split(',').chain(["row"]));
    names.any(|name| is_about_seat(place) || words_of(place).ends_with(&words_of(&name_of(name))))
}

/// Returns the seats of these sales. A field such as `seats` is a quantity instead, if its values are all
/// equal, or what each buyer wanted.
pub(in crate::race) fn comparable(sales: &Readings) -> Vec<(Order, &Seat)> {
    let all = Vec::from_iter(sales.iter().flat_map(|sale| sale.seats.iter().map(|seat| (sale.order, seat))));
    let is_quantity = |(order, seat): &(Order, &Seat)| {
        seat.may_be_quantity && (seat.value == all[0].1.value || seat.value == order.quantity.to_string())
    };
    if all.iter().all(is_quantity) { Vec::new() } else { all }
}

/// Returns the seat that the most buyers have got, if several have. A buyer's repeats count once.
pub(in crate::race) fn most_shared(sales: &Readings) -> Option<SharedSeat> {
    let mut holders = HashMap::<_, HashSet<_>>::new();
    let mut most: Option<SharedSeat> = None;
    for (order, Seat { field, value, .. }) in comparable(sales) {
        let buyers = holders.entry((field, value)).or_default();
        buyers.insert(order.buyer);
        if buyers.len() > most.as_ref().map_or(1, |most| most.buyers) {
            most = Some(SharedSeat { field: field.clone(), seat: one_line(value, 40), buyers: buyers.len() });
        }
    }
    most
}

fn is_about_seat(path: &str) -> bool {
    let is_other_word = |word| OTHER_WORDS.split(' ').any(|other| other == word);
    path.to_lowercase().contains("seat") && !words_of(path).split(' ').any(is_other_word)
}

/// Turns `.seats[].rowNo` into ` seats item row no`.
fn words_of(path: &str) -> String {
    let spaced = regex!("([a-z])([A-Z])").replace_all(&path.replace("[]", " item "), "$1 $2").to_lowercase();
    spaced
        .split(|c: char| !c.is_alphabetic())
        .filter(|word| !word.is_empty())
        .flat_map(|word| [" ", word])
        .collect()
}

/// Lists the texts, numbers and objects. Of a list, it reads the item of the seat with this index. A list
/// that is longer than the purchase is something else, such as a plan of the hall.
fn fields(json: &Json, path: String, index: usize, quantity: usize) -> Vec<Field<'_>> {
    match json {
        Json::List(items) if items.len() <= quantity => items
            .get(index)
            .or(items.first())
            .map_or_default(|item| fields(item, path + "[]", index, quantity)),
        Json::Object(members) => {
            let inner =
                members.iter().flat_map(|(name, it)| fields(it, format!("{path}.{name}"), index, quantity));
            [(path.clone(), json)].into_iter().chain(inner).collect()
        }
        Json::Text(text) if !text.is_empty() => vec![(path, json)],
        _ => Vec::new(),
    }
}

/// Finds a field by its path, or by an end that no other path has.
fn value_of(name: &str, fields: &[Field]) -> Option<String> {
    let name = name_of(name);
    let mut found = Vec::from_iter(fields.iter().filter(|(path, _)| name_of(path) == name));
    if found.is_empty() {
        found.extend(fields.iter().filter(|(path, _)| name_of(path).ends_with(&format!(".{name}"))));
    }
    if let [(_, value)] = found[..] { Some(value.to_text()) } else { None }
}

/// Turns `tickets[0].seat` and `#tickets.0.seat` into `tickets.seat`.
fn name_of(path: &str) -> String {
    let path = regex!(r"\[0?]|\.0(?-u:\b)").replace_all(path, "");
    regex!("[ -]+").replace_all(path.trim_start_matches(['#', '$', '.']), "_").into_owned()
}
