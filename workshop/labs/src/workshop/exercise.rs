//! The screen of an exercise: it judges the learner's program at each save, and gives hints.
//!
//! A solved exercise gets a tick (✓) in the step list, and loses it if a later version fails.

use std::path::Path;
use std::time::Duration;

use console::{Color, style};
use exercises::{HINTS, Judgement, Lang, Language, OldRuntime, Task, layout, tr};

use super::screen::{Input, Move, Screen, Step, explain_keys, resized};
use super::view::View;
use super::welcome::is_installed;
use crate::terminal::paragraph;

pub(super) const HINT_KEYS: [&str; 4] = ["h", "hint", "p", "pista"];
pub(super) const SOLUTION_KEYS: [&str; 4] = ["!", "solution", "solución", "solucion"];

/// The help that the learner has asked for. It stays on the screen when the file is saved.
#[derive(Default)]
struct Help {
    hints_given: usize,
    shows_solution: bool,
}

/// What the learner can ask for after a verdict.
#[derive(Clone, Copy)]
enum Action {
    Leave(Move),
    Rerun,
    Hint,
    Solution,
}

/// Watches an exercise until the learner leaves it.
pub(super) async fn show(
    mut step: Step<'_>,
    number: usize,
    language: Language,
    timeout: Duration,
) -> anyhow::Result<Move> {
    let lang = step.progress.lang();
    let task = Task::new(number, language, lang, timeout);
    // Create missing exercise files now, but not on each save: an editor may briefly remove the learner's
    // file, and the original must not take its place.
    task.write_starters().map_err(anyhow::Error::msg)?;

    let mut help = Help::default();
    loop {
        let sources = task.sources();
        let columns = layout::columns();
        let footer = help.hints(&task).pop().unwrap_or_default();
        View { body: description(&task), footer, ..step.view() }.draw(0, lang);

        // Run the judge, and start over if the learner saves meanwhile.
        let mut pending_key = None;
        let (judgement, old_runtime) = tokio::select! {
            result = task.judge_with_cause() => result,
            () = sources.changed() => continue,
            next = wait_for_leave_key(step.screen, &mut pending_key) => return Ok(next),
        };
        // If a file was saved just now, the verdict may describe a mix of two versions.
        if sources.have_changed() {
            continue;
        }

        match judgement {
            Judgement::Solved(_) => {
                step.mark_done()?;
                help = Help::default();
            }
            Judgement::NotYet(_) => step.mark_not_done()?,
            // Without a verdict, the tick is unchanged.
            Judgement::Unknown(_) | Judgement::Undecided(_) => {}
        }

        // Show the verdict until there is a reason to judge again.
        let verdict_screen =
            VerdictScreen { step: &step, task: &task, language, judgement: &judgement, old_runtime };
        tokio::select! {
            () = sources.changed() => {}
            // Rerun after a resize, because the judge laid out its table for the old width.
            () = width_changed(columns) => {}
            next = verdict_screen.handle_keys(pending_key, &mut help) => match next {
                Some(next) => return Ok(next),
                // The learner asked for a rerun, which also restores a deleted file.
                None => task.write_starters().map_err(anyhow::Error::msg)?,
            },
        }
    }
}

/// Waits until the terminal is no longer `columns` wide.
async fn width_changed(columns: usize) {
    while layout::columns() == columns {
        resized().await;
    }
}

impl Help {
    /// Returns the hints up to the latest one. After the last hint, the key gives the first one again.
    fn hints(&self, task: &Task) -> Vec<String> {
        if self.hints_given == 0 {
            return Vec::new();
        }
        let latest = (self.hints_given - 1) % HINTS + 1;
        (1..=latest).map(|step| coloured(&task.hint(step), Color::Cyan)).collect()
    }
}

/// The screen after a judgement.
struct VerdictScreen<'a> {
    step: &'a Step<'a>,
    task: &'a Task,
    language: Language,
    judgement: &'a Judgement,
    /// Why the program could not run, if the cause is not in the learner's code.
    old_runtime: Option<OldRuntime>,
}

impl VerdictScreen<'_> {
    /// Gives help on request, until the learner leaves the screen. Returns `None` to rerun the judge.
    async fn handle_keys(&self, pending_key: Option<String>, help: &mut Help) -> Option<Move> {
        let screen = self.step.screen;
        let lang = self.step.progress.lang();
        let mut action = pending_key.and_then(|text| self.parse_action(Input::Text(text)).ok());
        loop {
            match action {
                Some(Action::Leave(next)) => return Some(next),
                Some(Action::Rerun) => return None,
                Some(Action::Hint) => {
                    *help = Help { hints_given: help.hints_given + 1, shows_solution: false }
                }
                Some(Action::Solution) => help.shows_solution = true,
                None => {}
            }
            action =
                Some(screen.ask(lang, || self.view(help, action), |input| self.parse_action(input)).await);
        }
    }

    fn parse_action(&self, input: Input) -> Result<Action, String> {
        match input {
            Input::Move(next) => Ok(Action::Leave(next)),
            Input::Enter if matches!(self.judgement, Judgement::Solved(_)) => {
                Ok(Action::Leave(Move::Forward))
            }
            Input::Enter => Ok(Action::Rerun),
            Input::Text(key) if HINT_KEYS.contains(&key.as_str()) => Ok(Action::Hint),
            Input::Text(key) if SOLUTION_KEYS.contains(&key.as_str()) => Ok(Action::Solution),
            Input::Text(_) => Err(explain_keys(self.step.progress.lang())),
        }
    }

    /// Shows everything if it fits. If not, the newest text comes first, and the latest hint is on each page.
    fn view(&self, help: &Help, last_action: Option<Action>) -> View {
        let Self { step, task, judgement, .. } = *self;
        let description = description(task);
        let verdict = verdict(judgement);
        let (solution, hints) = if help.shows_solution {
            // Collapse double blank lines to save rows.
            (task.solution().replace("\n\n\n", "\n\n"), Vec::new())
        } else {
            (String::new(), help.hints(task))
        };

        let mut view = View {
            body: paragraphs([&description, &verdict, &solution].into_iter().chain(&hints)),
            footer: paragraph(&status_line(self)),
            prompt: step.keys(&exercise_keys(judgement, help.hints_given, step.progress.lang())),
            ..step.view()
        };
        if !view.fits() {
            view.body = paragraphs(match last_action {
                Some(Action::Solution) => [&solution, &verdict, &description],
                _ => [&verdict, &solution, &description],
            });
            if let Some(hint) = hints.last() {
                view.footer = format!("{hint}\n{}", view.footer);
            }
        }
        view
    }
}

