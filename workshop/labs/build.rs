//! Makes cargo rebuild this crate when a lab page is added. By default it tracks only the files already
//! included.

#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

fn main() {
    println!("cargo::rerun-if-changed=en");
    println!("cargo::rerun-if-changed=es");
}
