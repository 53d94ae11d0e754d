//! `last-ticket exercise`: lists the exercises, writes the *starters* (the buggy programs that a learner
//! fixes), shows a task, or judges a program.

mod causes;
mod check;
mod errors;
mod language;
mod limits;
mod line_ends;
mod report;
mod runtime;
mod starters;
mod table;
mod task;
mod watch;
mod wrong_call;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::FalseyValueParser;
use kit_output::{errln, outln};

use crate::catalogue::{EXERCISES, Exercise};
use crate::hints::{self, HINTS};
use crate::lang::{Lang, tr, translate};
use crate::layout::{self, paragraph};
use crate::plan::{self, exercise_command};
use crate::program::Program;
pub use language::Language;
pub use runtime::OldRuntime;
pub use starters::create_file;
pub use task::{Judgement, Task};
pub use watch::Sources;

/// The exit status if the program passes, or if a command that judges nothing succeeds.
const SUCCESS: u8 = 0;
/// The exit status if the judge has found a wrong outcome.
const NOT_SOLVED: u8 = 1;
/// The exit status if the program or the command has an error.
pub const COULD_NOT_RUN: u8 = 3;
/// The exit status if the judge has reached one of its limits.
const UNKNOWN: u8 = 4;

/// Fix a race in your own program, in any language; a judge interleaves its calls in different orders
#[derive(Clone, Debug, clap::Parser)]
#[command(after_help = "Exit status: 0 solved, 1 not solved yet, 3 could not run, 4 unknown.\n\
    En español: last-ticket exercise --lang es")]
pub struct ExerciseArgs {
    /// Exercise number, `init` to create the starter files here, or `calls` to describe the HTTP API
    /// [default: list all exercises]
    #[arg(value_name = "N|init|calls")]
    what: Option<String>,

    /// Program to test, with its arguments, after `--` [default: print the task]
    #[arg(value_name = "COMMAND")]
    command: Vec<OsString>,

    /// Display language, detected from LC_ALL, LC_MESSAGES or LANG
    #[arg(long, env = "LAB_LANG", value_enum, ignore_case = true, default_value_t = Lang::of_locale())]
    lang: Lang,

    /// Programming language for starter files and solutions [default: detected from this folder, or python]
    #[arg(long, env = "EXERCISE_LANGUAGE", value_name = "NAME", value_enum, ignore_case = true)]
    language: Option<Language>,

    /// Print the first of three hints
    #[arg(long, env = "EXERCISE_HINT", value_parser = FalseyValueParser::new())]
    hint: bool,

    /// Print a specific hint: 1 asks a question, 2 explains the cause, 3 says what to change
    #[arg(
        long,
        env = "EXERCISE_HINT_STEP",
        value_name = "STEP",
        value_parser = clap::value_parser!(u8).range(1..=HINTS as i64)
    )]
    hint_step: Option<u8>,

    /// Print a solution
    #[arg(long, env = "EXERCISE_SOLUTION", value_parser = FalseyValueParser::new())]
    solution: bool,

    /// Rerun whenever you save a source file in this folder, or a file named in the command
    #[arg(long, env = "EXERCISE_WATCH", value_parser = FalseyValueParser::new())]
    watch: bool,

    /// Time limit for your program to make its next call or exit (at most 1h)
    #[arg(
        long,
        env = "EXERCISE_TIMEOUT",
        default_value = "10s",
        value_parser = parse_timeout,
        value_name = "TIME"
    )]
    timeout: Duration,
}

/// Runs the command. Returns the exit status: 0 solved, 1 not yet, 3 could not run, 4 unknown.
///
/// Call it from `main` only: it installs signal handlers, and kills all child processes started while it
/// judges.
pub async fn run(args: ExerciseArgs) -> ExitCode {
    let status = match dispatch(&args).await {
        Ok(status) => status,
        Err(reason) => could_not_run(args.lang, &reason),
    };
    ExitCode::from(status)
}

/// Does what the arguments ask for. Returns the exit status, or the reason why the command could not run.
async fn dispatch(args: &ExerciseArgs) -> Result<u8, String> {
    let lang = args.lang;
    let language = args.language.unwrap_or_else(Language::of_this_folder);
    let needs_number = args.hint || args.hint_step.is_some() || args.solution || args.watch;
    match (args.what.as_deref(), args.command.as_slice()) {
        (None, _) if !needs_number => print_stdout(&overview(lang)),
        (Some("init"), []) => {
            starters::init(language, lang)?;
            if let Some(old_runtime) = OldRuntime::find(language, args.timeout).await {
                print_stderr(&format!("\n{}", old_runtime.in_command(lang)));
            }
        }
        (Some("calls"), []) => print_stdout(crate::catalogue::CALLS[lang as usize].trim_end()),
        (Some(what @ ("init" | "calls")), [extra, ..]) => {
            let example = exercise_command(lang, if what == "init" { "init --language rust" } else { what });
            return Err(tr!(
                lang,
                "unexpected argument {extra:?}. Example: {example}",
                "argumento inesperado: {extra:?}. Ejemplo: {example}"
            ));
        }
        (number, _) => {
            let exercise = find_exercise(number, language, lang)?;
            return run_exercise(exercise, language, args).await;
        }
    }
    Ok(SUCCESS)
}

