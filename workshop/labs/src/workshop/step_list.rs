//! The screen that lists the workshop's steps, with a tick (✓) beside each finished one.

use console::style;
use exercises::plan::Part;
use exercises::{layout, tr};
use kit_output::{errln, outln};

use super::folder::PROGRESS_FILE;
use super::progress::{Progress, part_named};
use super::screen::{Input, Move, Screen, kind_label, title, workshop_title};
use super::view::{View, heading, keys};

const CURRENT_MARKER: &str = "→";
/// The width of the marker, the tick and the step number.
const PREFIX_WIDTH: usize = 8;
const TITLE_WIDTH: usize = 46;
/// The width of the longest kind of step, "hoja de trabajo".
const KIND_WIDTH: usize = 15;

/// Shows the list, and asks which step to open.
pub(super) async fn show(screen: &Screen, progress: &Progress) -> Move {
    let lang = progress.lang();
    let current = progress.current();
    let last = progress.parts().len();
    let step = progress.step_number(current);

    let view = || View {
        heading: heading(&workshop_title(lang), &tally(progress)),
        body: format_steps(progress).trim_end().to_owned(),
        focus: CURRENT_MARKER,
        prompt: keys(&tr!(
            lang,
            "Enter start step {step} · 1-{last} another step · q quit",
            "Enter empezar el paso {step} · 1-{last} otro paso · q salir"
        )),
        ..View::default()
    };
    let parse = |input| match input {
        Input::Text(text) => parse_step(&text, progress)
            .map(Move::To)
            .ok_or_else(|| tr!(lang, "The list has no such step.", "La lista no tiene ese paso.")),
        input => input.into_move(Move::To(current), lang),
    };
    screen.ask(lang, view, parse).await
}

/// Prints the list when there is no terminal.
pub(super) fn print(progress: &Progress, is_damaged: bool, program: &str) {
    let lang = progress.lang();
    let next = progress.current().command(&lang.keep_in(program.to_owned()), lang);
    let advice = tr!(
        lang,
        "The workshop needs a terminal. Without one, run the next step yourself:",
        "El taller necesita una terminal. Sin ella, ejecuta tú el siguiente paso:"
    );
    let [long_tally, _] = tally(progress);
    outln!("{} ({long_tally})\n\n{}\n{advice}\n  {next}", workshop_title(lang), format_steps(progress));

    if is_damaged {
        let note = tr!(
            lang,
            "is damaged, so some ticks may be missing",
            "está dañado, así que pueden faltar marcas"
        );
        errln!("{PROGRESS_FILE} {note}.");
    }
}

/// Parses a step number, such as `3` or `step 3`, or a name, such as `lab 5`.
fn parse_step(text: &str, progress: &Progress) -> Option<Part> {
    let number = text.trim_start_matches("step").trim_start_matches("paso").trim_matches([' ', '.']);
    let number = number.parse();
    let step = progress.parts().iter().copied().find(|&part| number == Ok(progress.step_number(part)));
    step.or_else(|| part_named(text))
}

/// Returns "N of M done" in a long and a short form.
fn tally(progress: &Progress) -> [String; 2] {
    let total = progress.parts().iter().filter(|part| **part != Part::Worksheet).count();
    let done = total - progress.unfinished().count();
    let long = tr!(
        progress.lang(),
        "{done} of {total} labs and exercises done",
        "{done} de {total} laboratorios y ejercicios hechos"
    );
    [long, tr!(progress.lang(), "{done} of {total} done", "{done} de {total} hechos")]
}

fn format_steps(progress: &Progress) -> String {
    progress.parts().iter().map(|&part| format_step(part, progress)).collect()
}

/// Formats one line of the list, highlighted if the learner continues there.
fn format_step(part: Part, progress: &Progress) -> String {
    let lang = progress.lang();
    let step = progress.step_number(part);
    let tick = style(if progress.done.contains(&part) { "✓" } else { "·" }).green();
    let title = title(part, lang);
    let kind = kind_label(part, lang);

    // In a narrow terminal, right-align the kinds.
    let title_width = match layout::width() {
        width if width < PREFIX_WIDTH + TITLE_WIDTH + KIND_WIDTH => {
            width.saturating_sub(PREFIX_WIDTH + kind.len())
        }
        _ => TITLE_WIDTH,
    };
    let text = format!("{step:>2}  {:<title_width$}{kind}", title + " ");
    if part == progress.current() {
        format!("{} {tick} {}\n", style(CURRENT_MARKER).cyan().bold(), style(text).cyan().bold())
    } else {
        format!("  {tick} {text}\n")
    }
}
