//! Derives alternative spellings of a database name, for `names.rs`, `create.rs` and the password file.

/// Returns the names that may have been in the shop's URL: `my_shop` and `my` for `my_shop_billing`.
pub(super) fn prefixes(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('_').map(|(at, _)| &name[..at]).filter(|prefix| !prefix.is_empty())
}

/// Removes slashes and spaces around a name, and between a prefix and its underscore.
pub(super) fn clean(name: &str) -> String {
    let is_stray = |c: char| c == '/' || c.is_whitespace();
    let parts = name.split('_').filter(|part| part.is_empty() || !part.chars().all(is_stray));
    parts.map(|part| part.trim_matches(is_stray)).collect::<Vec<_>>().join("_")
}
