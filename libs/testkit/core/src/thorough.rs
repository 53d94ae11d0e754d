//! Lets a test choose how many cases it tries: few in `cargo test`, and all with `THOROUGH=1`.

/// Whether the variable `THOROUGH` asks for all seeds, buyers and variants.
///
/// # Panics
/// If its value is neither on nor off.
pub fn is_thorough() -> bool {
    let value = std::env::var_os("THOROUGH").unwrap_or_default();
    parse(&value.to_string_lossy())
        .unwrap_or_else(|| panic!("THOROUGH is {value:?}: set it to 1 for all cases, or to 0 for a sample"))
}

fn parse(value: &str) -> Option<bool> {
    match value.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "on" => Some(true),
        "" | "0" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_value_chooses_a_run_or_is_refused() {
        for value in ["1", "true", "YES", "on", "1 "] {
            assert_eq!(parse(value), Some(true), "{value:?}");
        }
        for value in ["", "0", "False", "no", "off"] {
            assert_eq!(parse(value), Some(false), "{value:?}");
        }
        assert_eq!(parse("all"), None);
    }
}
