//! Conditions on the result of `loadtest sale`, from its script and from `--threshold`.
//!
//! Each is a name, an operator and a number, with or without spaces. goose judges latencies and errors; the counts of the
//! audit are judged here.

use buyers::RoundReport;
use goose_k6::condition::{self, Operator};
use serde::Deserialize;

use crate::parse;

/// The numbers of the audit that a threshold can name.
type Count = (&'static str, fn(&RoundReport) -> i64);
const COUNTS: [Count; 4] = [
    ("oversold", |report| report.oversold),
    ("undersold", |report| report.undersold),
    ("double_charged", |report| report.double_charged),
    ("sold", |report| report.sold),
];

/// A condition on the result of a sale.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Threshold {
    /// A rule on a count of the audit.
    Count(Count, Operator, i64),
    /// A rule on latencies or errors, in the words of goose.
    Goose(String),
}

impl TryFrom<String> for Threshold {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).ok_or_else(|| {
            let counts = COUNTS.map(|count| count.0).join(", ");
            format!(
                "`{text:.60}` is not a threshold: write `oversold == 0` (the counts are {counts}), \
                 `p99 < 500` (milliseconds) or `error-rate < 1` (percent)"
            )
        })
    }
}

impl Threshold {
    fn parse(text: &str) -> Option<Self> {
        let of_goose =
            |rule: String| rule.parse::<goose::threshold::Threshold>().is_ok().then_some(Self::Goose(rule));
        let (name, operator, value) = condition::parse(text)?;
        // k6 writes `p(95)`.
        let name = name.to_lowercase().replace(['(', ')'], "").replace('-', "_");
        if let Some(count) = COUNTS.into_iter().find(|count| count.0 == name) {
            return Some(Self::Count(count, operator, value.parse().ok()?));
        }
        let start = format!("{} {}", name.replace('_', "-"), operator.symbol);
        of_goose(text.to_owned())
            .or_else(|| of_goose(format!("{start} {value}")))
            .or_else(|| of_goose(format!("{start} {}ms", parse::milliseconds(value).ok()?)))
    }

    /// Returns the rule if goose judges it.
    pub(crate) fn rule_of_goose(&self) -> Option<String> {
        match self {
            Self::Goose(rule) => Some(rule.clone()),
            Self::Count(..) => None,
        }
    }

    /// Returns the threshold and the real number, if the report misses it. Without an audit, there is no number.
    pub(crate) fn missed_by(&self, report: &RoundReport) -> Option<String> {
        match self {
            _ if !report.is_counted() => None,
            Self::Count((name, of), operator, limit) if !operator.holds(of(report) as f64, *limit as f64) => {
                Some(format!("{name} {} {limit}, it was {}", operator.symbol, of(report)))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_read_as_people_type_it() {
        assert!(matches!(
            Threshold::parse("oversold==0"),
            Some(Threshold::Count(("oversold", _), Operator { symbol: "==", .. }, 0))
        ));
        assert!(matches!(
            Threshold::parse("Sold >=5"),
            Some(Threshold::Count(("sold", _), Operator { symbol: ">=", .. }, 5))
        ));
        for (typed, rule) in
            [("p(95)<500", "p95 < 500"), ("max<1m30s", "max < 90000ms"), ("error_rate<1%", "error-rate < 1%")]
        {
            assert_eq!(Threshold::parse(typed).expect(typed).rule_of_goose().expect(typed), rule);
        }
        for wrong in ["sold <> 0", "sold == 1,000", "p95", "error-rate < 1s"] {
            assert!(Threshold::parse(wrong).is_none(), "{wrong}");
        }
    }
}
