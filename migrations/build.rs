//! Rebuilds this crate when a migration is added. By default, cargo tracks only the files that are already
//! embedded.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    for service in ["billing", "checkout", "gateway", "inventory"] {
        println!("cargo::rerun-if-changed={service}");
    }
}
