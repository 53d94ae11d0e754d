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

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// `None` until the learner chooses one. Until then, the locale decides.
    pub(super) lang: Option<Lang>,
    pub(super) language: Option<Language>,
    pub(super) plan: Plan,
    /// Where the learner continues.
    pub(super) at: Part,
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
    pub(super) fn parse(text: &str) -> Saved {
        let mut progress =
            Self { lang: None, language: None, plan: Plan::Whole, at: WHOLE[0], done: Vec::new() };
        let mut is_damaged = false;
        let text = text.trim_start_matches('\u{feff}').to_lowercase();
        for line in text.split(['\r', '\n']).filter(|line| !line.trim().is_empty()) {
            is_damaged |= progress.read_line(line).is_none();
        }
        Saved { progress, is_damaged }
    }

    fn read_line(&mut self, line: &str) -> Option<()> {
        let (key, value) = line.split_once(':')?;
        let value = value.trim();
        match key.trim() {
            "lang" => self.lang = Some(Lang::from_str(value, true).ok()?),
            "language" => self.language = Some(Language::from_str(value, true).ok()?),
            "plan" => self.plan = Plan::from_str(value, true).ok()?,
            "at" => self.at = part_named(value)?,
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

    /// Returns the part with which the learner continues. After a change of the plan, `at` may not be in it.
    pub(super) fn current(&self) -> Part {
        if self.parts().contains(&self.at) { self.at } else { self.open_after(self.at) }
    }

    /// Returns the place of a part in the plan, from 1. This is the only number that the learner sees.
    pub(super) fn step_of(&self, part: Part) -> usize {
        self.parts().iter().take_while(|it| **it != part).count() + 1
    }

    /// Returns the labs and exercises of the plan that have no tick.
    pub(super) fn open(&self) -> impl Iterator<Item = Part> {
        self.parts().iter().copied().filter(|part| *part != Part::Worksheet && !self.done.contains(part))
    }

    /// Returns the next part without a tick. The worksheet never gets one.
    pub(super) fn open_after(&self, part: Part) -> Part {
        let mut later = WHOLE.iter().copied().skip_while(|it| *it != part).skip(1);
        later.find(|it| self.open().any(|open| open == *it)).unwrap_or(Part::Worksheet)
    }

    pub(super) fn before(&self, part: Part) -> Part {
        let earlier = WHOLE.iter().copied().take_while(|it| *it != part);
        earlier.filter(|it| self.parts().contains(it)).last().unwrap_or(part)
    }
}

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
        writeln!(out, "at: {}", name(self.at, Lang::En))?;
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
    let letters = |text: &str| text.replace(char::is_whitespace, "");
    let has_name = |part, lang| letters(&name(part, lang)) == letters(text);
    WHOLE.iter().copied().find(|&part| has_name(part, Lang::En) || has_name(part, Lang::Es))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "lang: es\nlanguage: rust\nplan: short\nat: lab 8\ndone: lab 1\ndone: lab 5\n";

    #[test]
    fn a_file_is_read_whole_also_after_an_editor_has_saved_it() {
        for text in [FILE.to_owned(), format!("\u{feff}{}", FILE.replace('\n', " \r\n").to_uppercase())] {
            let saved = Progress::parse(&text);
            assert_eq!(saved.progress.to_string(), FILE);
            assert!(!saved.is_damaged);
        }
    }

    #[test]
    fn a_damaged_line_costs_no_other_line() {
        for line in
            ["done: lab 99", "done: worksheet", "at: exercise 0", "language: cobol", "\0\0", "<<<<<<<"]
        {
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
