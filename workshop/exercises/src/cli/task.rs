//! [`Task`]: an exercise as `last-ticket workshop` uses it. It returns texts and verdicts, and the caller
//! prints them.

use std::time::Duration;

use super::report::Report;
use super::runtime::OldRuntime;
use super::watch::Sources;
use super::{Language, check, hint, starters};
use crate::catalogue::{EXERCISES, Exercise};
use crate::lang::Lang;
use crate::program::Program;
use crate::{layout, usage};

/// An exercise, and the learner's program for it in the current folder.
pub struct Task {
    exercise: &'static Exercise,
    /// The programming language.
    language: Language,
    /// The human language of the texts.
    lang: Lang,
    program: Program,
}

/// The judge's result, with the text for the learner.
#[derive(Debug)]
pub enum Judgement {
    /// Every interleaving that was tried has a correct outcome.
    Solved(String),
    /// An interleaving has a wrong outcome.
    NotYet(String),
    /// The program could not be run to completion. The text says "could not run".
    Unknown(String),
    /// The judge reached one of its limits. The text says "unknown".
    Undecided(String),
}

impl Task {
    /// Opens the exercise with a number from the [plan](crate::plan). `timeout` limits the wait for each
    /// call.
    pub fn new(number: usize, language: Language, lang: Lang, timeout: Duration) -> Self {
        let exercise = &EXERCISES[number - 1];
        let args = language.arguments(exercise).split(' ').map(Into::into).collect();
        let program = Program { name: language.runner().into(), args, timeout, sources_stamp: 0 };
        Self { exercise, language, lang, program }
    }

    /// Returns the title of the exercise with this number.
    pub fn title(number: usize, lang: Lang) -> &'static str {
        EXERCISES[number - 1].title[lang as usize]
    }

    /// Returns what the learner must achieve.
    pub fn description(&self) -> &'static str {
        self.exercise.task[self.lang as usize]
    }

    /// Returns the calls that the repair needs, as lines that fit the terminal.
    pub fn calls(&self) -> String {
        layout::fit(&usage::list(self.exercise.calls, self.language, self.lang, layout::width()))
    }

    /// Returns the name of the file that the learner edits.
    pub fn file(&self) -> String {
        self.language.file(self.exercise.file)
    }

    /// Returns a hint. `step` is from 1 to [`HINTS`](crate::HINTS).
    pub fn hint(&self, step: usize) -> String {
        hint(self.exercise, step, self.lang)
    }

    /// Returns the code of a solution.
    pub fn solution(&self) -> String {
        crate::lang::translate(self.exercise.solution[self.language as usize], self.lang)
    }

    /// Writes the starters that the current folder lacks. Changes no file that the learner has edited.
    pub fn write_starters(&self) -> Result<(), String> {
        starters::write(self.language, self.lang, |_| {})
    }

    /// Returns a snapshot of the learner's files, for detecting the next save.
    pub fn sources(&self) -> Sources<'_> {
        Sources::snapshot(&self.program)
    }

    /// Judges the program. When the future completes or is dropped, it kills all child processes started
    /// meanwhile.
    pub async fn judge(&self) -> Judgement {
        let (judgement, _old_runtime) = self.judge_with_cause().await;
        judgement
    }

    /// Like [`Task::judge`]. Also returns the runtime, if the program could not run because that is too old.
    pub async fn judge_with_cause(&self) -> (Judgement, Option<OldRuntime>) {
        let verdict = check::verdict(self.exercise, &self.program, self.lang).await;
        if let Err(error) = &verdict
            && let Some(old_runtime) = OldRuntime::causing(error, &self.program).await
        {
            let text = super::could_not_run_message(self.lang, &old_runtime.in_workshop(self.lang));
            return (Judgement::Unknown(text), Some(old_runtime));
        }

        let report = Report { exercise: self.exercise, program: &self.program, lang: self.lang };
        let judgement = match verdict {
            Ok(verdict) => match &verdict.failure {
                None => Judgement::Solved(report.solved(&verdict)),
                Some(failure) => {
                    let mut parts = vec![report.not_yet(failure)];
                    parts.extend(report.outputs(failure));
                    Judgement::NotYet(parts.join("\n\n"))
                }
            },
            Err(error) if error.is_a_limit() => Judgement::Undecided(report.unknown(&error)),
            Err(error) => Judgement::Unknown(super::could_not_run_message(self.lang, &report.error(&error))),
        };
        (judgement, None)
    }
}
