//! Chooses the size of a test run. `cargo test` is the quick run, and `THOROUGH=1 cargo test` is the thorough
//! run.
//!
//! * [`macro@only`] marks a test that the quick run leaves out. `.ci/run` still runs it for each submission
//!   if `.ci/safety-tests` names it.
//! * [`enabled!`] lets a test choose how many cases it tries.
//!
//! Rust's test runner counts each test that returns as passed. It reports a test as left out only if the test
//! was compiled with `#[ignore]`. So these are macros, which read the variable while the tests are compiled.
//! When the variable changes, cargo compiles the tests that use them again.

use proc_macro::TokenStream;

/// Part of every expansion. Cargo does not see the variables that a procedural macro reads, but it tracks
/// those in `option_env!`, and recompiles the calling crate when they change.
const TRACK_VARIABLE: &str = r#"const _: Option<&str> = option_env!("THOROUGH");"#;

const IGNORE_ATTRIBUTE: &str = r#"#[ignore = "left out of the quick run; set THOROUGH=1"]"#;

/// Leaves a test out of the quick run, which reports it as ignored. Write it above `#[test]` or
/// `#[tokio::test]`.
#[proc_macro_attribute]
pub fn only(_arguments: TokenStream, test: TokenStream) -> TokenStream {
    let mut output = expand(|is_thorough| {
        let ignore = if is_thorough { "" } else { IGNORE_ATTRIBUTE };
        format!("{TRACK_VARIABLE} {ignore}")
    });
    output.extend(test);
    output
}

/// Expands to a constant that is `true` in the thorough run.
///
/// ```
/// const ROUNDS: u32 = if thorough::enabled!() { 200 } else { 10 };
/// ```
#[proc_macro]
pub fn enabled(_arguments: TokenStream) -> TokenStream {
    expand(|is_thorough| format!("{{ {TRACK_VARIABLE} {is_thorough} }}"))
}

/// Reads `THOROUGH`, and returns the code that `generate_code` produces for that setting. An invalid value
/// expands to a compile error.
fn expand(generate_code: impl FnOnce(bool) -> String) -> TokenStream {
    let value = std::env::var_os("THOROUGH").unwrap_or_default();
    let code = match is_thorough(&value.to_string_lossy()) {
        Ok(is_thorough) => generate_code(is_thorough),
        Err(message) => format!("compile_error! {{ {message:?} }}"),
    };
    code.parse().expect("valid Rust")
}

/// Parses the value of `THOROUGH`. An empty value selects the quick run.
fn is_thorough(value: &str) -> Result<bool, String> {
    match value.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "on" => Ok(true),
        "" | "0" | "false" | "no" | "off" => Ok(false),
        _ => Err(format!("THOROUGH is {value:?}: set it to 1 for all tests, or to 0 for the quick run")),
    }
}

#[cfg(test)]
mod tests {
    use super::is_thorough;

    #[test]
    fn a_value_chooses_a_run_or_is_refused() {
        for value in ["1", "true", "YES", "on", "1 "] {
            assert_eq!(is_thorough(value), Ok(true), "{value:?}");
        }
        for value in ["", "0", "False", "no", "off"] {
            assert_eq!(is_thorough(value), Ok(false), "{value:?}");
        }
        assert!(is_thorough("all").unwrap_err().contains("set it to 1"));
    }
}
