//! [`Progress`]: the workshop's saved state. Its file has one fact per line, so corruption loses only that
//! line:
//!
//! ```text
//! language: python
//! at: lab 2
//! done: lab 1
//! ```

use std::fmt;

use clap::ValueEnum;
use exercises::plan::{Part, SHORT, WHOLE};
use exercises::{Lang, Language, tr};

/// Which parts the workshop has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Plan {
    /// All labs and exercises (half a day)
    Whole,
    /// A selection (90 minutes)
    Short,
}

/// A learner's choices and results. A [`Part`] is a lab, an exercise or the worksheet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// The display language. Until the learner chooses one, the locale decides.
    pub(super) lang: Option<Lang>,
    /// The programming language of the exercises.
    pub(super) language: Option<Language>,
    pub(super) plan: Plan,
    /// Where the learner continues.
    pub(super) position: Part,
    /// The labs that have shown their effect, and the exercises that the judge has passed.
    pub(super) done: Vec<Part>,
}

/// A parsed progress file.
pub(super) struct Saved {
    pub(super) progress: Progress,
    /// Whether any of it could not be parsed.
    pub(super) is_damaged: bool,
}

impl Progress {
    /// Parses a progress file, skipping invalid lines.
    pub(super) fn parse(text: &str) -> Saved {
        let mut progress =
            Self { lang: None, language: None, plan: Plan::Whole, position: WHOLE[0], done: Vec::new() };
        let mut is_damaged = false;
        let text = text.to_lowercase();
        for line in text.split(['\r', '\n']).filter(|line| !line.trim().is_empty()) {
            is_damaged |= progress.apply_line(line).is_none();
        }
        Saved { progress, is_damaged }
    }

    /// Applies one `key: value` line. Returns `None` if it is invalid.
    fn apply_line(&mut self, line: &str) -> Option<()> {
        let (key, value) = line.split_once(':')?;
        let value = value.trim();
        let ignore_case = true;
        match key.trim() {
            "lang" => self.lang = Some(Lang::from_str(value, ignore_case).ok()?),
            "language" => self.language = Some(Language::from_str(value, ignore_case).ok()?),
            "plan" => self.plan = Plan::from_str(value, ignore_case).ok()?,
            "at" => self.position = part_named(value)?,
            "done" => self.done.push(part_named(value).filter(|part| *part != Part::Worksheet)?),
            _ => return None,
        }
        Some(())
    }

    pub(super) fn lang(&self) -> Lang {
        self.lang.unwrap_or_else(Lang::of_locale)
    }

    pub(super) fn parts(&self) -> &'static [Part] {
        match self.plan {
            Plan::Whole => WHOLE,
            Plan::Short => SHORT,
        }
    }

    /// Returns the part with which the learner continues. After a change of the plan, `position` may not be
    /// in it.
    pub(super) fn current(&self) -> Part {
        if self.parts().contains(&self.position) {
            self.position
        } else {
            self.next_unfinished(self.position)
        }
    }

    /// Returns the place of a part in the plan, from 1. The screens show this, not the lab's own number.
    pub(super) fn step_number(&self, part: Part) -> usize {
        self.parts().iter().take_while(|other| **other != part).count() + 1
    }

    /// Returns the labs and exercises of the plan that are not done.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = Part> {
        self.parts().iter().copied().filter(|part| *part != Part::Worksheet && !self.done.contains(part))
    }

    /// Returns the plan's next part that is not done, or else the worksheet, which never counts as done.
    pub(super) fn next_unfinished(&self, part: Part) -> Part {
        let mut later = WHOLE.iter().copied().skip_while(|other| *other != part).skip(1);
        later
            .find(|other| self.unfinished().any(|unfinished| unfinished == *other))
            .unwrap_or(Part::Worksheet)
    }

    /// Returns the plan's previous part, or `part` itself if there is none.
    pub(super) fn before(&self, part: Part) -> Part {
        let earlier = WHOLE.iter().copied().take_while(|other| *other != part);
        earlier.filter(|other| self.parts().contains(other)).last().unwrap_or(part)
    }
}

/// Writes the format that [`Progress::parse`] reads.
impl fmt::Display for Progress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let choices = [
            ("lang", self.lang.and_then(|lang| lang.to_possible_value())),
            ("language", self.language.and_then(|language| language.to_possible_value())),
            ("plan", self.plan.to_possible_value()),
        ];
        for (key, value) in choices {
            if let Some(value) = value {
                writeln!(out, "{key}: {}", value.get_name())?;
            }
        }

        writeln!(out, "at: {}", name(self.position, Lang::En))?;
        let done = WHOLE.iter().filter(|part| self.done.contains(part));
        for part in done {
            writeln!(out, "done: {}", name(*part, Lang::En))?;
        }
        Ok(())
    }
}

/// Returns the name that a part has in the progress file and in commands, such as `lab 8`.
fn name(part: Part, lang: Lang) -> String {
    match part {
        Part::Lab(number) => tr!(lang, "lab {number}", "laboratorio {number}"),
        Part::Exercise(number) => tr!(lang, "exercise {number}", "ejercicio {number}"),
        Part::Worksheet => tr!(lang, "worksheet", "hoja de trabajo"),
    }
}

/// Returns the part with this name, in either language.
pub(super) fn part_named(text: &str) -> Option<Part> {
    let without_spaces = |text: &str| text.replace(char::is_whitespace, "");
    let has_name = |part, lang| without_spaces(&name(part, lang)) == without_spaces(text);
    WHOLE.iter().copied().find(|&part| has_name(part, Lang::En) || has_name(part, Lang::Es))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "lang: es\nlanguage: rust\nplan: short\nat: lab 8\ndone: lab 1\ndone: lab 5\n";

    #[test]
    fn a_file_is_read_whole_also_after_an_editor_has_saved_it() {
        for text in [FILE.to_owned(), FILE.replace('\n', " \r\n").to_uppercase()] {
            let saved = Progress::parse(&text);
            assert_eq!(saved.progress.to_string(), FILE);
            assert!(!saved.is_damaged);
        }
    }

    #[test]
    fn a_damaged_line_costs_no_other_line() {
        let damaged_lines =
            ["done: lab 99", "done: worksheet", "at: exercise 0", "language: cobol", "\0\0", "<<<<<<<"];
        for line in damaged_lines {
            let saved = Progress::parse(&FILE.replace("plan:", &format!("{line}\nplan:")));
            assert_eq!(saved.progress.to_string(), FILE, "{line}");
            assert!(saved.is_damaged, "{line}");
        }
    }

    #[test]
    fn a_part_outside_of_the_plan_leads_to_the_next_one_without_a_tick() {
        assert_eq!(Progress::parse(FILE).progress.current(), Part::Lab(12));
    }

    #[test]
    fn ticks_outside_of_the_short_plan_are_kept() {
        let file = "plan: short\nat: lab 7\ndone: lab 2\ndone: lab 13\ndone: exercise 3\ndone: exercise 4\n";
        let progress = Progress::parse(file).progress;
        assert_eq!(progress.to_string(), file);
        assert_eq!(progress.current(), Part::Worksheet);
        assert_eq!(progress.before(Part::Lab(13)), Part::Exercise(1));
    }
}
