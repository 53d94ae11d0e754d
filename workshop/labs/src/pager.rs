//! [`Pager`]: prints the results of a lab as they come, and waits for the Enter key between them.
//!
//! It also waits before new text would push unread text off the screen. Non-interactive runs never wait.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use anyhow::bail;
use exercises::Lang;
use exercises::layout::{self, fit, paragraph};
use kit_output::outln;

use crate::words::{self, Text};
use crate::{LabArgs, keyboard};

/// The rows to reserve below a lab's last paragraph. The workshop prints an empty one, up to two about the
/// next step, and up to two of key bindings.
pub(crate) const CLOSING_ROWS: usize = 5;

/// The error returned when the learner stops a lab.
#[derive(Debug)]
pub(crate) struct Stopped(pub(crate) Lang);

impl fmt::Display for Stopped {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(words::STOPPED[self.0 as usize])
    }
}

/// Prints a lab's output, and tracks how much of it the learner has yet to read.
pub(crate) struct Pager {
    lang: Lang,
    pub(crate) is_interactive: bool,
    is_in_workshop: bool,
    /// The rows that were printed since the learner last pressed Enter.
    unread_rows: AtomicUsize,
}

impl Pager {
    pub(crate) fn new(args: &LabArgs) -> Self {
        Self {
            lang: args.lang,
            is_interactive: args.is_interactive(),
            is_in_workshop: args.is_in_workshop,
            unread_rows: AtomicUsize::new(0),
        }
    }

    /// Prints a line or two, and never waits.
    pub(crate) fn note(&self, text: &str) {
        outln!("{}", if self.is_in_workshop { fit(text) } else { text.to_owned() });
        self.unread_rows.fetch_add(height(text), Relaxed);
    }

    /// Prints each paragraph or table of a text after an empty line.
    pub(crate) async fn print(&self, text: &str) -> anyhow::Result<()> {
        for part in text.split("\n\n") {
            self.print_above(part, self.prompt_height(words::MORE)).await?;
        }
        Ok(())
    }

    /// Prints a paragraph that must stay visible after `rows` more rows are printed.
    pub(crate) async fn print_above(&self, text: &str, rows: usize) -> anyhow::Result<()> {
        self.make_room(1 + height(text) + rows).await?;
        if self.unread_rows.load(Relaxed) == 0 {
            // A leading empty line may scroll off the screen, so it does not count as unread.
            outln!();
        } else {
            self.note("");
        }

        for line in text.lines() {
            self.make_room(height(line) + self.prompt_height(words::MORE)).await?;
            self.note(line);
        }
        Ok(())
    }

    /// Waits for Enter in an interactive run. Fails with [`Stopped`] if the learner quits the workshop.
    pub(crate) async fn pause(&self, prompt: Text) -> anyhow::Result<()> {
        self.make_room(self.prompt_height(prompt)).await?;
        self.wait_for_enter(prompt).await
    }

    /// Like [`Pager::pause`], but returns the learner's answer, which is empty in a non-interactive run.
    pub(crate) async fn ask(&self, prompt: &str) -> anyhow::Result<String> {
        let suffix = if self.is_in_workshop { " >" } else { "" };
        self.read_line(&format!("{prompt}{suffix}")).await
    }

    /// Waits for Enter if `rows` more rows would push unread text off the screen.
    async fn make_room(&self, rows: usize) -> anyhow::Result<()> {
        let unread_rows = self.unread_rows.load(Relaxed);
        let would_hide_unread_text = unread_rows > 0 && unread_rows + rows > layout::rows();
        if would_hide_unread_text { self.wait_for_enter(words::MORE).await } else { Ok(()) }
    }

    /// Waits for Enter, ignoring any that was pressed during the experiment.
    async fn wait_for_enter(&self, prompt: Text) -> anyhow::Result<()> {
        if self.is_interactive {
            keyboard::discard_pending_enters().await;
        }
        self.read_line(&self.prompt(prompt)).await.map(drop)
    }

    /// Prompts for a line, after which all earlier output counts as read.
    async fn read_line(&self, prompt: &str) -> anyhow::Result<String> {
        if !self.is_interactive {
            return Ok(String::new());
        }

        let line = keyboard::ask(prompt).await;
        if self.is_in_workshop && line.as_deref().is_none_or(keyboard::means_quit) {
            bail!(Stopped(self.lang));
        }
        self.unread_rows.store(0, Relaxed);
        Ok(line.unwrap_or_default())
    }

    fn prompt_height(&self, prompt: Text) -> usize {
        height(&self.prompt(prompt))
    }

    /// Formats a prompt, after an empty line if the terminal has rows to spare.
    fn prompt(&self, prompt: Text) -> String {
        let gap = if layout::is_low() { "" } else { "\n" };
        format!("{gap}{}", console::style(paragraph(prompt[self.lang as usize])).cyan())
    }
}

/// Returns the rows that a text takes in the terminal.
pub(crate) fn height(text: &str) -> usize {
    fit(text).split('\n').count()
}
