//! `last-ticket lab N` and `last-ticket workshop`: the labs, and the guide through the labs and the
//! exercises.
//!
//! A lab asks a question, runs its experiment against a shop, prints what happened without and with the
//! protection, and explains it. Title, question and explanation come from the pages in `en` and `es`. The
//! result of the experiment decides which answer is right.
//!
//! | module | what it has |
//! |---|---|
//! | `workshop` | the guide |
//! | `lab` | runs one lab |
//! | `guess` | takes the guess, and reveals the answer |
//! | `missed` | why a lab has not shown its effect |
//! | `sql_shop` | the shop that the learner repairs in the worksheet |
//! | `page` | reads the pages |
//! | `words` | the words that the labs print, in English and Spanish |
//! | `terminal`, `keyboard`, `options` | format paragraphs and tables, read lines, and parse a guess |
//! | `pager` | prints the results, and waits until the learner has read them |
//! | `target` | checks the shop of `--target` |
//! | `harness` | the shop of a lab, and what labs do with it |
//! | `projector`, `display` | what the shop's page and the phones show of a lab, and how it gets there |
//! | `own_shop` | what a lab needs from the program that starts its shop |
//! | `race`, `cluster`, `paused`, `money`, `locks`, `isolation` | the labs |
//! | `distance`, `failover`, `slow_work`, `second_half` | the second experiments of labs 3, 4 and 7, and how they are printed |
//! | `interleavings` | the race of lab 1 as a small model |

mod cluster;
mod display;
mod distance;
mod failover;
mod guess;
mod harness;
mod interleavings;
mod isolation;
mod keyboard;
mod lab;
mod locks;
mod missed;
mod money;
mod options;
mod own_shop;
mod page;
mod pager;
mod paused;
mod projector;
mod race;
mod second_half;
mod slow_work;
mod sql_shop;
mod target;
mod terminal;
mod words;
pub mod workshop;

use std::io::{IsTerminal as _, stdin};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::builder::FalseyValueParser;
use exercises::{Lang, plan, tr};
use kit_output::{errln, out, outln};
use kit_text::Secret;
use service_kit::args::PresenterArgs;
use service_kit::shutdown;

use guess::Effect;
use isolation::DatabaseArgs;
pub use own_shop::{OwnShop, StartShop};
use page::Page;

/// The exit status of a lab that could not run.
pub const COULD_NOT_RUN: u8 = 3;

/// The outcome of an experiment: the number of the option that it confirmed (A is 1), or the reason why it
/// [`missed`] the expected effect.
type RightGuess = Result<usize, words::Text>;

/// Flags of `last-ticket lab`.
#[derive(Debug, Clone, clap::Args)]
pub struct LabArgs {
    /// Lab number, or `worksheet` to print the worksheet [default: list all labs]
    #[arg(value_name = "N")]
    number: Option<String>,

    /// Display language, detected from LC_ALL, LC_MESSAGES or LANG
    #[arg(long, env = "LAB_LANG", value_enum, ignore_case = true, default_value_t = Lang::of_locale())]
    lang: Lang,

    /// URL of a running shop [default: start a temporary shop]
    #[arg(long, env = "LAB_TARGET", hide_env_values = true, value_name = "URL")]
    target: Option<String>,

    /// The presenter's token of that box office.
    #[command(flatten)]
    presenter: PresenterArgs,

    /// File containing the lock cluster's client token, or env:NAME to read it from a variable
    #[arg(
        long = "lock-client-token-file",
        env = "LOCK_CLIENT_TOKEN_FILE",
        value_name = "FILE",
        default_value = "env:LOCK_CLIENT_TOKEN",
        value_parser = Secret::from_flag
    )]
    // The value parser returns an `Option`. The full path stops clap from treating that type specially.
    lock_token: std::option::Option<Secret>,

    /// The database of lab 13.
    #[command(flatten)]
    database: DatabaseArgs,

    /// Your guess, as a letter or a number [default: prompt on a terminal]
    #[arg(long, env = "LAB_GUESS", value_name = "LETTER")]
    guess: Option<String>,

    /// Do not prompt for a guess or wait for Enter
    #[arg(long, env = "LAB_NO_PAUSE", value_parser = FalseyValueParser::new())]
    no_pause: bool,

    /// Print only the explanation
    #[arg(long, env = "LAB_WHY", value_parser = FalseyValueParser::new())]
    why: bool,

    /// Print shell commands to run the lab by hand
    #[arg(long, env = "LAB_COMMANDS", value_parser = FalseyValueParser::new())]
    commands: bool,

    /// Print the full results in lab 13
    #[arg(long, env = "LAB_DETAILS", value_parser = FalseyValueParser::new())]
    details: bool,

    /// In the workshop, a learner works alone and reads one screen at a time.
    #[arg(skip)]
    is_in_workshop: bool,
}

