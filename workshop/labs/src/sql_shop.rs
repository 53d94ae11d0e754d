//! The first part of the worksheet: `sql-shop.py`, a shop that the learner repairs with a conditional update.
//!
//! The file starts its shop as two processes with a new database, and then runs the `loadtest race` that its
//! arguments name. So one command is the whole test, and it also works inside one container. The learner
//! cannot forget to restart the shop or to reset its seats, and a mutex fails as it does in lab 2.
//!
//! The file prints one verdict in place of the load test's report. It derives the cause from counts and
//! exceptions, and never analyses the learner's code. Its messages have lines for both languages, like its
//! comments, and [`starter`] keeps those of one.

use exercises::{HINTS, Lang, plan, tr, translate};

use crate::terminal::paragraph;
use crate::words::Text;

pub(crate) const FILE: &str = "sql-shop.py";
/// The test command as written in the file and the worksheet. The learner's copies get [`command`] instead.
pub(crate) const PLAIN_COMMAND: &str = "python3 sql-shop.py loadtest race";

/// The Python lines that repair the shop.
const SOLUTION_CODE: &str = r#"
    take = "update stock set seats = seats - 1 where id = 1 and seats >= 1"
    if db.execute(take).rowcount == 0:
        return None"#;

const HINT_TEXTS: [Text; HINTS] = [
    [
        "Ana and Ben have both read that 1 seat is free. What does each of them write?",
        "Ana y Ben leyeron los dos que queda 1 asiento. ¿Qué escribe cada uno?",
    ],
    [
        "The number that you have read can be outdated. Let the update subtract 1 from the stored value, and \
         only `where` a seat is still free.",
        "El número que leíste puede ser antiguo. Haz que el update reste 1 al valor guardado, y solo donde \
         (`where`) aún quede un asiento.",
    ],
    [
        "An update that changes no row is not an error. If its `rowcount` is 0, return None before you \
         insert the ticket.",
        "Un update que no cambia ninguna fila no es un error. Si su `rowcount` es 0, devuelve None antes de \
         insertar el boleto.",
    ],
];

/// Returns the text of the learner's file.
pub(crate) fn starter(command: &str, lang: Lang) -> String {
    translate(include_str!("../sql-shop.py"), lang).replace(PLAIN_COMMAND, command)
}

/// Returns the command that tests the file. `path` is relative to where the workshop was started.
pub(crate) fn command(path: &str) -> String {
    if plan::is_in_compose() {
        format!("{} {PLAIN_COMMAND}", plan::program())
    } else {
        format!("python3 {path} {} race", loadtest())
    }
}

/// Returns the command that starts `loadtest` the same way as this program, outside Compose.
pub(crate) fn loadtest() -> String {
    if crate::is_run_by_cargo() {
        return service_kit::profile::cargo("run") + " --bin loadtest --";
    }

    // `loadtest` is in the same folder as this program, whose path may be quoted for the shell.
    let program = plan::program();
    let (folder, closing_quote) = program.rsplit_once("last-ticket").unwrap_or_default();
    format!("{folder}loadtest{closing_quote}")
}

/// Returns a hint. `number` is from 1 to [`HINTS`].
pub(crate) fn hint(number: usize, lang: Lang) -> String {
    let text = HINT_TEXTS[number - 1][lang as usize];
    paragraph(&tr!(lang, "Hint {number} of {HINTS}: {text}", "Pista {number} de {HINTS}: {text}"))
}

/// Returns the solution, and where to put it.
pub(crate) fn solution(lang: Lang) -> String {
    tr!(
        lang,
        "Replace the line of the update with these lines:{SOLUTION_CODE}",
        "Reemplaza la línea del update por estas líneas:{SOLUTION_CODE}"
    )
}
