//! [`Colors`]: highlights a summary in a terminal. No information depends on color alone.

use console::{Style, Term};

use buyers::Verdict;

/// Whether text gets ANSI escape codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Colors {
    On,
    Off,
}

impl Colors {
    /// On for a terminal, unless `NO_COLOR` is set or `TERM` is `dumb`.
    pub(crate) fn of_stdout() -> Self {
        // console's global setting may date from a time when the output was redirected for goose.
        let terminal = Term::read_write_pair(std::io::stdin(), kit_output::stdout());
        if terminal.features().colors_supported() { Self::On } else { Self::Off }
    }

    pub(super) fn bold(self, text: &str) -> String {
        self.apply(Style::new().bold(), text)
    }

    /// Colors `text` by its verdict. Red is reserved for failures, so that expected damage (such as
    /// overselling without a lock) does not look like one.
    pub(super) fn verdict(self, verdict: Verdict, text: &str) -> String {
        let style = match verdict {
            Verdict::Pass => Style::new().green(),
            Verdict::Damage => Style::new().yellow(),
            Verdict::Fail => Style::new().red(),
            Verdict::Unknown | Verdict::Incomplete | Verdict::Untested | Verdict::Skipped => {
                Style::new().cyan()
            }
        };
        self.apply(style, text)
    }

    fn apply(self, style: Style, text: &str) -> String {
        style.force_styling(self == Self::On).apply_to(text).to_string()
    }
}