impl LabArgs {
    fn for_workshop(lang: Lang, database: DatabaseArgs) -> Self {
        Self { lang, database, is_in_workshop: true, ..service_kit::args::defaults() }
    }

    fn is_interactive(&self) -> bool {
        !self.no_pause && stdin().is_terminal()
    }
}

/// Runs a lab, or lists all. Returns the exit status: 0 the effect was seen, 1 it was not, 3 the lab could
/// not run.
pub async fn run(args: LabArgs, start_shop: StartShop) -> ExitCode {
    let Some(number) = &args.number else {
        list_labs(args.lang);
        return ExitCode::SUCCESS;
    };
    if number.eq_ignore_ascii_case("worksheet") {
        let test_command = sql_shop::command(&workshop::path_of(sql_shop::FILE));
        out!("{}", page::worksheet(&test_command, args.lang));
        return ExitCode::SUCCESS;
    }

    match run_lab(number, &args, start_shop).await {
        Ok(status) => status,
        Err(error) => {
            errln!("{} {error:#}", words::CANNOT_RUN[args.lang as usize]);
            ExitCode::from(COULD_NOT_RUN)
        }
    }
}

/// Prints the title of each lab, and the commands with which to start.
fn list_labs(lang: Lang) {
    let program = lang.keep_in(program());
    for number in plan::labs() {
        outln!("{number:>3}  {}", Page::read(number, lang).title);
    }

    outln!();
    for (label, part) in [(words::START, plan::Part::Lab(1)), (words::AT_THE_END, plan::Part::Worksheet)] {
        outln!("{} {}", label[lang as usize], part.command(&program, lang));
    }
    outln!("{}", plan::invitation(&program, lang));
}

/// Runs the lab whose number the user typed. With `--why` or `--commands`, only prints that part of its page.
async fn run_lab(number: &str, args: &LabArgs, start_shop: StartShop) -> anyhow::Result<ExitCode> {
    let lang = args.lang;
    let localize = |text: words::Text| text[lang as usize];
    let valid_number = number.parse().ok().filter(|number| plan::labs().contains(number));
    let number = valid_number.with_context(|| {
        let program = program();
        let list = tr!(lang, "{program} lab", "{program} lab --lang es");
        format!("{} {number}. `{list}` {}", localize(words::NO_LAB), localize(words::ALL_LABS))
    })?;

    let page = Page::read(number, lang);
    if args.why || args.commands {
        outln!("{}", if args.why { terminal::paragraph(&page.why) } else { page.commands });
        return Ok(ExitCode::SUCCESS);
    }
    let guess = args.guess.as_deref().map(|guess| parse_guess(guess, &page, lang)).transpose()?;
    let needs_faults = number != lab::CRASH_LAB;
    let target = target::connect(args, needs_faults).await?;

    outln!("{}\n\n{}", lab::title(&page, lang), guess::question(&page));
    let effect = lab::run(number, guess, args, target, start_shop, &shutdown::on_signal()?).await?;

    let lab = plan::Part::Lab(number);
    let program = lang.keep_in(program());
    outln!("{} {} --commands", localize(words::BY_HAND), lab.command(&program, lang));
    outln!("{}", lab.what_follows(&program, lang));
    Ok(match effect {
        Effect::Seen => ExitCode::SUCCESS,
        Effect::NotSeen => ExitCode::FAILURE,
    })
}

/// Reads the value of `--guess`.
fn parse_guess(guess: &str, page: &Page, lang: Lang) -> anyhow::Result<usize> {
    let last = page.guesses.len();
    let letter = options::letter(last);
    options::parse_choice(guess, &page.guesses).context(tr!(
        lang,
        "--guess is a letter from A to {letter}, or a number from 1 to {last}",
        "--guess es una letra de la A a la {letter}, o un número del 1 al {last}"
    ))
}

/// Returns the command prefix that starts this program the way the user did.
fn program() -> String {
    if is_run_by_cargo() { service_kit::profile::cargo("run") + " --" } else { plan::program() }
}

/// `cargo run` sets this variable. Then our programs are usually not in the `PATH`.
fn is_run_by_cargo() -> bool {
    std::env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "last-ticket")
}
