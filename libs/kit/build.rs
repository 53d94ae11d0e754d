//! Finds the name of the cargo profile, for `src/profile.rs`.
//!
//! Cargo's variable `PROFILE` is `release` for each profile that inherits from that one. Only the folder of the build has
//! the real name: `target/[TRIPLE/]NAME/build/…/out`.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

use std::path::PathBuf;

fn main() {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").unwrap_or_default());
    let build = out.ancestors().find(|folder| folder.ends_with("build"));
    let name = build.and_then(|build| build.parent()?.file_name()?.to_str());
    println!("cargo::rustc-env=BUILD_PROFILE={}", name.unwrap_or("unknown"));
    println!("cargo::rerun-if-changed=build.rs");
}
