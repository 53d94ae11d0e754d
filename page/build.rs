//! Rebuilds this crate when a file is added to the page. By default, cargo tracks only the files that are
//! already embedded.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    println!("cargo::rerun-if-changed=public");
}
