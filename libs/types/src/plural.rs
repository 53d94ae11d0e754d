//! Pluralizes nouns in reports.

use std::fmt::Display;

/// Returns the number with its noun: `1 seat`, `2 seats`.
pub fn plural(count: impl Display, noun: &str) -> String {
    match count.to_string().as_str() {
        "1" => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::plural;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 11].map(|count| plural(count, "seat")), ["0 seats", "1 seat", "11 seats"]);
    }
}
