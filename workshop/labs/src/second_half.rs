//! How labs 3, 4 and 7 print their second experiment. It follows the answer to the lab's question. In labs 4
//! and 7, it ends with the advice on which protection to choose.

use console::style;
use exercises::layout;

use crate::bench::Bench;
use crate::guess::{Effect, LAST_ROWS};
use crate::words::{NOT_SEEN, Word, words};

words! {
    START: "Press Enter for the second half.", "Pulsa Enter para ver la segunda parte.";
    ADVICE: "In your own service:\n\
             1. Always: constraints, an update relative to the stored value with its condition on that row, and a key for retries. Most shops need no more.\n\
             2. If you must read first, add a row lock, or `serializable` with a retry.\n\
             3. Add a distributed lock, checked in the write, only if the work is too long for a transaction, or your programs share no database. Writes in two places still need steps that can be repeated and undone.",
        "En tu servicio:\n\
             1. Siempre: restricciones, un update relativo al valor guardado con su condición sobre esa fila, y una clave para los reintentos. Suele bastar.\n\
             2. Si debes leer antes, añade un bloqueo de fila, o `serializable` con reintento.\n\
             3. Añade un bloqueo distribuido, con control en la escritura, solo si el trabajo es demasiado largo para una transacción, o tus programas no comparten base de datos. Escribir en dos lugares aún exige pasos que se puedan repetir y deshacer.";
}

/// Waits until the learner has read the first half, and prints the title of the second.
pub(crate) async fn heading(bench: &Bench, title: Word) -> anyhow::Result<()> {
    bench.pager.pause_after_wait(START).await?;
    bench.pager.print(&style(bench.say(title)).bold().to_string()).await
}

/// Prints a paragraph.
pub(crate) async fn tell(bench: &Bench, text: Word) -> anyhow::Result<()> {
    bench.pager.print(&wrap(&bench.say(text))).await
}

/// Prints the explanation and the advice, unless the experiment has not shown what they describe.
pub(crate) async fn conclude(bench: &Bench, effect: Effect, why: &[Word]) -> anyhow::Result<Effect> {
    let (why, last) = match effect {
        Effect::Seen => (why, ADVICE),
        Effect::NotSeen => (&[][..], NOT_SEEN),
    };
    for &text in why {
        tell(bench, text).await?;
    }
    bench.pager.print_above(&wrap(&bench.say(last)), LAST_ROWS).await?;
    Ok(effect)
}

/// Breaks a text into lines, and indents the rest of each item of a list.
fn wrap(text: &str) -> String {
    let wrap_line = |line: &str| {
        let indent = match line.split_once(". ") {
            Some((number, _)) if number.parse::<u8>().is_ok() => "   ",
            _ if line.starts_with("- ") => "  ",
            _ => return layout::paragraph(line),
        };
        textwrap::fill(line, textwrap::Options::new(layout::width()).subsequent_indent(indent))
    };
    text.lines().map(wrap_line).collect::<Vec<_>>().join("\n")
}
