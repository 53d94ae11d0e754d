//! Formats a verdict for the learner: what went wrong, and what was tried.
//!
//! A *copy* is one of the program's two processes, and a *world* is an initial state of the shop. The
//! messages call an interleaving an "order", a world a "case", and a loop iteration a "turn".

use super::table::{BUYERS, StepFormatter, copy_name};
use super::{causes, line_ends};
use crate::catalogue::Exercise;
use crate::judge::{Coverage, Failure, FoundBy, Verdict, WorldSummary};
use crate::lang::{Lang, plural, tr};
use crate::layout::{self, paragraph};
use crate::model::interleaving::LOSSES_MAX;
use crate::model::search::Loops;
use crate::model::shop::Violation;
use crate::model::world::{Copies, World};
use crate::model::{CopyId, Faults, Goal};
use crate::plan::{self, Part, exercise_command};
use crate::program::Program;

/// Formats the results for one program. `errors.rs` and `wrong_call.rs` add further methods.
pub(super) struct Report<'a> {
    pub(super) exercise: &'a Exercise,
    pub(super) program: &'a Program,
    pub(super) lang: Lang,
}

impl Report<'_> {
    /// Returns the verdict, and the command that the learner needs next.
    pub(super) fn verdict(&self, verdict: &Verdict) -> String {
        let lang = self.lang;
        let number = self.exercise.number;
        let Some(failure) = &verdict.failure else {
            let next = Part::Exercise(number).what_follows(&lang.keep_in(plan::program()), lang);
            return format!("{}\n{next}", self.solved(verdict));
        };

        let failure = self.not_yet(failure);
        let bounds = self.bounds(verdict);
        let judge = exercise_command(lang, number);
        tr!(
            lang,
            "{failure}\n\n{bounds}\nHint: {judge} --hint",
            "{failure}\n\n{bounds}\nPista: {judge} --hint"
        )
    }

    /// Formats a failing verdict, with its cause if that is known.
    pub(super) fn not_yet(&self, failure: &Failure) -> String {
        let lang = self.lang;
        let cause =
            line_ends::advice(self.program, lang).or_else(|| Some(paragraph(&causes::cause(failure, lang)?)));
        let cause = cause.map_or_default(|cause| format!("\n\n{cause}"));
        let failure = self.describe_failure(failure);
        tr!(lang, "not yet: {failure}{cause}", "todavía no: {failure}{cause}")
    }

    /// Formats a passing verdict, with its caveats.
    pub(super) fn solved(&self, verdict: &Verdict) -> String {
        let lang = self.lang;
        let summaries = &verdict.summaries;
        let solved = if is_exhaustive(summaries) {
            tr!(
                lang,
                "solved: each order has the right outcome.",
                "resuelto: cada orden da el resultado correcto."
            )
        } else {
            tr!(
                lang,
                "solved: no wrong outcome was found, but not all orders were tried.",
                "resuelto: no se encontró ningún error, pero no se probaron todos los órdenes."
            )
        };

        let mut lines = vec![solved, self.bounds(verdict)];
        if summaries.iter().any(|summary| summary.gives_up) {
            let note = tr!(
                lang,
                "Note: in a conflict, one buyer can give up although a seat is free. The task allows this; a \
                 real shop would wait or retry.",
                "Nota: en un conflicto, un comprador puede rendirse aunque quede un asiento. La tarea lo \
                 permite; una tienda real esperaría o reintentaría."
            );
            lines.push(paragraph(&note));
        }
        lines.join("\n")
    }

    /// Returns the output of each copy that has printed something.
    pub(super) fn outputs(&self, failure: &Failure) -> Vec<String> {
        let printed = failure.outputs.iter().filter(|(_, output)| !output.is_empty());
        printed.map(|(who, output)| self.output(failure.world, *who, output)).collect()
    }

    /// Quotes the end of one copy's output.
    pub(super) fn output(&self, world: World, who: CopyId, output: &str) -> String {
        if output.is_empty() {
            return tr!(self.lang, "It printed nothing.", "No imprimió nada.");
        }
        let copy = copy_name(world, self.lang, who);
        let lines = textwrap::indent(output, "  | ");
        tr!(
            self.lang,
            "The end of the output of {copy}:\n{lines}",
            "El final de la salida de {copy}:\n{lines}"
        )
    }

    /// Formats a violation, and the table of the steps that lead to it.
    fn describe_failure(&self, failure: &Failure) -> String {
        let Failure { world, steps, waiting, random_names, .. } = failure;
        let lang = self.lang;
        let violation = self.describe_violation(*world, failure.violation);
        if steps.is_empty() {
            return tr!(
                lang,
                "{violation}. The program ended without a call to the shop.",
                "{violation}. El programa terminó sin llamar a la tienda."
            );
        }

        let introduction = self.introduction(failure);
        let table = StepFormatter::new(*world, lang, random_names).table(steps, waiting);
        let skipped = if failure.has_skipped_iterations {
            tr!(
                lang,
                "\n(The loop has more turns than shown.)",
                "\n(El bucle tiene más vueltas que las mostradas.)"
            )
        } else {
            String::new()
        };
        format!("{violation}. {introduction}:\n{table}{skipped}")
    }

    /// Returns the words that introduce a failure's table: how or where the failure was found.
    fn introduction(&self, failure: &Failure) -> String {
        let lang = self.lang;
        let world = failure.world;
        // The task describes only the first world.
        let is_task_world = world == World::all(world.goal)[0];
        let is_kept_lock = matches!(failure.violation, Violation::KeptLock { .. });

        match failure.found_by {
            FoundBy::Clock => tr!(
                lang,
                "A key or the name of a lock is made from the clock",
                "Una clave o el nombre de un bloqueo se crea con el reloj"
            ),
            FoundBy::Outage => tr!(lang, "In a long outage", "En una caída larga"),
            _ if !is_task_world && !is_kept_lock => {
                let world = self.describe_world(world);
                tr!(
                    lang,
                    "The program must also work for {world}",
                    "El programa también debe funcionar con {world}"
                )
            }
            FoundBy::Search(Loops::Uninterrupted) if layout::is_low() => {
                tr!(lang, "The shortest order", "El orden más corto")
            }
            FoundBy::Search(Loops::Uninterrupted) => {
                tr!(lang, "The shortest order that shows it", "El orden más corto que lo muestra")
            }
            FoundBy::Search(Loops::Interrupted(_)) => {
                tr!(lang, "An order that shows it", "Un orden que lo muestra")
            }
            FoundBy::Lockstep => {
                tr!(
                    lang,
                    "It happens when both copies run in step",
                    "Ocurre cuando las dos copias avanzan a la par"
                )
            }
        }
    }

    /// Describes a violation in a phrase, such as "2 tickets for 1 seat".
    fn describe_violation(&self, world: World, violation: Violation) -> String {
        let lang = self.lang;
        // Each copy of the program serves its own buyer, except in a double click, which has only one buyer.
        let with_buyer = |who: CopyId, text: String| match world.copies {
            Copies::DoubleClick => format!("{} {text}", BUYERS[0]),
            _ => format!("{} {text}", copy_name(world, lang, who)),
        };
        match violation {
            Violation::Oversold { tickets, seats } => {
                let ticket_s = plural(tickets);
                let seat_s = plural(seats);
                tr!(
                    lang,
                    "{tickets} ticket{ticket_s} for {seats} seat{seat_s}",
                    "{tickets} boleto{ticket_s} para {seats} asiento{seat_s}"
                )
            }
            Violation::Unsold { tickets: 0, .. } => {
                tr!(lang, "no ticket was sold", "no se vendió ningún boleto")
            }
            Violation::Unsold { tickets, seats } => tr!(
                lang,
                "only {tickets} ticket for {seats} seats and 2 buyers",
                "solo {tickets} boleto para {seats} asientos y 2 compradores"
            ),
            Violation::Miscounted { stored, free } => tr!(
                lang,
                "the stock ends at {stored}, and should be {free}",
                "el inventario termina en {stored} y debería ser {free}"
            ),
            Violation::SeveralTickets { buyer, tickets } => with_buyer(
                buyer,
                tr!(lang, "got {tickets} tickets for one event", "recibió {tickets} boletos para un evento"),
            ),
            Violation::Cart { buyer } => with_buyer(
                buyer,
                tr!(
                    lang,
                    "must get one ticket for each event, or none",
                    "debe recibir un boleto por evento, o ninguno"
                ),
            ),
            Violation::ChargedTwice { purchase } => {
                with_buyer(purchase, tr!(lang, "was charged twice", "pagó dos veces"))
            }
            Violation::NotCharged { purchase } => {
                with_buyer(purchase, tr!(lang, "was never charged", "no tiene ningún cobro"))
            }
            Violation::NotRecorded { purchase } => with_buyer(
                purchase,
                tr!(lang, "was charged, but no payment is recorded", "pagó, pero el pago no está registrado"),
            ),
            Violation::KeptLock { who } => {
                with_buyer(who, tr!(lang, "ended and still holds a lock", "terminó y aún tiene un bloqueo"))
            }
            Violation::Deadlock => tr!(lang, "a deadlock", "un interbloqueo (deadlock)"),
        }
    }

    /// Describes a world in a phrase, such as "2 seats" or "a double click".
    fn describe_world(&self, world: World) -> String {
        let lang = self.lang;
        let seats = world.seats[0];
        match (world.goal, world.copies) {
            _ if world == World::OUTAGE => tr!(lang, "a long outage", "una caída larga"),
            (_, Copies::OverlappingCarts) => {
                tr!(lang, "carts that share one event", "carritos que comparten un evento")
            }
            (Goal::Seat, _) => {
                let s = plural(seats);
                tr!(lang, "{seats} seat{s}", "{seats} asiento{s}")
            }
            (Goal::TwoEvents, _) => {
                let jazz = world.seats[1];
                tr!(
                    lang,
                    "stocks of {seats} (rock) and {jazz} (jazz)",
                    "inventarios de {seats} (rock) y {jazz} (jazz)"
                )
            }
            (_, Copies::DoubleClick) => tr!(lang, "a double click", "un doble clic"),
            (_, Copies::TwoBuyers) => tr!(lang, "two buyers", "dos compradores"),
            (_, Copies::TwoPurchases) => {
                tr!(lang, "two purchases of one buyer", "dos compras de una persona")
            }
        }
    }

    /// Says how many interleavings were tried, in which worlds, and with which faults.
    fn bounds(&self, Verdict { summaries, tries_max, .. }: &Verdict) -> String {
        let lang = self.lang;
        let interleaving_count =
            summaries.iter().map(|summary| summary.interleaving_count).fold(0, u64::saturating_add);
        let worlds =
            summaries.iter().map(|summary| self.describe_world(summary.world)).collect::<Vec<_>>().join("; ");
        let faults = match self.exercise.faults {
            Faults::None => tr!(lang, "no pauses or lost replies", "sin pausas ni respuestas perdidas"),
            Faults::LongPause => tr!(
                lang,
                "1 pause, which lasts until the other copy has written",
                "1 pausa, que dura hasta que la otra copia escribe"
            ),
            Faults::AnyPause => tr!(lang, "1 pause of any length", "1 pausa de cualquier duración"),
            Faults::Losses => tr!(
                lang,
                "{LOSSES_MAX} lost requests or replies, and up to {tries_max} in an outage",
                "{LOSSES_MAX} peticiones o respuestas perdidas, y hasta {tries_max} en una caída"
            ),
        };

        let text = tr!(
            lang,
            "Orders tried: {interleaving_count}. Cases: {worlds}. Bounds: 2 copies; {faults}. Crashes are \
             not tested.",
            "Órdenes probados: {interleaving_count}. Casos: {worlds}. Límites: 2 copias; {faults}. No se \
             prueba qué pasa si el programa muere."
        );
        if is_exhaustive(summaries) {
            return paragraph(&text);
        }
        paragraph(&tr!(
            lang,
            "{text} A repeated call is reordered only the first and last times. A loop that still waits \
             after {tries_max} turns counts as one that never gives up.",
            "{text} Una llamada repetida solo se reordena las primeras y las últimas veces. Si un bucle \
             sigue esperando tras {tries_max} vueltas, se considera que nunca se rinde."
        ))
    }
}

/// Returns whether the search tried every interleaving in every world.
fn is_exhaustive(summaries: &[WorldSummary]) -> bool {
    summaries.iter().all(|summary| summary.coverage == Coverage::Exhaustive)
}
