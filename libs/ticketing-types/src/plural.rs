//! Pluralizes nouns in reports.

use std::fmt::Display;

/// Returns the number with its noun: `1 seat`, `2 seats`. The noun must form its plural with a plain "s".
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
        assert_eq!(plural(0, "seat"), "0 seats");
        assert_eq!(plural(1, "seat"), "1 seat");
        assert_eq!(plural(11, "seat"), "11 seats");
    }
}
