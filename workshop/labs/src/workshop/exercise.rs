//! The screen of an exercise: it judges the learner's program at each save, and gives hints.

use std::path::Path;
use std::time::Duration;

use console::{Color, style};
use exercises::{HINTS, Judgement, Lang, Language, Task, tr};
use kit_output::outln;

use super::screen::{Input, Move, Screen, Step, explain_keys};
use super::welcome::is_installed;
use crate::terminal::paragraph;

/// Watches an exercise until the learner leaves it.
pub(super) async fn show(
    mut step: Step<'_>,
    number: usize,
    language: Language,
    timeout: Duration,
) -> anyhow::Result<Move> {
    let task = Task::new(number, language, step.progress.lang(), timeout);
    // Not at each save: an editor can remove the file for a moment, and a starter must not take its place.
    task.write_starters().map_err(anyhow::Error::msg)?;
    let mut hints_given = 0;
    loop {
        let sources = task.sources();
        step.begin();
        outln!("{}\n", paragraph(task.description()));
        let mut typed = None;
        let judgement = tokio::select! {
            judgement = task.judge() => judgement,
            () = sources.changed() => continue,
            next = leaving(step.screen, &mut typed) => return Ok(next),
        };
        // After a save in its last moment, the judgement would be about a mix of two programs.
        if sources.have_changed() {
            continue;
        }
        record(&mut step, &judgement)?;
        outln!("{}", paragraph(&standing(&step, &task, language, &judgement)));
        tokio::select! {
            () = sources.changed() => {}
            next = answer_keys(&step, &task, &judgement, typed, &mut hints_given) => return Ok(next),
        }
    }
}

/// Waits for a key that leaves the screen, so that a program with an endless loop does not hold the learner.
///
/// Keeps the last other key in `typed`, to be answered after the verdict.
async fn leaving(screen: &Screen, typed: &mut Option<String>) -> Move {
    loop {
        match screen.input().await {
            Input::Move(next) => return next,
            Input::Text(text) => *typed = Some(text),
            Input::Enter => {}
        }
    }
}

/// Saves and prints the judgement. Without a verdict, the tick stays as it is.
fn record(step: &mut Step<'_>, judgement: &Judgement) -> anyhow::Result<()> {
    let (text, colour) = match judgement {
        Judgement::Solved(text) => {
            step.tick()?;
            (text, Color::Green)
        }
        Judgement::NotYet(text) => {
            step.untick()?;
            (text, Color::Red)
        }
        Judgement::Unknown(text) => (text, Color::Yellow),
    };
    // Tables and the program's own output have two spaces in a row. They must keep their lines.
    let wrap = |line: &str| if line.contains("  ") { line.to_owned() } else { paragraph(line) };
    let text = text.lines().map(wrap).collect::<Vec<_>>().join("\n");
    let (verdict, details) = text.split_at(text.find(':').unwrap_or_default());
    outln!("{}{details}\n", style(verdict).fg(colour).bold());
    Ok(())
}

/// Says where the learner stands, and what to do. A long output can push the verdict itself off the screen.
fn standing(step: &Step<'_>, task: &Task, language: Language, judgement: &Judgement) -> String {
    let lang = step.progress.lang();
    let state = match judgement {
        Judgement::Solved(_) => return step.done(),
        Judgement::NotYet(_) => style(tr!(lang, "✗ Not solved.", "✗ Sin resolver.")).red(),
        Judgement::Unknown(_) => style(tr!(lang, "? Could not run.", "? No se pudo ejecutar.")).yellow(),
    };
    let mut text = format!("{} {}", state.bold(), advice(step, task, language));
    if step.progress.done.contains(&step.part) {
        text += &tr!(
            lang,
            "\nThe tick in the list is for your earlier solution.",
            "\nLa marca de la lista es de tu solución anterior."
        );
    }
    text
}

fn advice(step: &Step<'_>, task: &Task, language: Language) -> String {
    let (lang, runner) = (step.progress.lang(), language.runner());
    let file = style(step.folder.name_of(&task.file())).bold();
    if !is_installed(runner) {
        tr!(
            lang,
            "Install {runner}. Or quit, and start the workshop with --language and one of python, javascript and rust.",
            "Instala {runner}. O sal, e inicia el taller con --language seguido de python, javascript o rust."
        )
    } else if !Path::new(&task.file()).exists() {
        tr!(
            lang,
            "{file} is missing. Press Enter for a new one.",
            "Falta {file}. Pulsa Enter para crear uno nuevo."
        )
    } else {
        tr!(
            lang,
            "Open {file} in your editor, fix it, and save.",
            "Abre {file} en tu editor, corrígelo y guarda."
        )
    }
}

/// Prints hints and the solution on request, until the learner leaves the screen.
async fn answer_keys(
    step: &Step<'_>,
    task: &Task,
    judgement: &Judgement,
    mut typed: Option<String>,
    hints_given: &mut usize,
) -> Move {
    let lang = step.progress.lang();
    loop {
        let input = match typed.take() {
            Some(text) => Input::Text(text),
            None => step.screen.ask(&step.keys(&own_keys(judgement, *hints_given, lang))).await,
        };
        match input {
            Input::Move(next) => return next,
            Input::Enter if matches!(judgement, Judgement::Solved(_)) => return Move::Forward,
            Input::Enter => return Move::To(step.part),
            Input::Text(text) => match text.as_str() {
                "h" | "hint" | "p" | "pista" => {
                    outln!("\n{}\n", task.hint(*hints_given % HINTS + 1));
                    *hints_given += 1;
                }
                "!" | "solution" | "solución" | "solucion" => outln!("\n{}", task.solution()),
                _ => explain_keys(lang),
            },
        }
    }
}

fn own_keys(judgement: &Judgement, hints_given: usize, lang: Lang) -> String {
    match judgement {
        Judgement::Solved(_) => tr!(lang, "Enter continue · ! our solution", "Enter continuar · ! solución"),
        Judgement::Unknown(_) => {
            tr!(lang, "Enter try again · h hint · s skip", "Enter repetir · p pista · s saltar")
        }
        Judgement::NotYet(_) if hints_given < HINTS => tr!(lang, "h hint · s skip", "p pista · s saltar"),
        Judgement::NotYet(_) => tr!(lang, "h hint · ! solution · s skip", "p pista · ! solución · s saltar"),
    }
}
