//! `last-ticket lab N`: the labs of the workshop.
//!
//! A lab asks a question, runs its experiment against a shop, prints what happened without and with the protection, and
//! explains it. Title, question and explanation come from the pages in `en` and `es`. The result of the experiment
//! decides which answer is right.
//!
//! | module | what it has |
//! |---|---|
//! | `page` | reads the pages |
//! | `words` | the words that the labs print, in English and Spanish |
//! | `terminal` | prints paragraphs and tables, and reads the guess |
//! | `bench` | the shop of a lab, and what labs do with it |
//! | `projector` | what the shop's page and the phones show of a lab |
//! | `stepper` | runs a purchase step by step |
//! | `own_shop` | what a lab needs from the program that starts its shop |
//! | `race`, `cluster`, `paused`, `money`, `locks` | the labs |
//! | `orders` | the race of lab 1 as a small model |

mod bench;
mod cluster;
mod locks;
mod money;
mod orders;
mod own_shop;
mod page;
mod paused;
mod projector;
mod race;
mod stepper;
mod terminal;
mod words;

use std::io::{IsTerminal as _, stdin};
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::builder::FalseyValueParser;
use exercises::{Lang, plan};
use kit_output::{errln, outln};
use service_kit::{PresenterArgs, Secret, shutdown};

use bench::Bench;
pub use own_shop::{OwnShop, StartShop};
use page::Page;
use projector::Part;

/// The exit status of a lab that could not run.
pub const COULD_NOT_RUN: u8 = 3;

/// The number of the guess that an experiment has confirmed; `None` if it did not show its effect.
type RightGuess = Option<usize>;

/// Flags of `last-ticket lab`.
#[derive(Debug, Clone, clap::Args)]
pub struct LabArgs {
    /// Number of the lab; `worksheet` prints the worksheet for your own service [default: lists all labs]
    #[arg(value_name = "N")]
    number: Option<String>,

    /// Language of the lab
    #[arg(long, env = "LAB_LANG", value_enum, default_value_t)]
    lang: Lang,

    /// URL of the front door of a running shop [default: starts a shop on free ports, with its data in a temporary folder]
    #[arg(long, env = "LAB_TARGET", hide_env_values = true, value_name = "URL")]
    target: Option<String>,

    /// The presenter's token of that front door.
    #[command(flatten)]
    presenter: PresenterArgs,

    /// File with the token that the lock cluster of that shop requires, or env:NAME for an environment variable
    #[arg(
        long = "lock-client-token-file",
        env = "LOCK_CLIENT_TOKEN_FILE",
        value_name = "FILE",
        default_value = "env:LOCK_CLIENT_TOKEN",
        value_parser = Secret::from_flag
    )]
    lock_token: std::option::Option<Secret>, // the long path makes clap pass on the parser's own Option

    /// Number of your guess [default: asks for it in a terminal]
    #[arg(long, env = "LAB_GUESS", value_name = "NUMBER")]
    guess: Option<usize>,

    /// Do not ask for a guess, and do not wait for the Enter key
    #[arg(long, env = "LAB_NO_PAUSE", value_parser = FalseyValueParser::new())]
    no_pause: bool,

    /// Print the explanation only
    #[arg(long, env = "LAB_WHY", value_parser = FalseyValueParser::new())]
    why: bool,

    /// Print the commands to do the same by hand
    #[arg(long, env = "LAB_COMMANDS", value_parser = FalseyValueParser::new())]
    commands: bool,
}

impl LabArgs {
    fn is_interactive(&self) -> bool {
        !self.no_pause && stdin().is_terminal()
    }
}

/// Runs a lab, or lists all. Returns the exit status: 0 the effect was seen, 1 it was not, 3 the lab could not run.
pub async fn run(args: LabArgs, start_shop: StartShop) -> ExitCode {
    let Some(number) = &args.number else {
        for number in 1..=page::LABS {
            outln!("{number:>3}  {}", Page::read(number, args.lang).title);
        }
        outln!();
        for (word, part) in [(words::START, plan::Part::Lab(1)), (words::AT_THE_END, plan::Part::Worksheet)] {
            outln!("{} {}", word[args.lang as usize], part.command(&program(), args.lang));
        }
        return ExitCode::SUCCESS;
    };
    if number.eq_ignore_ascii_case("worksheet") {
        // Its links begin in the folder of the page. A learner in the terminal needs paths from the repository.
        let text = page::WORKSHEET[args.lang as usize].replace("../../../", "");
        // The marks of its code blocks are for the checks of the documentation.
        text.lines().filter(|line| !line.starts_with("```")).for_each(|line| outln!("{line}"));
        return ExitCode::SUCCESS;
    }
    match run_lab(number, &args, start_shop).await {
        Ok(seen) => ExitCode::from(u8::from(!seen)),
        Err(error) => {
            errln!("{} {error:#}", words::CANNOT_RUN[args.lang as usize]);
            ExitCode::from(COULD_NOT_RUN)
        }
    }
}

