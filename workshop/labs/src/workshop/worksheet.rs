//! The last screen: it writes the worksheet into the learner's folder, and leads back to the steps that were
//! skipped.

use exercises::tr;

use super::screen::{Move, Step};
use super::view::View;
use crate::page;
use crate::terminal::paragraph;

pub(super) async fn show(step: Step<'_>) -> anyhow::Result<Move> {
    let lang = step.progress.lang();
    let file = tr!(lang, "my-service.md", "mi-servicio.md");
    step.folder.create(&file, &page::worksheet(lang), lang)?;
    let file = step.folder.name_of(&file);
    let task = tr!(
        lang,
        "Does a service that you know have the same errors? Think of a booking, a coupon or a payment that \
         must happen only once.\n\n\
         Open {file}, and fill in the blanks. Its questions lead you to the race in that service, and to a \
         test for it.",
        "¿Tiene los mismos errores algún servicio que conozcas? Piensa en una reserva, un cupón o un pago \
         que deba ocurrir una sola vez.\n\n\
         Abre {file} y llena los espacios. Sus preguntas te llevan a la carrera de ese servicio, y a una \
         prueba que la muestra."
    );
    let open = step.progress.open().count();
    let (summary, keys, at_enter) = match step.progress.open().next() {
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
                "✓ You have done each lab and exercise of the plan.",
                "✓ Hiciste todos los laboratorios y ejercicios del plan."
            ),
            tr!(lang, "Enter finish", "Enter terminar"),
            Move::Quit,
        ),
    };
    let view =
        || View { body: paragraph(&task), footer: summary.clone(), prompt: step.keys(&keys), ..step.view() };
    Ok(step.screen.ask(lang, view, |input| input.into_move(at_enter, lang)).await)
}
