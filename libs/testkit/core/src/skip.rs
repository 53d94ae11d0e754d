//! Reports a test that cannot run on this machine. Rust's test runner would silently count it as passed.

use std::io::Write as _;

/// With the value 1, a test fails instead of being skipped. It is not `CI`, because other people's CI systems
/// set that, too.
const NO_SKIPS: &str = "LAST_TICKET_NO_SKIPS";

/// Reports that the test is skipped because a program is not installed. `needs` names it, and says how to get
/// it.
///
/// # Panics
/// If the variable `LAST_TICKET_NO_SKIPS` is 1, as in `.ci/run`: there, everything must be installed.
pub fn skip(needs: &str) {
    let may_skip = std::env::var_os(NO_SKIPS).is_none_or(|value| value.is_empty() || value == "0");
    assert!(may_skip, "{NO_SKIPS} is set, and this test needs {needs}");
    skip_on_this_system(needs);
}

/// Whether no variable begins with one of these names. Otherwise reports the test as skipped.
///
/// This is for variables that a library reads inside the test's own process. Safe Rust cannot remove them.
pub fn shell_lacks(names: &[&str]) -> bool {
    let set = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    let mut set = set.filter_map(|(variable, _)| variable.into_string().ok());
    let found = set.find(|variable| names.iter().any(|name| variable.starts_with(name)));
    found.inspect(|variable| skip(&format!("a shell without {variable}; unset it"))).is_none()
}

/// Reports that the test is skipped because it needs something that cannot be installed, such as a feature of
/// the kernel.
pub fn skip_on_this_system(needs: &str) {
    announce("SKIPPED", &format!("needs {needs}"));
}

/// Prints a line with the name of the test.
pub(crate) fn announce(label: &str, text: &str) {
    let line = format!("{label}: {} {text}\n", std::thread::current().name().unwrap_or("a test"));
    // `cargo test` hides what a passing test writes with `eprintln!`, but not this.
    #[expect(clippy::disallowed_methods, reason = "only tests run this")]
    let mut stderr = std::io::stderr();
    _ = stderr.write_all(line.as_bytes());
}
