//! Breaks the sentences of a result into lines for a terminal.

use textwrap::{Options, WordSplitter};

/// The width of the terminal.
pub(crate) const WIDTH: usize = 80;

/// Breaks a text between words, and indents all lines except the first.
pub fn wrap(text: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    // Flags and URLs stay whole, so that they can be copied.
    let options = Options::new(WIDTH).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(text, options.subsequent_indent(&indent)) + "\n"
}

/// Returns the rows that a text fills in the terminal, which breaks a longer line itself.
pub(crate) fn rows(text: &str) -> usize {
    text.lines().map(|line| console::measure_text_width(line).div_ceil(WIDTH).max(1)).sum()
}
