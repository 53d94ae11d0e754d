//! Reports a test that cannot run on this machine. Rust's test runner would silently count it as passed.

use std::io::Write as _;

/// Set this environment variable to 1 to make [`skip()`] fail the test. We do not use the variable `CI`,
/// because other people's CI systems set it, too.
const NO_SKIPS: &str = "LAST_TICKET_NO_SKIPS";

/// Reports that the test is skipped because a program is not installed. `requirement` names the program, and
/// says how to get it. The caller must then return from the test.
///
/// # Panics
/// If `LAST_TICKET_NO_SKIPS` has a value other than 0, as in `.ci/run`, where everything must be installed.
pub fn skip(requirement: &str) {
    let may_skip = std::env::var_os(NO_SKIPS).is_none_or(|value| value.is_empty() || value == "0");
    assert!(may_skip, "{NO_SKIPS} is set, and this test needs {requirement}");
    skip_on_this_system(requirement);
}

/// Returns true if the environment has no non-empty variable whose name starts with one of the `prefixes`.
/// Otherwise reports the test as skipped.
///
/// This is for variables that a library reads inside the test's own process. Safe Rust cannot remove them.
pub fn shell_lacks(prefixes: &[&str]) -> bool {
    for (variable, value) in std::env::vars_os() {
        let Some(variable) = variable.to_str() else { continue };
        let has_prefix = prefixes.iter().any(|prefix| variable.starts_with(prefix));
        if has_prefix && !value.is_empty() {
            skip(&format!("a shell without {variable}; unset it"));
            return false;
        }
    }
    true
}

/// Reports that the test is skipped because it needs something that cannot be installed, such as a kernel
/// feature. Unlike [`skip()`], this never fails the test.
pub fn skip_on_this_system(requirement: &str) {
    announce("SKIPPED", &format!("needs {requirement}"));
}

/// Prints a line with the test's name, which is visible even if the test passes.
pub(crate) fn announce(label: &str, text: &str) {
    // The test runner names each thread after its test.
    let thread = std::thread::current();
    let test_name = thread.name().unwrap_or("a test");
    let line = format!("{label}: {test_name} {text}\n");

    // `cargo test` hides what a passing test writes with `eprintln!`, but not a direct write to stderr.
    #[expect(clippy::disallowed_methods, reason = "only tests run this")]
    let mut stderr = std::io::stderr();
    _ = stderr.write_all(line.as_bytes());
}