fn description(task: &Task) -> String {
    format!("{}\n{}", paragraph(task.description()), task.calls())
}

/// Joins the non-empty texts with blank lines.
pub(super) fn paragraphs<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let texts = texts.into_iter().map(|text| text.trim_end()).filter(|text| !text.is_empty());
    texts.collect::<Vec<_>>().join("\n\n")
}

/// Waits for a key that leaves the screen, so that the learner is not stuck behind an endless loop.
///
/// Keeps the last other key in `pending_key`, to be answered after the verdict.
async fn wait_for_leave_key(screen: &Screen, pending_key: &mut Option<String>) -> Move {
    loop {
        match screen.input().await {
            Input::Move(next) => return next,
            Input::Text(text) => *pending_key = Some(text),
            Input::Enter => {}
        }
    }
}

/// Wraps and colours the judge's message.
fn verdict(judgement: &Judgement) -> String {
    let (text, colour) = match judgement {
        Judgement::Solved(text) => (text, Color::Green),
        Judgement::NotYet(text) => (text, Color::Red),
        Judgement::Unknown(text) | Judgement::Undecided(text) => (text, Color::Yellow),
    };
    // Two consecutive spaces mark a table or program output, which must not be reflowed.
    let wrap = |line: &str| if line.contains("  ") { layout::fit(line) } else { paragraph(line) };
    coloured(&text.lines().map(wrap).collect::<Vec<_>>().join("\n"), colour)
}

/// Highlights the words before the first colon.
pub(super) fn coloured(text: &str, colour: Color) -> String {
    let (label, details) = text.split_at(text.find(':').unwrap_or_default());
    format!("{}{details}", style(label).fg(colour).bold())
}

/// Returns the footer: the exercise's status and what to do next. The verdict itself may be on another page.
fn status_line(verdict_screen: &VerdictScreen<'_>) -> String {
    let VerdictScreen { step, task, language, judgement, .. } = *verdict_screen;
    let lang = step.progress.lang();
    let state = match judgement {
        Judgement::Solved(_) => return step.done_message(),
        Judgement::NotYet(_) => style(tr!(lang, "✗ Not solved.", "✗ Sin resolver.")).red(),
        Judgement::Unknown(_) => style(tr!(lang, "? Could not run.", "? No se pudo ejecutar.")).yellow(),
        Judgement::Undecided(_) => style(tr!(lang, "? Unknown.", "? Desconocido.")).yellow(),
    };
    let advice = match verdict_screen.old_runtime {
        Some(_) => tr!(lang, "Your code is not the cause.", "La causa no es tu código."),
        None => advice(step, task, language),
    };
    let mut text = format!("{} {advice}", state.bold());
    if step.progress.done.contains(&step.part) {
        text += &tr!(
            lang,
            "\nThe tick in the list is for your earlier solution.",
            "\nLa marca de la lista es de tu solución anterior."
        );
    }
    text
}

/// Tells the learner what to do about an unsolved exercise.
fn advice(step: &Step<'_>, task: &Task, language: Language) -> String {
    let lang = step.progress.lang();
    let runner = language.runner();
    let file = style(step.folder.display_path(&task.file())).bold();
    if !is_installed(runner) {
        tr!(
            lang,
            "Install {runner}. Or quit, and start the workshop with --language and one of python, javascript \
             and rust.",
            "Instala {runner}. O sal, e inicia el taller con --language seguido de python, javascript o rust."
        )
    } else if !Path::new(&task.file()).exists() {
        tr!(
            lang,
            "{file} is missing. Press Enter for a new one.",
            "Falta {file}. Pulsa Enter para crear uno nuevo."
        )
    } else if layout::is_low() {
        tr!(lang, "Edit {file}", "Edita {file}")
    } else {
        tr!(
            lang,
            "Open {file} in your editor, fix it, and save.",
            "Abre {file} en tu editor, corrígelo y guarda."
        )
    }
}

/// Lists the keys to offer. A failing exercise offers the solution only after the last hint.
fn exercise_keys(judgement: &Judgement, hints_given: usize, lang: Lang) -> String {
    match judgement {
        Judgement::Solved(_) => tr!(lang, "Enter continue · ! our solution", "Enter continuar · ! solución"),
        Judgement::Unknown(_) | Judgement::Undecided(_) => {
            tr!(lang, "Enter try again · h hint · s skip", "Enter repetir · p pista · s saltar")
        }
        Judgement::NotYet(_) if hints_given < HINTS => tr!(lang, "h hint · s skip", "p pista · s saltar"),
        Judgement::NotYet(_) => tr!(lang, "h hint · ! solution · s skip", "p pista · ! solución · s saltar"),
    }
}
