//! The syntax of a threshold: a name, an operator and a limit, with or without spaces.
//!
//! The caller decides which names and units are valid.

/// A comparison of two numbers.
#[derive(Debug, Clone, Copy)]
pub struct Operator {
    /// How it is written.
    pub symbol: &'static str,
    compare: Compare,
}

type Compare = fn(&f64, &f64) -> bool;

/// Longer symbols come first, so that `<=` is not mistaken for `<` or `=`.
const OPERATORS: [(&str, Compare); 8] = [
    ("===", f64::eq),
    ("==", f64::eq),
    ("!=", f64::ne),
    ("<=", f64::le),
    (">=", f64::ge),
    ("<", f64::lt),
    (">", f64::gt),
    ("=", f64::eq),
];

impl Operator {
    /// Compares a measured value with its limit.
    pub fn holds(self, value: f64, limit: f64) -> bool {
        (self.compare)(&value, &limit)
    }
}

/// Splits `p(95) < 500` into its three parts.
pub fn parse(text: &str) -> Option<(&str, Operator, &str)> {
    OPERATORS.into_iter().find_map(|(symbol, compare)| {
        let (name, limit) = text.split_once(symbol)?;
        Some((name.trim(), Operator { symbol, compare }, limit.trim()))
    })
}
