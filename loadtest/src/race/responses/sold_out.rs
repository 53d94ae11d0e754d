//! [`SoldOut`]: tells "sold out" from other rejections. The buyers after the final burst show what it looks
//! like.

use std::collections::{HashMap, HashSet};

use goose_k6::session::Exchange;
use regex::regex;

use super::readings::Shape;
use super::shapes::CODES_MAX;
use super::{Json, Kind, Reading, Readings, Reason, Step, has_digit};

pub(in crate::race) struct SoldOut {
    examples: Readings,
    /// The places of each example's shape whose values are codes.
    codes: HashMap<Shape, Vec<String>>,
}

impl SoldOut {
    pub(in crate::race) fn in_round(all: &Readings) -> Self {
        // Some shops say it with a 500.
        let examples = all
            .at(&[Step::LateBuyer, Step::LateCart])
            .only(|it| it.kind == Kind::Refusal || it.status == 500);
        let mut codes = HashMap::new();
        for example in examples.iter() {
            codes.entry(example.shape.clone()).or_insert_with(|| {
                let alike = all.only(|it| it.shape == example.shape);
                let places = HashSet::<&String>::from_iter(alike.iter().flat_map(|it| it.words.keys()));
                let is_code =
                    |place: &&String| alike.values_at(place).len() <= CODES_MAX.min(alike.len() / 2);
                places.into_iter().filter(is_code).cloned().collect()
            });
        }
        Self { examples, codes }
    }

    pub(in crate::race) fn matches(&self, reading: &Reading) -> bool {
        if let Some(reason) = reading.reason {
            return reason == Reason::SoldOut;
        }
        self.examples.any(|example| {
            let agrees =
                |place: &String| reading.words.get(place).is_none_or(|it| it == example.value_at(place));
            (reading.problem.is_some() && reading.problem == example.problem)
                || (reading.is_named && reading.status == example.status)
                || (reading.shape == example.shape && self.codes[&example.shape].iter().all(agrees))
        })
    }
}

/// Returns the identity of a 4xx response with RFC 9457 problem details, unless they say no more than the
/// status. Two responses with the same identity mean the same, even if their other fields differ.
pub(super) fn problem(exchange: &Exchange, body: &Json) -> Option<String> {
    let status = Some(exchange.status).filter(|status| (400..500).contains(status))?.to_string();
    let kind = body.get("type")?.as_text()?;
    let title = body.get("title")?.as_text()?;

    // Other formats have these two fields as well, as in {"type": "error", "title": "Sorry"}.
    let media_type = exchange.headers.get("content-type").and_then(|value| value.to_str().ok());
    let is_problem =
        kind.contains([':', '/']) || media_type.is_some_and(|it| it.to_lowercase().contains("problem+json"));
    // Frameworks use one `type` for all errors with one status, and a title that only repeats the status.
    let generic_title = regex!(
        r"(?i-u)^(bad request|conflict|forbidden|gone|locked|not (acceptable|found)|precondition failed|unprocessable \w+)$"
    );
    let is_generic = kind.is_empty()
        || kind.split(|c: char| !c.is_ascii_digit()).any(|number| number == status)
        || regex!(r"(?i-u)^about:blank|\brfc[-/]?\d{4}|http-?status").is_match(kind)
        || generic_title.is_match(title);

    // With a catch-all type such as "validation-error", only the detail names the reason. Ids and counts
    // vary.
    let detail = body.get("detail").map_or_default(Json::to_text);
    let reason =
        Vec::from_iter(detail.split_whitespace().map(|word| if has_digit(word) { "#" } else { word }));
    (is_problem && !is_generic).then(|| format!("{:?}", (status, kind, title, reason)))
}
