//! The programming languages of the exercises: their file names, and the commands that run a *starter* (the
//! buggy program that a learner fixes).

use std::path::Path;

use super::watch::read_head;
use crate::catalogue::{EXERCISES, Exercise, HELPER};
use crate::lang::{Lang, translate};
use crate::plan::exercise_command;

/// The file name of the helper, the client library that all starters import, without its extension.
pub(super) const HELPER_NAME: &str = "shop";

/// A programming language that has starters. Its number is the place of its code in the catalogue.
///
/// [`Lang`] is something else: the human language of the texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    /// Python 3.8 or newer
    #[value(alias = "py", alias = "python3")]
    Python,
    /// Rust 1.100 or newer, with cargo
    #[value(alias = "rs")]
    Rust,
    /// Node.js 26 or newer
    #[value(name = "javascript", alias = "js", alias = "mjs", alias = "node", alias = "nodejs")]
    JavaScript,
}

impl Language {
    const ALL: [Self; 3] = [Self::Python, Self::Rust, Self::JavaScript];

    /// Returns the first language whose helper is in the current folder, or Python if there is none.
    pub(super) fn of_this_folder() -> Self {
        let has_helper = |language: &Self| Path::new(&language.file(HELPER_NAME)).exists();
        Self::ALL.into_iter().find(has_helper).unwrap_or(Self::Python)
    }

    /// Detects the language from a file name's extension.
    pub(super) fn of_file(name: &str) -> Option<Self> {
        match name.rsplit_once('.')?.1 {
            "py" => Some(Self::Python),
            "rs" => Some(Self::Rust),
            "mjs" | "js" => Some(Self::JavaScript),
            _ => None,
        }
    }

    /// Returns whether the current folder has a starter in this language.
    pub fn has_starters(self) -> bool {
        EXERCISES.iter().any(|exercise| Path::new(&self.file(exercise.file)).exists())
    }

    /// Returns whether the current folder has the helper as `init` writes it, with any line endings.
    pub(super) fn has_unchanged_helper(self) -> bool {
        let Some(bytes) = read_head(self.file(HELPER_NAME).as_ref()) else { return false };
        let text = String::from_utf8_lossy(&bytes);
        let is_written_in = |lang| translate(HELPER[self as usize], lang).lines().eq(text.lines());
        is_written_in(Lang::En) || is_written_in(Lang::Es)
    }

    /// Returns the program that runs the starters.
    pub fn runner(self) -> &'static str {
        match self {
            Self::Python => "python3",
            Self::Rust => "cargo",
            Self::JavaScript => "node",
        }
    }

    /// Returns the arguments with which the runner starts this exercise.
    pub(super) fn arguments(self, exercise: &Exercise) -> String {
        match self {
            Self::Rust => format!("run -q --bin {}", exercise.file),
            Self::Python | Self::JavaScript => self.file(exercise.file),
        }
    }

    /// Appends this language's extension to `name`.
    pub(super) fn file(self, name: &str) -> String {
        match self {
            Self::Python => format!("{name}.py"),
            Self::Rust => format!("{name}.rs"),
            // Node reads `.mjs` as a module, whatever a package.json in this folder or above it says.
            Self::JavaScript => format!("{name}.mjs"),
        }
    }

    /// Returns the command that judges the learner's program for this exercise.
    pub(super) fn check_command(self, exercise: &Exercise, lang: Lang) -> String {
        format!(
            "{} -- {} {}",
            exercise_command(lang, exercise.number),
            self.runner(),
            self.arguments(exercise)
        )
    }
}
