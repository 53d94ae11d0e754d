//! Reports a test that cannot run on this machine. Rust's test runner would count it as passed, without a word.

use std::io::Write as _;

/// Reports that the test is skipped because a program is not installed. `needs` names it, and says how to get it.
///
/// # Panics
/// If the variable `CI` is set: there, everything must be installed.
pub fn skip(needs: &str) {
    assert!(std::env::var_os("CI").is_none(), "this test needs {needs}");
    skip_on_this_system(needs);
}

/// Reports that the test is skipped because it needs something that cannot be installed, such as a feature of the kernel.
pub fn skip_on_this_system(needs: &str) {
    let line = format!("SKIPPED: {} needs {needs}\n", std::thread::current().name().unwrap_or("a test"));
    // `cargo test` hides what a passing test writes with `eprintln!`, but not this.
    #[expect(clippy::disallowed_methods, reason = "only tests run this")]
    let mut stderr = std::io::stderr();
    _ = stderr.write_all(line.as_bytes());
}
