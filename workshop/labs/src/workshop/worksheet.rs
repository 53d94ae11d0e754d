//! The last screen: it writes the shop with SQL and the worksheet into the learner's folder, and gives hints.
//! It also leads back to the steps that were skipped.
//!
//! The learner runs `loadtest race` herself, as she will for her own service. So this step is never marked as
//! done.

use std::ops::ControlFlow::{Break, Continue};

use console::{Color, style};
use exercises::{HINTS, tr};

use super::exercise::{HINT_KEYS, SOLUTION_KEYS, coloured, paragraphs};
use super::screen::{Input, Move, Step};
use super::view::View;
use super::welcome::is_installed;
use crate::terminal::paragraph;
use crate::{page, sql_shop};

/// What the learner can ask for without leaving the screen.
enum Help {
    Hint,
    Solution,
}

/// Writes the two files unless they exist, and shows the task until the learner leaves.
pub(super) async fn show(step: Step<'_>) -> anyhow::Result<Move> {
    let lang = step.progress.lang();
    let worksheet_file = tr!(lang, "my-service.md", "mi-servicio.md");
    let command = sql_shop::command(&step.folder.display_path(sql_shop::FILE));
    step.folder.create(sql_shop::FILE, &sql_shop::starter(&command, lang), lang)?;
    step.folder.create(&worksheet_file, &page::worksheet(&command, lang), lang)?;

    let Footer { summary, enter_key, on_enter } = footer(&step);
    let keys = tr!(lang, "h hint · ! solution · {enter_key}", "p pista · ! solución · {enter_key}");
    let parse = |input| match input {
        Input::Text(key) if HINT_KEYS.contains(&key.as_str()) => Ok(Continue(Help::Hint)),
        Input::Text(key) if SOLUTION_KEYS.contains(&key.as_str()) => Ok(Continue(Help::Solution)),
        input => input.into_move(on_enter, lang).map(Break),
    };

    let mut latest_hint = 0;
    let mut help = String::new();
    loop {
        let view = || {
            let task = describe_task(&step, &command, &worksheet_file);
            let body = paragraphs([&task, &help]);
            let view = View { body, footer: summary.clone(), prompt: step.keys(&keys), ..step.view() };
            // On several pages, the text that the learner has asked for comes first.
            if view.fits() { view } else { View { body: paragraphs([&help, &task]), ..view } }
        };
        help = match step.screen.ask(lang, view, parse).await {
            Break(next) => return Ok(next),
            Continue(Help::Solution) => sql_shop::solution(lang),
            Continue(Help::Hint) => {
                latest_hint = latest_hint % HINTS + 1;
                coloured(&sql_shop::hint(latest_hint, lang), Color::Cyan)
            }
        };
    }
}

/// Explains how to test and repair the shop, and what to do afterwards.
fn describe_task(step: &Step<'_>, command: &str, worksheet_file: &str) -> String {
    let lang = step.progress.lang();
    let shop = style(step.folder.display_path(sql_shop::FILE)).bold();
    let worksheet_file = step.folder.display_path(worksheet_file);
    let mut test_instructions = tr!(
        lang,
        "{shop} is a real shop with SQLite, and it has a race. To see it oversell, run this in a second \
         terminal, in the folder in which you started the workshop:",
        "{shop} es una tienda real con SQLite, y tiene una carrera. Para verla vender de más, ejecuta esto \
         en otra terminal, en la carpeta donde iniciaste el taller:"
    );
    if !is_installed("python3") {
        test_instructions = tr!(
            lang,
            "First install Python 3.8 or newer: this step needs python3, which was not found.\n\n\
             {test_instructions}",
            "Primero instala Python 3.8 o más nuevo: este paso necesita python3, que no se encontró.\n\n\
             {test_instructions}"
        );
    }
    let repair_instructions = tr!(
        lang,
        "Repair its function `buy` without a lock. Write a conditional update: one statement that takes a \
         seat only if one is free. Most shops need no more. You are done when the test says \"No \
         oversell\".\n\n\
         Then fill in {worksheet_file}. Its questions lead you to the same race in a service that you know.",
        "Repara su función `buy` sin un bloqueo. Escribe un update condicional: una sola sentencia que toma \
         un asiento solo si hay uno libre. Casi siempre basta. Terminas cuando la prueba dice «Sin \
         sobreventa» (No oversell).\n\n\
         Después completa {worksheet_file}. Sus preguntas te llevan a la misma carrera en un servicio que \
         conozcas."
    );
    // The command stays in one line, so that the learner can copy it.
    format!(
        "{}\n  {}\n\n{}",
        paragraph(&test_instructions),
        style(command).bold(),
        paragraph(&repair_instructions)
    )
}

/// The part of the screen that depends on whether any steps are unfinished.
struct Footer {
    summary: String,
    /// The Enter key with its label.
    enter_key: String,
    on_enter: Move,
}

fn footer(step: &Step<'_>) -> Footer {
    let lang = step.progress.lang();
    let remaining = step.progress.unfinished().count();
    match step.progress.unfinished().next() {
        Some(first) => Footer {
            summary: tr!(
                lang,
                "Labs and exercises still to do: {remaining}.",
                "Laboratorios y ejercicios pendientes: {remaining}."
            ),
            enter_key: tr!(lang, "Enter go to the first", "Enter ir al primero"),
            on_enter: Move::To(first),
        },
        None => Footer {
            summary: tr!(
                lang,
                "Labs and exercises done. This is the last step.",
                "Laboratorios y ejercicios hechos. Este es el último paso."
            ),
            enter_key: tr!(lang, "Enter finish", "Enter terminar"),
            on_enter: Move::Quit,
        },
    }
}
