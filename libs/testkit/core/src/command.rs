//! Builds commands with a clean environment. Tests must use these, so `clippy.toml` forbids `Command::new`.
//!
//! A developer's shell often has variables such as `DATABASE_URL` or `REDIS_URL` for another project. A
//! program that inherited them would write to that project's servers. So a program gets only the variables
//! that its test names, plus `PATH` and `TMPDIR`.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

/// Where programs are installed, and where they may put temporary files.
const ALWAYS_INHERITED: [&str; 2] = ["PATH", "TMPDIR"];

/// Returns a command whose environment has only `PATH` and `TMPDIR`.
pub fn command(program: impl AsRef<OsStr>) -> tokio::process::Command {
    blocking_command(program).into()
}

/// Like [`command`], for a test that is not async.
pub fn blocking_command(program: impl AsRef<OsStr>) -> std::process::Command {
    #[expect(clippy::disallowed_methods, reason = "this is its replacement")]
    let mut command = std::process::Command::new(program);
    command.env_clear().envs(inherited(&ALWAYS_INHERITED));
    command
}

/// Returns these variables of the test's own environment, for a tool that needs them to find its files.
pub fn inherited(names: &[&'static str]) -> Vec<(&'static str, OsString)> {
    names.iter().filter_map(|&name| Some((name, std::env::var_os(name)?))).collect()
}

/// Returns the path of one of this workspace's binaries. Only the integration tests of a package with a
/// binary target can call it.
///
/// Cargo tells such a test where its package's binaries are, and puts all binaries into one folder. It makes
/// no guarantee about the test binary's own location.
///
/// # Panics
/// If the binary was not built. The test does not build it, because that could rebuild many crates with other
/// features.
pub fn binary(name: &str) -> PathBuf {
    let (_, sibling_binary) = std::env::vars_os()
        .find(|(variable, _)| variable.as_encoded_bytes().starts_with(b"CARGO_BIN_EXE_"))
        .expect("cargo names the programs of this package; run the test with `cargo test`");

    let path = Path::new(&sibling_binary).with_file_name(name);
    assert!(path.exists(), "{} is missing: build it first (cargo build --bin {name})", path.display());
    path
}
