//! [`View`]: the content of one screen, and how it fits a terminal of 60 columns and 14 rows, or a larger
//! one.
//!
//! The heading, the footer and the prompt are always visible. A body that is too long for the rows between
//! them is divided into pages, and the key `m` shows the next one.

use console::style;
use exercises::layout::{self, fit};
use exercises::{Lang, tr};
use kit_output::out;
use textwrap::core::display_width;

use crate::pager::height;

/// The body's minimum height. A terminal with less room scrolls.
const BODY_ROWS_MIN: usize = 4;
/// The columns after the keys: ` > `, and the key that the learner types.
const INPUT_COLUMNS: usize = 4;
/// The ANSI sequences that move the cursor to the top left and erase the screen.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// The parts of a screen, from top to bottom.
#[derive(Default)]
pub(super) struct View {
    pub(super) heading: String,
    /// Long lines are left for the terminal to wrap, so that copied code gets no extra line breaks.
    pub(super) body: String,
    /// The page that has this text is shown first.
    pub(super) focus: &'static str,
    pub(super) footer: String,
    /// Empty if the screen does not wait for the learner.
    pub(super) prompt: String,
}

impl View {
    /// Returns whether the body needs one page only.
    pub(super) fn fits(&self) -> bool {
        rows_of(self.body.lines()) <= self.available_rows()
    }

    /// Clears the screen and draws the view. `page_turns` counts how often the learner has paged forward.
    pub(super) fn draw(&self, page_turns: usize, lang: Lang) {
        let mut body = if self.fits() { self.body.clone() } else { self.page(page_turns, lang) };
        if rows_of(body.lines()) < self.available_rows() {
            body.push('\n');
        }

        let can_clear = std::env::var("TERM").is_ok_and(|terminal| terminal != "dumb");
        let clear = if can_clear { CLEAR_SCREEN } else { "\n" };
        out!("{clear}{}\n{body}\n{}", fit(&self.heading), fit(&self.bottom()));
    }

    /// Returns one page of the body, wrapping around after the last.
    fn page(&self, page_turns: usize, lang: Lang) -> String {
        // One row is needed for the "more" line.
        let pages = paginate(&self.body, self.available_rows() - 1);
        let first = pages.iter().position(|page| page.contains(self.focus)).unwrap_or_default();
        let number = (first + page_turns) % pages.len() + 1;
        let page_count = pages.len();
        let more =
            tr!(lang, "m more (page {number} of {page_count})", "m más (página {number} de {page_count})");
        format!("{}\n… {}", pages[number - 1], keys(&more))
    }

    /// Returns the footer and the prompt.
    fn bottom(&self) -> String {
        let footer: String = self.footer.lines().flat_map(|line| [line, "\n"]).collect();
        if self.prompt.is_empty() { footer } else { footer + &prompt(&self.prompt) }
    }

    /// Returns how many rows are left for the body.
    fn available_rows(&self) -> usize {
        layout::rows().saturating_sub(height(&self.heading) + height(&self.bottom())).max(BODY_ROWS_MIN)
    }
}

/// Splits a text into pages of at most `rows` rows. A paragraph that does not fit starts a new page, unless
/// the current one is less than half full.
fn paginate(text: &str, rows: usize) -> Vec<String> {
    let mut pages: Vec<Vec<&str>> = Vec::new();
    for paragraph in text.split("\n\n") {
        let mut lines: Vec<_> = paragraph.lines().collect();
        let has_room = |page: &mut Vec<&str>| {
            let used_rows = rows_of(&*page);
            let paragraph_fits = used_rows + rows_of(&lines) < rows;
            paragraph_fits || used_rows < rows / 2
        };
        // Reopen the last page, and split it again together with this paragraph.
        if let Some(page) = pages.pop_if(has_room) {
            lines = [page, vec![""], lines].concat();
        }

        // Each page takes as many lines as fit, and at least one.
        while !lines.is_empty() {
            let fitting = (1..=lines.len()).take_while(|&count| rows_of(&lines[..count]) <= rows).last();
            pages.push(lines.drain(..fitting.unwrap_or(1)).collect());
        }
    }
    pages.iter().map(|page| page.join("\n")).collect()
}

/// Returns how many rows these lines take after the terminal wraps them.
fn rows_of(lines: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    let columns = layout::columns();
    lines.into_iter().map(|line| display_width(line.as_ref()).div_ceil(columns).max(1)).sum()
}

/// Returns a title, with the first of `notes` that fits aligned to the right.
pub(super) fn heading(title: &str, notes: &[String]) -> String {
    let note_width = layout::width().saturating_sub(display_width(title) + 1);
    let note = notes.iter().find(|note| display_width(note) < note_width).map_or_default(String::as_str);
    if layout::is_low() {
        style(format!("{title} {note:>note_width$}")).bold().underlined().to_string()
    } else {
        format!("{} {note:>note_width$}\n{}", style(title).bold(), style("─".repeat(layout::width())).dim())
    }
}

/// Highlights the keys in a text such as `h hint · q quit`. A line never ends between a key and its effect.
pub(super) fn keys(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for (key, effect) in text.split(" · ").filter_map(|key| key.split_once(' ')) {
        let key = format!("[{}] {effect}", style(key).cyan().bold());
        match lines.last_mut() {
            Some(line) if display_width(&format!("{line}  {key}")) + INPUT_COLUMNS <= layout::columns() => {
                line.extend(["  ", &key]);
            }
            _ => lines.push(key),
        }
    }
    lines.join("\n")
}

pub(super) fn prompt(text: &str) -> String {
    format!("{text} {} ", style(">").cyan().bold())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_lose_no_line_and_keep_short_paragraphs_whole() {
        assert_eq!(paginate("a\n\nb\nc\n\nd\ne\nf\ng\n\nh", 3), ["a", "b\nc", "d\ne\nf", "g\n\nh"]);
        assert_eq!(paginate("a\n\nb\nc\nd", 4), ["a\n\nb\nc", "d"]);
    }
}
