//! The last screen: it writes the shop with SQL and the worksheet into the learner's folder, and gives hints.
//! It also leads back to the steps that were skipped.
//!
//! The learner runs `loadtest race` herself, as she will for her own service. So this step gets no tick.

use std::ops::ControlFlow::{Break, Continue};

use console::{Color, style};
use exercises::{HINTS, tr};

use super::exercise::{HINT_KEYS, SOLUTION_KEYS, coloured, paragraphs};
use super::screen::{Input, Move, Step};
use super::view::View;
use super::welcome::is_installed;
use crate::terminal::paragraph;
use crate::{page, sql_shop};

enum Help {
    Hint,
    Solution,
}

pub(super) async fn show(step: Step<'_>) -> anyhow::Result<Move> {
    let lang = step.progress.lang();
    let sheet = tr!(lang, "my-service.md", "mi-servicio.md");
    let command = sql_shop::command(&step.folder.name_of(sql_shop::FILE));
    step.folder.create(sql_shop::FILE, &sql_shop::starter(&command, lang), lang)?;
    step.folder.create(&sheet, &page::worksheet(&command, lang), lang)?;

    let (summary, enter_key, at_enter) = ending(&step);
    let keys = tr!(lang, "h hint · ! solution · {enter_key}", "p pista · ! solución · {enter_key}");
    let parse = |input| match input {
        Input::Text(key) if HINT_KEYS.contains(&key.as_str()) => Ok(Continue(Help::Hint)),
        Input::Text(key) if SOLUTION_KEYS.contains(&key.as_str()) => Ok(Continue(Help::Solution)),
        input => input.into_move(at_enter, lang).map(Break),
    };
    let mut latest_hint = 0;
    let mut help = String::new();
    loop {
        let view = || {
            let task = task(&step, &command, &sheet);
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

fn task(step: &Step<'_>, command: &str, sheet: &str) -> String {
    let lang = step.progress.lang();
    let shop = style(step.folder.name_of(sql_shop::FILE)).bold();
    let sheet = step.folder.name_of(sheet);
    let mut test = tr!(
        lang,
        "{shop} is a real shop with SQLite, and it has a race. To see it oversell, run this in a second \
         terminal, in the folder in which you started the workshop:",
        "{shop} es una tienda real con SQLite, y tiene una carrera. Para verla vender de más, ejecuta esto \
         en otra terminal, en la carpeta donde iniciaste el taller:"
    );
    if !is_installed("python3") {
        test = tr!(
            lang,
            "First install Python 3.8 or newer: this step needs python3, which was not found.\n\n{test}",
            "Primero instala Python 3.8 o más nuevo: este paso necesita python3, que no se encontró.\n\n\
             {test}"
        );
    }
    let repair = tr!(
        lang,
        "Repair its function `buy` without a lock. Write a conditional update: one statement that takes a \
         seat only if one is free. Most shops need no more. You are done when the test says \"No \
         oversell\".\n\n\
         Then fill in {sheet}. Its questions lead you to the same race in a service that you know.",
        "Repara su función `buy` sin un bloqueo. Escribe un update condicional: una sola sentencia que toma \
         un asiento solo si hay uno libre. Casi siempre basta. Terminas cuando la prueba dice «Sin \
         sobreventa» (No oversell).\n\n\
         Después completa {sheet}. Sus preguntas te llevan a la misma carrera en un servicio que conozcas."
    );
    // The command stays in one line, so that the learner can copy it.
    format!("{}\n  {}\n\n{}", paragraph(&test), style(command).bold(), paragraph(&repair))
}

/// Returns the progress summary, the Enter key's label, and where that key leads.
fn ending(step: &Step<'_>) -> (String, String, Move) {
    let lang = step.progress.lang();
    let open = step.progress.open().count();
    match step.progress.open().next() {
        Some(first) => (
            tr!(
                lang,
                "Labs and exercises still to do: {open}.",
                "Laboratorios y ejercicios pendientes: {open}."
            ),
            tr!(lang, "Enter go to the first", "Enter ir al primero"),
            Move::To(first),
        ),
        None => (
            tr!(
                lang,
                "Labs and exercises done. This is the last step.",
                "Laboratorios y ejercicios hechos. Este es el último paso."
            ),
            tr!(lang, "Enter finish", "Enter terminar"),
            Move::Quit,
        ),
    }
}
