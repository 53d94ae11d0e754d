//! Finds the name of the cargo profile, for `src/observing/profile.rs`.
//!
//! Cargo does not tell a build script that name: its variable `PROFILE` is `debug` or `release`, even for a
//! profile that inherits from one of these. Our profile `demo` differs from `release` in that it optimises
//! for size.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    let profile = std::env::var("PROFILE").unwrap_or_default();
    let opt_level = std::env::var("OPT_LEVEL").unwrap_or_default();
    let name = match (profile.as_str(), opt_level.as_str()) {
        ("debug", _) => "debug",
        ("release", "3") => "release",
        ("release", "z") => "demo",
        _ => "unknown",
    };
    println!("cargo::rustc-env=BUILD_PROFILE={name}");
    println!("cargo::rerun-if-changed=build.rs");
}
