//! Makes cargo compile this crate again when a migration is added. It only notices changes of the files that
//! it knows.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    for service in ["billing", "checkout", "gateway", "inventory"] {
        println!("cargo::rerun-if-changed={service}");
    }
}
