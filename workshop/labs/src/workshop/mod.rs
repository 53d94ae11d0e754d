//! `last-ticket workshop`: guides a learner through the labs and exercises, and saves her progress.
//!
//! The workshop shows one screen at a time. Each screen ends with the learner's `Move`, which chooses the
//! next one.
//!
//! | module | what it has |
//! |---|---|
//! | `progress` | what the workshop remembers, and its form as text |
//! | `folder` | chooses and locks the learner's folder, and stores the progress in it |
//! | `screen` | what all screens share: the keys, and the wait for one |
//! | `view` | fits a screen into the terminal |
//! | `welcome`, `step_list`, `lab`, `exercise`, `worksheet` | the screens |

mod exercise;
mod folder;
mod lab;
mod progress;
mod screen;
mod step_list;
mod view;
mod welcome;
mod worksheet;

use std::io::{IsTerminal as _, stdin};
use std::process::ExitCode;
use std::time::Duration;

use exercises::plan::{Part, workshop_command};
use exercises::{Lang, Language};
use kit_output::{errln, outln};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::isolation::DatabaseArgs;
use crate::terminal::paragraph;
use crate::words::Text;
use crate::{COULD_NOT_RUN, StartShop};
use folder::Folder;
pub(crate) use folder::path_of;
use progress::{Plan, Progress};
use screen::{Move, Screen, Step};

const SAVED: Text = [
    "Your progress is saved. To continue, run this in the same folder:",
    "Tu avance está guardado. Para continuar, ejecuta esto en la misma carpeta:",
];
/// The workshop does not know whether the learner has repaired the shop, so this text fits both cases.
const LAST_STEP: Text = [
    "The labs and exercises are done. The last step, the shop with SQL, is done when its test says \"No \
     oversell\". To return to any step, run this in the same folder:",
    "Los laboratorios y ejercicios están hechos. El último paso, la tienda con SQL, termina cuando su prueba \
     dice «Sin sobreventa». Para volver a cualquier paso, ejecuta esto en la misma carpeta:",
];
const AFTER_SHORT_PLAN: Text = [
    "After the short plan, you can take the whole plan, which keeps your ticks:",
    "Después del plan corto puedes seguir el plan completo, que conserva tus marcas:",
];

/// Flags of `last-ticket workshop`.
#[derive(Debug, Clone, clap::Args)]
pub struct WorkshopArgs {
    /// Display language [default: your last choice, or from LC_ALL, LC_MESSAGES or LANG]
    #[arg(long, env = "LAB_LANG", value_enum, ignore_case = true)]
    lang: Option<Lang>,

    /// Programming language for the exercises [default: ask once]
    #[arg(long, env = "EXERCISE_LANGUAGE", value_name = "NAME", value_enum, ignore_case = true)]
    language: Option<Language>,

    /// Workshop plan [default: your last choice, or whole]
    #[arg(long, env = "WORKSHOP_PLAN", value_enum, ignore_case = true)]
    plan: Option<Plan>,

    /// Time limit for your program to make its next call or exit (at most 1h)
    #[arg(long, env = "EXERCISE_TIMEOUT", default_value = "10s", value_name = "TIME")]
    #[arg(value_parser = exercises::parse_timeout)]
    timeout: Duration,

    /// The database of lab 13. It is not saved with the progress, because its URL can have a password.
    #[command(flatten)]
    database: DatabaseArgs,
}

impl WorkshopArgs {
    /// Overrides the saved choices with the flags.
    fn apply(&self, saved: Progress) -> Progress {
        let lang = self.lang.or(saved.lang);
        let language = self.language.or(saved.language);
        Progress { lang, language, plan: self.plan.unwrap_or(saved.plan), ..saved }
    }
}

/// Runs the workshop until the learner quits. Returns the exit status: 0, or 3 if it could not run.
///
/// Call it from `main` only: it installs signal handlers, and may change the working directory.
pub async fn run(args: WorkshopArgs, start_shop: StartShop) -> ExitCode {
    match try_run(&args, start_shop).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            errln!("{error:#}");
            ExitCode::from(COULD_NOT_RUN)
        }
    }
}

/// Loads the progress and shows the screens. Without a terminal, only prints the step list.
async fn try_run(args: &WorkshopArgs, start_shop: StartShop) -> anyhow::Result<()> {
    let folder_path = folder::choose();
    let program = crate::program();
    let saved = folder::read(folder_path, args.lang.unwrap_or_else(Lang::of_locale))?;
    let mut progress = args.apply(saved.progress);
    if !stdin().is_terminal() || !kit_output::stdout().is_terminal() {
        step_list::print(&progress, saved.is_damaged, &program);
        return Ok(());
    }

    let screen = Screen { stop: cancel_on_signal()? };
    let folder = Folder::enter(folder_path, progress.lang())?;
    if saved.is_damaged && welcome::repair(&screen, &folder, &progress).await? == Move::Quit {
        return Ok(());
    }
    let language = welcome::select_language(&screen, &folder, &mut progress, args.timeout).await;
    let Some(language) = language else { return Ok(()) };

    run_screens(&screen, &folder, &mut progress, language, args, start_shop).await?;
    outln!("\n{}", goodbye(&progress, &workshop_command(&program)));
    Ok(())
}

/// Returns the exit message, with the command that resumes the workshop.
fn goodbye(progress: &Progress, command: &str) -> String {
    let with_command = |text: Text| format!("{}\n  {command}", paragraph(text[progress.lang() as usize]));
    let has_unfinished_steps = progress.unfinished().next().is_some();
    if has_unfinished_steps {
        return with_command(SAVED);
    }
    match progress.plan {
        Plan::Short => {
            format!("{}\n\n{} --plan whole", with_command(LAST_STEP), with_command(AFTER_SHORT_PLAN))
        }
        Plan::Whole => with_command(LAST_STEP),
    }
}

/// Shows one screen after the other, until the learner quits.
async fn run_screens(
    screen: &Screen,
    folder: &Folder,
    progress: &mut Progress,
    language: Language,
    args: &WorkshopArgs,
    start_shop: StartShop,
) -> anyhow::Result<()> {
    let mut next = Move::StepList;
    loop {
        // The learner can also select a part outside her plan, by typing its name.
        let part = if let Move::To(chosen) = next { chosen } else { progress.current() };
        folder.save(progress)?;

        let step = Step { screen, folder, progress, part };
        next = match (next, part) {
            (Move::Quit, _) => return Ok(()),
            (Move::StepList, _) => step_list::show(screen, step.progress).await,
            (_, Part::Lab(number)) => lab::show(step, number, &args.database, start_shop).await?,
            (_, Part::Exercise(number)) => exercise::show(step, number, language, args.timeout).await?,
            (_, Part::Worksheet) => worksheet::show(step).await?,
        };

        match next {
            Move::Forward => progress.position = progress.next_unfinished(part),
            Move::Back => progress.position = progress.before(part),
            Move::To(chosen) => progress.position = chosen,
            Move::StepList | Move::Quit => {}
        }
    }
}

/// Returns a token that a termination signal cancels. That includes SIGQUIT, which would leave the learner's
/// programs running.
fn cancel_on_signal() -> anyhow::Result<CancellationToken> {
    let stop = service_kit::shutdown::on_signal()?;
    let mut quit = signal(SignalKind::quit())?;
    let on_quit = stop.clone();
    tokio::spawn(async move {
        quit.recv().await;
        on_quit.cancel();
    });
    Ok(stop)
}
