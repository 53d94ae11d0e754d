//! `last-ticket lab N`: the labs of the workshop.
//!
//! A lab asks a question, runs its experiment against a shop, prints what happened without and with the protection, and
//! explains it. Title, question and explanation come from the pages in `docs/workshop`.
//!
//! | module | what it has |
//! |---|---|
//! | `page` | reads the pages |
//! | `words` | the words that the labs print, in English and Spanish |
//! | `bench` | the shop of a lab, and what labs do with it |
//! | `race`, `cluster`, `money`, `locks` | the labs |
//! | `orders` | the race of lab 1 as a small model |

/// `println!`, but a reader that has seen enough (`head`, for example) causes no panic.
macro_rules! say_line {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($text)*);
    }};
}

mod bench;
mod cluster;
mod locks;
mod money;
mod orders;
mod page;
mod race;
mod words;

use std::io::{IsTerminal as _, Write as _, stdin, stdout};
use std::process::ExitCode;
use std::thread;

use anyhow::{Context as _, bail};
use clap::builder::FalseyValueParser;
use service_kit::{PresenterArgs, shutdown};
use tokio::sync::oneshot;

use bench::Bench;
use page::Page;
use words::Lang;

/// Flags of `last-ticket lab`.
#[derive(Debug, Clone, clap::Args)]
pub struct LabArgs {
    /// Number of the lab [default: lists all labs]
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

    /// Do not ask for a guess
    #[arg(long, env = "LAB_NO_PAUSE", value_parser = FalseyValueParser::new())]
    no_pause: bool,

    /// Print the explanation only
    #[arg(long, env = "LAB_WHY", value_parser = FalseyValueParser::new())]
    why: bool,

    /// Print the commands to do the same by hand
    #[arg(long, env = "LAB_COMMANDS", value_parser = FalseyValueParser::new())]
    commands: bool,
}

/// Runs a lab, or lists all. Returns the exit status: 0 the effect was seen, 1 it was not, 3 the lab could not run.
pub async fn run(args: LabArgs) -> ExitCode {
    let Some(number) = &args.number else {
        for number in 1..=page::LABS {
            say_line!("{number:>3}  {}", Page::read(number, args.lang).title);
        }
        say_line!("\n{} {}", words::START[args.lang as usize], command(1, args.lang));
        return ExitCode::SUCCESS;
    };
    match run_lab(number, &args).await {
        Ok(seen) => ExitCode::from(u8::from(!seen)),
        Err(error) => {
            eprintln!("{} {error:#}", words::CANNOT_RUN[args.lang as usize]);
            ExitCode::from(3)
        }
    }
}

async fn run_lab(number: &str, args: &LabArgs) -> anyhow::Result<bool> {
    let lang = args.lang;
    let say = |word: words::Word| word[lang as usize];
    let known = number.parse().ok().filter(|number| (1..=page::LABS).contains(number));
    let number =
        known.with_context(|| format!("{} {number}. {}", say(words::NO_LAB), say(words::ALL_LABS)))?;
    let page = Page::read(number, lang);
    if args.why || args.commands {
        say_line!("{}", if args.why { &page.why } else { &page.commands });
        return Ok(true);
    }

    let title = format!("{} {number}: {}", say(words::LAB), page.title);
    say_line!("{title}\n\n{}\n", page.question);
    page.guesses.iter().for_each(|guess| say_line!("  {guess}"));
    say_line!();
    let shutdown = shutdown::on_signal()?;
    let bench = Bench::open(args, number == 10).await?;
    let experiment = async {
        bench.show(&title, &page).await?;
        let guess = match !args.no_pause && stdin().is_terminal() {
            true => ask(say(words::YOUR_GUESS), page.guesses.len()).await?,
            false => None,
        };
        let seen = play(number, &bench).await?;
        bench.show(&title, &page).await?;
        if let Some(guess) = guess {
            say_line!("\n{} {}", say(words::GUESSED), page.guesses[guess - 1]);
        }
        anyhow::Ok(seen)
    };
    let seen = tokio::select! {
        seen = experiment => seen,
        () = shutdown.cancelled() => Err(anyhow::anyhow!("{}", say(words::STOPPED))),
    };
    if let Ok(seen) = seen {
        say_line!("\n{}\n\n{}\n", say(if seen { words::SEEN } else { words::NOT_SEEN }), page.why);
        say_line!("{} {} --commands", say(words::BY_HAND), command(number, lang));
        if number < page::LABS {
            say_line!("{} {}", say(words::NEXT), command(number + 1, lang));
        }
    }
    if let Err(error) = bench.close().await {
        eprintln!("{error:#}");
    }
    seen
}

/// Runs the experiment, and returns whether its effect was seen.
async fn play(number: usize, bench: &Bench) -> anyhow::Result<bool> {
    match number {
        1 => race::no_lock(bench).await,
        2 => race::mutex(bench).await,
        3 => race::shared_lock(bench).await,
        4 => cluster::leader_lost(bench).await,
        5 => cluster::lock_expired(bench).await,
        6 => money::reply_lost(bench).await,
        7 => cluster::no_lock_needed(bench).await,
        8 => race::released_early(bench).await,
        9 => locks::opposite_order(bench).await,
        10 => money::crash(bench).await,
        11 => locks::holder_killed(bench).await,
        _ => bail!("lab {number} has a page and no experiment"),
    }
}

/// Asks until the answer is the number of a guess, or empty.
async fn ask(question: &str, guesses: usize) -> anyhow::Result<Option<usize>> {
    loop {
        print!("{question} (1-{guesses}) ");
        stdout().flush()?;
        // A separate thread reads, because it does not delay the end of the program after Ctrl-C.
        let (sender, line) = oneshot::channel();
        thread::spawn(|| sender.send(stdin().lines().next()));
        let Some(line) = line.await?.transpose()?.filter(|line| !line.trim().is_empty()) else {
            return Ok(None);
        };
        if let Some(guess) = line.trim().parse().ok().filter(|guess| (1..=guesses).contains(guess)) {
            return Ok(Some(guess));
        }
    }
}

fn command(number: usize, lang: Lang) -> String {
    format!("last-ticket lab {number}{}", ["", " --lang es"][lang as usize])
}
