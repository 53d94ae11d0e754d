//! Wraps text for the terminal.

use textwrap::{Options, WordSplitter};

/// The assumed terminal width.
pub(crate) const WIDTH: usize = 80;

/// Wraps text at 80 columns, indenting every line except the first, and appends a newline.
pub(crate) fn wrap(text: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    // Flags and URLs stay whole, so that they can be copied.
    let options = Options::new(WIDTH).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(text, options.subsequent_indent(&indent)) + "\n"
}

/// Counts the terminal rows that `text` occupies, including long lines that the terminal wraps.
pub(crate) fn rows(text: &str) -> usize {
    text.lines().map(|line| console::measure_text_width(line).div_ceil(WIDTH).max(1)).sum()
}
