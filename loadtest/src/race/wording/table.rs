//! Lists a round's responses in groups of one kind and one shape.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Display;

use indexmap::IndexSet;
use regex::regex;

use crate::race::responses::{Kind, Reading, Readings, one_line};

const EXAMPLE_WIDTH: usize = 53;
const GROUPS_OF_A_KIND_MAX: usize = 5;

pub(super) fn table(readings: &Readings) -> String {
    if readings.is_empty() {
        return String::new();
    }
    let mut text = row("responses", "counted as", "example");
    let echoes =
        Vec::from_iter(HashSet::<&str>::from_iter(readings.iter().map(|it| it.echoes.as_str()))).join(",");
    for kind in BTreeSet::from_iter(readings.iter().map(|it| it.kind)) {
        let own = readings.of_kind(&[kind]);
        let mut shapes = IndexSet::<_>::from_iter(own.iter().map(|it| &it.shape));
        shapes.truncate(GROUPS_OF_A_KIND_MAX);
        for &shape in &shapes {
            let group = own.only(|it| it.shape == *shape);
            let mark =
                mark(&group, &readings.only(|it| it.shape != *shape && it.kind != Kind::SameTicket), &echoes);
            text += &row(group.len(), name(kind), &example(&group[0], mark.unwrap_or_default()));

            // The shop may have saved a ticket before its error.
            let needs_count =
                group[0].is_lost() && readings.last_buyer().is_none_or(|last| last.shape != *shape);
            let Some(mark) = mark.filter(|_| kind == Kind::Unknown && !needs_count) else { continue };
            if group[0].status < 300 {
                text += &row("", "", &format!("if a sale:    --sold-text '{mark}'"));
            }
            text += &row("", "", &format!("if a refusal: --refused-text '{mark}'"));
        }
        let more = own.only(|it| !shapes.contains(&it.shape)).len();
        if more > 0 {
            text += &row(more, name(kind), "(other shapes)");
        }
    }
    text
}

fn name(kind: Kind) -> &'static str {
    match kind {
        Kind::Sale => "sale",
        Kind::Order => "order",
        Kind::SecondTicket => "second ticket",
        Kind::SameTicket => "same ticket",
        Kind::UnclearRepeat => "unclear repeat",
        Kind::Refusal => "refusal",
        Kind::Retried => "retried",
        Kind::Unknown => "unknown",
    }
}

fn row(responses: impl Display, kind: &str, text: &str) -> String {
    format!("{responses:>9}  {kind:<15}{text}\n")
}

/// Returns a JSON member or a word that only this group has. It has no character that is special within a
/// shell's single quotes. It is not a name or an id: several buyers have received it, and none has sent it.
fn mark<'a>(group: &'a Readings, others: &Readings, echoes: &str) -> Option<&'a str> {
    if group[0].status == 0 || others.is_empty() || group.buyers() < 2 {
        return None;
    }
    // The last group matches the rest of a member's name, which is not a word of the response.
    let pieces = regex!(
        r#"(?-u:"\w+": ?(?:true|false|null|-?\d+))|[0-9A-Za-z_\u{c0}-\u{1fff}\u{3040}-\u{d7ff}]{2,22}((?-u:\w*)":)?"#
    );
    let pieces =
        pieces.captures_iter(group[0].text.get("200 ".len()..)?).filter(|found| found.get(1).is_none());
    let own = Vec::from_iter(pieces.map(|found| found.get_match().as_str()).filter(|piece| {
        !echoes.contains(piece)
            && !others.any(|it| it.text.contains(piece))
            && !group.any(|it| !it.text.contains(piece))
    }));
    own.iter()
        .find(|piece| piece.chars().count() >= 4 && !piece.contains(|c: char| c.is_ascii_digit()))
        .or(own.first())
        .copied()
}

/// Shortens a response to its beginning, or to the part that differs from the others.
fn example(response: &Reading, mark: &str) -> String {
    let text = &response.text;
    let start = text[..text.find(mark).unwrap_or_default()].chars().count();
    if start + mark.chars().count() <= EXAMPLE_WIDTH {
        return one_line(text, EXAMPLE_WIDTH);
    }
    one_line(
        &format!("{} …{}", response.status, String::from_iter(text.chars().skip(start.saturating_sub(16)))),
        EXAMPLE_WIDTH,
    )
}
