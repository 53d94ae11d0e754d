//! Makes cargo compile this crate again when a page is added. It only notices changes of the files that it
//! knows.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    println!("cargo::rerun-if-changed=en");
    println!("cargo::rerun-if-changed=es");
}
