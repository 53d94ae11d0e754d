//! The order of the workshop: what a learner does after each lab and each exercise.
//!
//! The labs and the judge both print their last lines from here. A test compares them with the schedules in
//! `workshop/teacher`.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::LazyLock;

use crate::lang::{Lang, tr};
use Part::{Exercise, Lab, Worksheet};

/// A part of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The lab with this number.
    Lab(usize),
    /// The exercise with this number.
    Exercise(usize),
    /// The worksheet: the learner repairs a shop with SQL, and then examines her own service.
    Worksheet,
}

/// The plan for half a day, which has all parts. The lab numbers are out of order because saved progress
/// refers to them, so a new lab gets the next free one.
#[rustfmt::skip]
pub const WHOLE: &[Part] = &[
    Lab(1), Lab(2), Lab(3), Exercise(1),
    Lab(13), Lab(8), Exercise(2),
    Lab(4), Lab(5), Exercise(3), Exercise(4),
    Lab(12), Exercise(5),
    Lab(6), Exercise(6),
    Lab(10), Lab(9), Exercise(7),
    Lab(7), Lab(11), Worksheet,
];

/// The plan for 90 minutes: the race and the distributed lock, the lock that expires, charging once, and SQL.
#[rustfmt::skip]
pub const SHORT: &[Part] = &[
    Lab(1), Lab(3), Exercise(1),
    Lab(5),
    Lab(12), Lab(6), Exercise(6),
    Worksheet,
];

/// Returns the numbers of all labs, from the lowest to the highest.
pub fn labs() -> RangeInclusive<usize> {
    1..=WHOLE.iter().filter(|part| matches!(part, Lab(_))).count()
}

impl Part {
    /// Returns the command that starts this part. `program` is the beginning of the command, such as
    /// `last-ticket`.
    pub fn command(self, program: &str, lang: Lang) -> String {
        let arguments = match self {
            Lab(number) => format!("lab {number}"),
            Exercise(number) => format!("exercise {number}"),
            Worksheet => "lab worksheet".to_owned(),
        };
        tr!(lang, "{program} {arguments}", "{program} {arguments} --lang es")
    }

    /// Returns the lines that name the next part, and the short plan's next part if that differs.
    pub fn what_follows(self, program: &str, lang: Lang) -> String {
        let next_in = |plan: &[Self]| plan.iter().copied().skip_while(|part| *part != self).nth(1);
        let next_in_whole = next_in(WHOLE);
        let next_in_short = next_in(SHORT);

        let mut lines = Vec::new();
        if let Some(part) = next_in_whole {
            let next = part.command(program, lang);
            lines.push(tr!(lang, "Next:    {next}", "Sigue:  {next}"));
        }
        if next_in_short != next_in_whole
            && let Some(part) = next_in_short
        {
            let next = part.command(program, lang);
            lines.push(tr!(lang, "In the plan for 90 minutes: {next}", "En el plan de 90 minutos: {next}"));
        }
        if [next_in_whole, next_in_short].contains(&Some(Worksheet)) {
            lines.push(tr!(
                lang,
                "In the worksheet, you repair a shop with SQL. Then follow docs/your-service.md.",
                "En la hoja reparas una tienda con SQL. Después sigue docs/your-service.md."
            ));
        }
        lines.join("\n")
    }
}

/// Returns the line that leads from a list of labs or exercises to `last-ticket workshop`.
pub fn invitation(program: &str, lang: Lang) -> String {
    let workshop = workshop_command(program);
    tr!(
        lang,
        "All labs and exercises, step by step: {workshop}",
        "Todo el taller, paso a paso: {workshop} --lang es"
    )
}

/// Returns the command that starts the workshop. `program` is its beginning, such as `last-ticket`.
pub fn workshop_command(program: &str) -> String {
    if is_in_compose() { program.to_owned() } else { format!("{program} workshop") }
}

/// Returns whether this is the service `workshop` of `docker-compose.yml`.
///
/// The learner's shell, editor and browser are then outside of the container, and need other commands and
/// paths.
pub fn is_in_compose() -> bool {
    std::env::var("WORKSHOP_IN_COMPOSE").is_ok_and(|value| value == "true")
}

/// Returns the command `last-ticket exercise` with these arguments, as a learner types it.
pub(crate) fn exercise_command(lang: Lang, arguments: impl std::fmt::Display) -> String {
    let program = lang.keep_in(program());
    tr!(lang, "{program} exercise {arguments}", "{program} exercise {arguments} --lang es")
}

/// Returns a command that starts this program from any folder: its name, its absolute path if it was started
/// by a path, or the Compose command.
///
/// The first call caches the result, because changing the working directory would break a relative path.
pub fn program() -> String {
    static PROGRAM: LazyLock<String> = LazyLock::new(find_program);
    PROGRAM.clone()
}

fn find_program() -> String {
    const NAME: &str = "last-ticket";
    if is_in_compose() {
        return "docker compose run --rm workshop".to_owned();
    }

    let argv0 = std::env::args_os().next().unwrap_or_default();
    let path = Path::new(&argv0);
    let was_started_by_path = argv0 != NAME && path.ends_with(NAME);
    if was_started_by_path
        && let Ok(absolute) = std::path::absolute(path)
        && let Some(absolute) = absolute.to_str()
    {
        return kit_text::shell_word(absolute);
    }
    NAME.to_owned()
}
