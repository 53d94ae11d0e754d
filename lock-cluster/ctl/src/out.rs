//! Writes to standard output. `println!` would panic when the reader of a pipe is gone (`lockctl list |
//! head`) or a disk is full. These functions return the error instead. Their blocking writes are harmless in
//! async code, because a command prints only when its work is done.

use std::fmt::Display;
use std::io::{self, Write};

/// Prints without buffering.
#[expect(clippy::disallowed_methods, reason = "the error decides the exit code")]
pub(crate) fn print_text(text: impl Display) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    write!(stdout, "{text}")?;
    stdout.flush()
}

/// Prints a line.
pub(crate) fn print_line(text: impl Display) -> io::Result<()> {
    print_text(format_args!("{text}\n"))
}

/// Prints JSON for scripts.
pub(crate) fn print_json(value: &impl serde::Serialize) -> anyhow::Result<()> {
    let json = serde_json::to_string_pretty(value)?;
    print_line(json)?;
    Ok(())
}
