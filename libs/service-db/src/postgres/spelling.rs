//! Derives alternative spellings of a database name, for `names.rs`, `create.rs` and the password file.
//!
//! A service's database name is the name in the shop's URL, an underscore, and the service: `shop_billing`.

/// Returns the names that may have been in the shop's URL: `my_shop` and `my` for `my_shop_billing`.
pub(super) fn prefixes(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('_').map(|(index, _)| &name[..index]).filter(|prefix| !prefix.is_empty())
}

/// Removes slashes and spaces around a name and its underscores: `shop/_billing` becomes `shop_billing`.
pub(super) fn trim_stray_characters(name: &str) -> String {
    let is_stray = |c: char| c == '/' || c.is_whitespace();

    // A part that has only stray characters disappears with its underscore. An empty part, as in `a__b`,
    // stays.
    let parts = name.split('_').filter(|part| part.is_empty() || !part.chars().all(is_stray));
    parts.map(|part| part.trim_matches(is_stray)).collect::<Vec<_>>().join("_")
}
