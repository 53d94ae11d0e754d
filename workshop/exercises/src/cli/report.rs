//! Puts a verdict into words: what went wrong, and what was tried.

use super::TEXT_WIDTH;
use super::lang::{Lang, plural, tr};
use super::table::{BUYERS, Narrator, copy_name};
use crate::catalogue::Exercise;
use crate::judge::{Failure, Tried, Verdict};
use crate::model::call::Call;
use crate::model::order::{LOSSES_MAX, REPEATS_MAX};
use crate::model::shop::Wrong;
use crate::model::world::{Copies, World};
use crate::model::{BOTH, Faults, Goal, Who};
use crate::plan::{self, Part};
use crate::program::Program;

pub(super) struct Report<'a> {
    pub(super) exercise: &'a Exercise,
    pub(super) program: &'a Program,
    pub(super) lang: Lang,
}

impl Report<'_> {
    pub(super) fn verdict(&self, verdict: &Verdict) -> String {
        let (lang, number, bounds) = (self.lang, self.exercise.number, self.bounds(&verdict.tried));
        if let Some(failure) = &verdict.failure {
            let (failure, judge) = (self.failure(failure), lang.command(number));
            return tr!(
                lang,
                "not yet: {failure}\n\n{bounds}\nHint: {judge} --hint",
                "todavía no: {failure}\n\n{bounds}\nPista: {judge} --hint"
            );
        }
        let mut lines = vec![
            tr!(
                lang,
                "solved: each order has the right outcome.",
                "resuelto: cada orden da el resultado correcto."
            ),
            bounds,
        ];
        if verdict.tried.gives_up {
            let note = tr!(
                lang,
                "Note: in a conflict, one buyer can give up although a seat is free. The task allows this; a real \
                 shop would wait or retry.",
                "Nota: en un conflicto, un comprador puede rendirse aunque quede un asiento. La tarea lo permite; \
                 una tienda real esperaría o reintentaría."
            );
            lines.push(textwrap::fill(&note, TEXT_WIDTH));
        }
        lines.push(Part::Exercise(number).what_follows(&plan::program(), lang));
        lines.join("\n")
    }

    pub(super) fn output(&self, world: World, who: Who, output: &str) -> String {
        if output.is_empty() {
            return tr!(self.lang, "It printed nothing.", "No imprimió nada.");
        }
        let (copy, lines) = (copy_name(world, self.lang, who), textwrap::indent(output, "  | "));
        tr!(
            self.lang,
            "The end of the output of {copy}:\n{lines}",
            "El final de la salida de {copy}:\n{lines}"
        )
    }

    fn failure(&self, failure: &Failure) -> String {
        let Failure { world, steps, waiting, random_names, .. } = failure;
        let (lang, wrong) = (self.lang, self.wrong(*world, failure.wrong));
        if steps.is_empty() {
            return tr!(
                lang,
                "{wrong}. The program ended without a call to the shop.",
                "{wrong}. El programa terminó sin llamar a la tienda."
            );
        }
        let introduction = if failure.needs_clock {
            tr!(
                lang,
                "A key or the name of a lock is made from the clock",
                "Una clave o el nombre de un bloqueo se crea con el reloj"
            )
        } else if *world == World::all(world.goal)[0] {
            tr!(lang, "The shortest order that shows it", "El orden más corto que lo muestra")
        } else {
            let world = self.world(*world);
            tr!(
                lang,
                "The program must also work for {world}",
                "El programa también debe funcionar con {world}"
            )
        };
        let table = Narrator::new(*world, lang, random_names).table(steps, waiting);
        let cause =
            self.cause_in_names(failure).map(|cause| format!("\n\n{}", textwrap::fill(&cause, TEXT_WIDTH)));
        format!("{wrong}. {introduction}:\n{table}{}", cause.unwrap_or_default())
    }

    /// Says what is wrong with a key or a random name, because the table shows them only as numbers.
    fn cause_in_names(&self, failure: &Failure) -> Option<String> {
        if failure.needs_clock {
            return None;
        }
        let calls = || failure.steps.iter().filter_map(|(_, step)| Some(step.exchange()?.0));
        let are_all_keyed = calls().all(|call| !matches!(call, Call::Charge { key: None }));
        if matches!(failure.wrong, Wrong::ChargedTwice { .. }) && are_all_keyed {
            return Some(tr!(
                self.lang,
                "The key has changed between the charges: it is made from the clock, or from another value that changes.",
                "La clave cambió entre los cobros: se crea con el reloj, o con otro valor que cambia."
            ));
        }
        let keys = BOTH.map(|who| {
            let own =
                failure.steps.iter().filter(|(by, _)| *by == who).filter_map(|(_, step)| step.exchange());
            own.filter(|(call, _)| matches!(call, Call::Charge { .. }))
                .flat_map(|(call, _)| call.names())
                .collect::<Vec<_>>()
        });
        let are_two_purchases = failure.world.copies != Copies::DoubleClick;
        if matches!(failure.wrong, Wrong::NotCharged { .. })
            && are_two_purchases
            && keys[0].iter().any(|key| keys[1].contains(key))
        {
            return Some(tr!(
                self.lang,
                "Both purchases have the same key. A constant, the buyer's name or the clock can be equal for both.",
                "Las dos compras tienen la misma clave. Una constante, el nombre de la persona o el reloj pueden ser iguales en ambas."
            ));
        }
        calls().flat_map(Call::lock_names).any(|name| failure.random_names.contains(name)).then(|| {
            tr!(
                self.lang,
                "The name of a lock differs in each run: it is made from the clock, or from another value that changes.",
                "El nombre de un bloqueo es distinto en cada ejecución: se crea con el reloj, o con otro valor que cambia."
            )
        })
    }

    fn wrong(&self, world: World, wrong: Wrong) -> String {
        let lang = self.lang;
        let about = |who: Who, text: String| match world.copies {
            Copies::DoubleClick => format!("{} {text}", BUYERS[0]),
            _ => format!("{} {text}", copy_name(world, lang, who)),
        };
        match wrong {
            Wrong::Oversold { tickets, seats } => {
                let (t, s) = (plural(tickets), plural(seats));
                tr!(
                    lang,
                    "{tickets} ticket{t} for {seats} seat{s}",
                    "{tickets} boleto{t} para {seats} asiento{s}"
                )
            }
            Wrong::Unsold { tickets: 0, .. } => tr!(lang, "no ticket was sold", "no se vendió ningún boleto"),
            Wrong::Unsold { tickets, seats } => tr!(
                lang,
                "only {tickets} ticket for {seats} seats and 2 buyers",
                "solo {tickets} boleto para {seats} asientos y 2 compradores"
            ),
            Wrong::Miscounted { stored, free } => tr!(
                lang,
                "the stock ends at {stored}, and should be {free}",
                "el inventario termina en {stored} y debería ser {free}"
            ),
            Wrong::Cart { buyer } => about(
                buyer,
                tr!(
                    lang,
                    "must get one ticket for each event, or none",
                    "debe recibir un boleto por evento, o ninguno"
                ),
            ),
            Wrong::ChargedTwice { purchase } => {
                about(purchase, tr!(lang, "was charged twice", "pagó dos veces"))
            }
            Wrong::NotCharged { purchase } => {
                about(purchase, tr!(lang, "was never charged", "no tiene ningún cobro"))
            }
            Wrong::NotRecorded { purchase } => about(
                purchase,
                tr!(lang, "was charged, but no payment is recorded", "pagó, pero el pago no está registrado"),
            ),
            Wrong::Deadlock => tr!(lang, "a deadlock", "un interbloqueo (deadlock)"),
        }
    }

    fn world(&self, world: World) -> String {
        let (lang, seats) = (self.lang, world.seats[0]);
        match (world.goal, world.copies) {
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

    fn bounds(&self, Tried { orders, worlds, has_repeats, .. }: &Tried) -> String {
        let lang = self.lang;
        let worlds = worlds.iter().map(|world| self.world(*world)).collect::<Vec<_>>().join("; ");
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
                "{LOSSES_MAX} lost requests or replies",
                "{LOSSES_MAX} peticiones o respuestas perdidas"
            ),
        };
        let mut text = tr!(
            lang,
            "Orders tried: {orders}. Cases: {worlds}. Bounds: 2 copies; {faults}.",
            "Órdenes probados: {orders}. Casos: {worlds}. Límites: 2 copias; {faults}."
        );
        if *has_repeats {
            text += &tr!(
                lang,
                " A repeated call is followed up to {REPEATS_MAX} times, and reordered only the first times.",
                " Una llamada repetida se sigue hasta {REPEATS_MAX} veces, y solo se reordena las primeras."
            );
        }
        textwrap::fill(&text, TEXT_WIDTH)
    }
}