async fn run_lab(number: &str, args: &LabArgs, start_shop: StartShop) -> anyhow::Result<bool> {
    let lang = args.lang;
    let say = |word: words::Word| word[lang as usize];
    let known = number.parse().ok().filter(|number| (1..=page::LABS).contains(number));
    let number =
        known.with_context(|| format!("{} {number}. {}", say(words::NO_LAB), say(words::ALL_LABS)))?;
    let page = Page::read(number, lang);
    if args.why || args.commands {
        outln!("{}", if args.why { terminal::paragraph(&page.why) } else { page.commands });
        return Ok(true);
    }
    let guesses = page.guesses.len();
    let is_offered = args.guess.is_none_or(|guess| (1..=guesses).contains(&guess));
    ensure!(is_offered, "{} {guesses}", say(words::NO_SUCH_GUESS));

    let title = format!("{} {number}: {}", say(words::LAB), page.title);
    outln!("{title}\n\n{}\n", terminal::paragraph(&page.question));
    page.guesses.iter().for_each(|guess| outln!("  {guess}"));
    outln!();
    let shutdown = shutdown::on_signal()?;
    let bench = Bench::open(args, number == 10, start_shop).await?;
    let lab = async {
        bench.show(&title, &page, Part::Question).await?;
        let guess = match args.guess {
            None if args.is_interactive() => terminal::ask(say(words::YOUR_GUESS), guesses).await?,
            guess => guess,
        };
        bench.show(&title, &page, Part::Experiment { shows_log: number == 4 }).await?;
        let right = play(number, &bench, &page).await?;
        bench.show(&title, &page, Part::Result(right)).await?;
        let verdict = verdict(&page, guess, right, lang);
        outln!("\n{verdict}\n\n{}\n", terminal::paragraph(&page.why));
        let lab = plan::Part::Lab(number);
        outln!("{} {} --commands", say(words::BY_HAND), lab.command(&program(), lang));
        outln!("{}", lab.what_follows(&program(), lang));
        anyhow::Ok(right.is_some())
    };
    let seen = tokio::select! {
        seen = lab => seen,
        () = shutdown.cancelled() => Err(anyhow::anyhow!("{}", say(words::STOPPED))),
    };
    if let Err(error) = bench.close().await {
        errln!("{error:#}");
    }
    seen
}

/// Runs the experiment, and prints its result.
async fn play(number: usize, bench: &Bench, page: &Page) -> anyhow::Result<RightGuess> {
    match number {
        1 => race::no_lock(bench).await,
        2 => race::mutex(bench).await,
        3 => race::shared_lock(bench).await,
        4 => cluster::leader_lost(bench).await,
        5 => paused::lock_expired(bench, page).await,
        6 => money::reply_lost(bench).await,
        7 => cluster::no_lock_needed(bench).await,
        8 => race::released_early(bench).await,
        9 => locks::opposite_order(bench).await,
        10 => money::crash(bench).await,
        11 => locks::holder_killed(bench).await,
        12 => money::double_click(bench).await,
        _ => bail!("lab {number} has a page and no experiment"),
    }
}

/// Says which answer is right, and whether the learner has chosen it.
fn verdict(page: &Page, guess: Option<usize>, right: RightGuess, lang: Lang) -> String {
    let Some(right) = right else { return words::NOT_SEEN[lang as usize].to_owned() };
    let words = match guess {
        None => words::RIGHT_ANSWER,
        Some(guess) if guess == right => words::GUESSED_RIGHT,
        Some(_) => words::GUESSED_WRONG,
    };
    format!("{} {}.", words[lang as usize], page.guesses[right - 1].replacen(". ", ": ", 1))
}

/// Returns the beginning of a command that starts this program in the way in which it was started.
fn program() -> String {
    // `cargo run` sets this variable. Then the program is usually not in the `PATH`.
    let by_cargo = std::env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "last-ticket");
    if by_cargo { service_kit::profile::cargo("run") + " --" } else { plan::program() }
}
