//! The programs' help texts, tab completion and output.
//!
//! | file | what it tests |
//! |---|---|
//! | [`help`] | the help texts |
//! | [`completions`] | tab completion |
//! | [`exercise`] | the `exercise` command |
//! | [`outputs`] | the four programs with outputs that are closed, stalled or on a full disk |

mod completions;
mod exercise;
mod help;
mod outputs;