/// Prints the requested hint or solution, and judges the program if one is given. Without any of these,
/// prints the task.
async fn run_exercise(exercise: &Exercise, language: Language, args: &ExerciseArgs) -> Result<u8, String> {
    let lang = args.lang;
    let hint_step = args.hint_step.map(usize::from).or(args.hint.then_some(1));
    if let Some(step) = hint_step {
        print_stdout(&hint(exercise, step, lang));
        let flag = if step < HINTS { format!("--hint-step {}", step + 1) } else { "--solution".to_owned() };
        let next_command = exercise_command(lang, format!("{} {flag}", exercise.number));
        print_stdout(&tr!(lang, "More help: {next_command}", "Más ayuda: {next_command}"));
    }
    if args.solution {
        print_stdout(translate(exercise.solution[language as usize], lang).trim_end());
    }

    if let Some((name, rest)) = args.command.split_first() {
        let program =
            Program { name: name.clone(), args: rest.to_vec(), timeout: args.timeout, sources_stamp: 0 };
        return check::run(exercise, &program, lang, args.watch).await;
    }

    if args.watch {
        // The flag must precede the `--` that starts the learner's command.
        let example = language.check_command(exercise, lang).replace(" -- ", " --watch -- ");
        return Err(tr!(
            lang,
            "--watch needs a command to run. Example: {example}",
            "--watch necesita un comando. Ejemplo: {example}"
        ));
    }
    if hint_step.is_none() && !args.solution {
        print_stdout(&starters::task(exercise, language, lang, layout::width()));
        starters::offer_init(exercise, language, lang);
    }
    Ok(SUCCESS)
}

/// Formats a hint. `step` counts from 1.
fn hint(exercise: &Exercise, step: usize, lang: Lang) -> String {
    let text = hints::BY_EXERCISE[exercise.number - 1][step - 1][lang as usize];
    let separator = if layout::is_low() { ' ' } else { '\n' };
    paragraph(&tr!(
        lang,
        "Hint {step} of {HINTS}:{separator}{text}",
        "Pista {step} de {HINTS}:{separator}{text}"
    ))
}

fn find_exercise(number: Option<&str>, language: Language, lang: Lang) -> Result<&'static Exercise, String> {
    let number = number.and_then(|text| text.trim().parse().ok());
    EXERCISES.iter().find(|exercise| Some(exercise.number) == number).ok_or_else(|| {
        let last = EXERCISES.len();
        let example = language.check_command(&EXERCISES[0], lang);
        tr!(
            lang,
            "expected an exercise number from 1 to {last}. Example: {example}",
            "indica un número de ejercicio del 1 al {last}. Ejemplo: {example}"
        )
    })
}

/// Formats the list of exercises, followed by example commands.
fn overview(lang: Lang) -> String {
    let titles = EXERCISES
        .iter()
        .map(|exercise| [format!("{:>3}", exercise.number), exercise.title[lang as usize].into()]);

    // Each row has the arguments, the program to judge (if any), and a description.
    let usage = [
        (
            "init --language python",
            "",
            ["writes starters; or javascript, rust", "escribe los programas; o javascript, rust"],
        ),
        ("1", "", ["shows the task", "muestra la tarea"]),
        ("1", " -- python3 01-race.py", ["judges your program", "evalúa tu programa"]),
        ("1 --watch", " -- …", ["judges it whenever you save", "lo evalúa cada vez que guardas"]),
        ("1 --hint", "", ["gives a hint", "da una pista"]),
        ("1 --solution", "", ["shows a solution", "muestra una solución"]),
        ("calls", "", ["the HTTP calls, for any language", "las llamadas HTTP, para otros lenguajes"]),
    ];
    let usage = usage.map(|(flags, program, effect)| {
        [exercise_command(lang, flags) + program, effect[lang as usize].into()]
    });

    let workshop = plan::invitation(&lang.keep_in(plan::program()), lang);
    format!("{}\n\n{}\n\n{workshop}", table::columns(titles), table::columns(usage))
}

/// Reads the value of `--timeout`. A number without a unit means seconds.
pub fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let time = kit_text::input::duration_or_number(text, "s");
    let allowed = Duration::from_millis(1)..=Duration::from_hours(1);
    time.ok().filter(|time| allowed.contains(time)).ok_or("expected a duration from 1ms to 1h, such as 30s")
}

/// Prints why the command could not run, and returns the exit status for that.
fn could_not_run(lang: Lang, reason: &str) -> u8 {
    print_stderr(&could_not_run_message(lang, reason));
    COULD_NOT_RUN
}

fn could_not_run_message(lang: Lang, reason: &str) -> String {
    tr!(lang, "could not run: {reason}", "no se pudo ejecutar: {reason}")
}

/// Prints to standard output, where the same program should get the same verdict in each run.
fn print_stdout(text: &str) {
    outln!("{text}");
}

/// Prints to standard error. Anything that can vary between runs goes here.
fn print_stderr(text: &str) {
    errln!("{text}");
}
