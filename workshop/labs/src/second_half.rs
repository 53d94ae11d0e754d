//! How labs 3, 4 and 7 print their second experiment. It follows the answer to the lab's question. In labs 4
//! and 7, it ends with the advice on which protection to choose.

use console::style;
use exercises::layout;

use crate::bench::Bench;
use crate::guess::{Effect, LAST_ROWS};
use crate::words::{NOT_SEEN, Word, words};

words! {
    START: "Press Enter for the second half.", "Pulsa Enter para ver la segunda parte.";
    ADVICE: "In your own service, use the first of these that fits:\n\
             1. A condition on the row that the statement changes, or a constraint.\n\
             2. A row lock, or the level `serializable` with a retry.\n\
             3. A distributed lock, with its check in the write: the fencing token and the version that was read.\n\
             And always use a key for retries.",
        "En tu servicio, usa la primera opción que sirva:\n\
             1. Una condición sobre la fila que la sentencia cambia, o una restricción.\n\
             2. Un bloqueo de fila, o `serializable` con reintento.\n\
             3. Un bloqueo distribuido, con su control en la escritura: el token y la versión leída.\n\
             Y usa siempre una clave para los reintentos.";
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

/// Breaks a text into lines, and indents the rest of a numbered item.
fn wrap(text: &str) -> String {
    let wrap_line = |line: &str| match line.split_once(". ") {
        Some((number, _)) if number.parse::<u8>().is_ok() => {
            textwrap::fill(line, textwrap::Options::new(layout::width()).subsequent_indent("   "))
        }
        _ => layout::paragraph(line),
    };
    text.lines().map(wrap_line).collect::<Vec<_>>().join("\n")
}
