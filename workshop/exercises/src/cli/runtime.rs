//! Finds out whether the learner's Python, Node.js or Rust is too old for the starter programs and their
//! *helper*, our client library.
//!
//! An old runtime reports a syntax error, which looks like the learner's mistake. This module only explains
//! it, and never keeps a program from running: one without our helper may still work. A version that cannot
//! be read counts as new enough.

use std::path::Path;
use std::time::Duration;

use super::language::{HELPER_NAME, Language};
use crate::judge::Error;
use crate::lang::{Lang, tr};
use crate::plan::exercise_command;
use crate::program::{Program, RunError};

/// An installed Python, Node.js or Rust that is older than the starters require.
#[derive(Debug)]
pub struct OldRuntime {
    runtime: &'static Runtime,
    version: String,
}

/// How to recognize a language's runtime, and which version the exercises need.
#[derive(Debug)]
pub(super) struct Runtime {
    language: Language,
    name: &'static str,
    /// Without a version suffix, so `python` also matches `python3.6`.
    executables: &'static [&'static str],
    /// What `--version` prints before the number.
    version_prefix: &'static str,
    /// The major and minor number of the first version that the helper is written for.
    works_from: [u32; 2],
    /// The version that the manual asks for.
    supported_from: &'static str,
    website: &'static str,
}

static RUNTIMES: [Runtime; 3] = [
    Runtime {
        language: Language::Python,
        name: "Python",
        executables: &["python"],
        version_prefix: "Python ",
        works_from: [3, 7], // `from __future__ import annotations`
        supported_from: "3.8",
        website: "https://www.python.org",
    },
    Runtime {
        language: Language::JavaScript,
        name: "Node.js",
        executables: &["node", "nodejs"],
        version_prefix: "v",
        works_from: [26, 0],
        supported_from: "26",
        website: "https://nodejs.org",
    },
    Runtime {
        language: Language::Rust,
        name: "Rust",
        executables: &["cargo"],
        version_prefix: "cargo ",
        works_from: [1, 100], // `rust-version` in the starters' manifest
        supported_from: "1.100",
        website: "https://rustup.rs",
    },
];

impl OldRuntime {
    /// Returns the runtime of this language in the `PATH`, if it reports too old a version within `timeout`.
    pub async fn find(language: Language, timeout: Duration) -> Option<Self> {
        let program = Program { name: language.runner().into(), args: Vec::new(), timeout, sources_stamp: 0 };
        Self::probe(&program).await
    }

    /// Returns the runtime if its age explains `error`: the program crashed before its first call, and the
    /// runtime is too old for this folder's helper.
    pub(super) async fn causing(error: &Error, program: &Program) -> Option<Self> {
        let Error::Run { cause: RunError::Crashed(_), steps, .. } = error else { return None };
        let helper = Runtime::started_by(program)?.language.file(HELPER_NAME);
        if steps.is_empty() && Path::new(&helper).exists() { Self::probe(program).await } else { None }
    }

    /// Runs the program's runtime with `--version`, and returns the runtime if it is too old.
    async fn probe(program: &Program) -> Option<Self> {
        let runtime = Runtime::started_by(program)?;
        // `cargo +stable run` does not use the default version.
        let toolchain = program.args.first().filter(|first| first.as_encoded_bytes().starts_with(b"+"));
        let args = toolchain.cloned().into_iter().chain(["--version".into()]).collect();
        let output = Program { args, ..program.clone() }.output().await?;

        let version = runtime.old_version_in(&output)?.to_owned();
        Some(Self { runtime, version })
    }

    /// Tells a learner in the workshop which version she has, which one she needs, and how to continue.
    pub fn in_workshop(&self, lang: Lang) -> String {
        let other = self.other_language();
        let how_to_change = tr!(lang, "start with --language {other}", "inicia con --language {other}");
        self.explain(&how_to_change, lang)
    }

    /// Like [`Self::in_workshop`], but for `last-ticket exercise`.
    pub(super) fn in_command(&self, lang: Lang) -> String {
        let other = self.other_language();
        let how_to_change = exercise_command(lang, format!("init --language {other}"));
        self.explain(&how_to_change, lang)
    }

    /// Returns the `--language` value to suggest instead.
    fn other_language(&self) -> &'static str {
        if self.runtime.language == Language::Python { "javascript" } else { "python" }
    }

    fn explain(&self, how_to_change: &str, lang: Lang) -> String {
        let Self { runtime: Runtime { name, supported_from, website, .. }, version } = self;
        tr!(
            lang,
            "{name} {version} is too old for the exercises.\n\
             They need {name} {supported_from} or newer. Do one of these:\n\
             - Install it from {website}.\n\
             - Use another language: {how_to_change}\n\
             - Use Docker, which has Python and Node.js. In your clone:\n  \
             docker compose run --rm workshop",
            "{name} {version} es demasiado antiguo.\n\
             Los ejercicios necesitan {name} {supported_from} o posterior. Opciones:\n\
             - Instálalo desde {website}.\n\
             - Usa otro lenguaje: {how_to_change}\n\
             - Usa Docker, que trae Python y Node.js. En tu clon:\n  \
             docker compose run --rm workshop --lang es"
        )
    }
}

impl Runtime {
    /// Recognizes commands such as `node` and `/usr/bin/python3.6`. Others may not support `--version`.
    pub(super) fn started_by(program: &Program) -> Option<&'static Self> {
        let file = Path::new(&program.name).file_name()?.to_str()?;
        let name = file.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        RUNTIMES.iter().find(|runtime| runtime.executables.contains(&name))
    }

    /// Returns what to install, and from where.
    pub(super) fn install_hint(&self) -> String {
        format!("{} {}+ ({})", self.name, self.supported_from, self.website)
    }

    /// Returns the version in the output of `--version`, if it is too old.
    fn old_version_in<'a>(&self, output: &'a str) -> Option<&'a str> {
        let after_prefix = output.lines().find_map(|line| line.strip_prefix(self.version_prefix))?;
        let version = after_prefix.split(' ').next()?;
        let mut numbers = version.split('.');
        let major: u32 = numbers.next()?.parse().ok()?;
        let minor: u32 = numbers.next()?.parse().ok()?;
        ([major, minor] < self.works_from).then_some(version)
    }
}
