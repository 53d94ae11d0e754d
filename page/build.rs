//! Makes cargo compile this crate again when a file is added to the page. It only notices changes of the
//! files that it knows.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    println!("cargo::rerun-if-changed=public");
}
