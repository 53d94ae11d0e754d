//! Puts a verdict, or the reason why there is none, into words.

use std::io;
use std::os::unix::process::ExitStatusExt as _;

use super::TEXT_WIDTH;
use super::lang::{Lang, plural, tr};
use super::table::{BUYERS, Narrator, copy_name};
use crate::catalogue::{EXERCISES, Exercise};
use crate::judge::{Error, Failure, RUNS_MAX, Verdict};
use crate::model::call::Next;
use crate::model::order::{CALLS_MAX, LOSSES_MAX, REPEATS_MAX};
use crate::model::search::STATES_MAX;
use crate::model::shop::Wrong;
use crate::model::{Faults, Who};
use crate::program::http::{BODY_BYTES_MAX, BadCall, ROUTES};
use crate::program::process::OUTPUT_BYTES_MAX;
use crate::program::{Problem, Program};

/// Steps that an error shows. An endless loop has many more.
const SHOWN_STEPS_MAX: usize = 16;

pub(super) struct Report<'a> {
    pub(super) exercise: &'a Exercise,
    pub(super) program: &'a Program,
    pub(super) lang: Lang,
}

impl Report<'_> {
    pub(super) fn verdict(&self, verdict: &Verdict) -> String {
        let (lang, number, bounds) = (self.lang, self.exercise.number, self.bounds(verdict.orders));
        if let Some(failure) = &verdict.failure {
            let (failure, judge) = (self.failure(failure), lang.command(number));
            return tr!(
                lang,
                "not yet: {failure}\n\n{bounds}\nHint: {judge} --hint",
                "todavía no: {failure}\n\n{bounds}\nPista: {judge} --hint"
            );
        }
        let next = match EXERCISES.get(number).map(|next| lang.command(next.number)) {
            Some(next) => tr!(lang, "Next: {next}", "Sigue: {next}"),
            None => tr!(lang, "This was the last exercise.", "Este fue el último ejercicio."),
        };
        tr!(
            lang,
            "solved: each order has the right outcome.\n{bounds}\n{next}",
            "resuelto: cada orden da el resultado correcto.\n{bounds}\n{next}"
        )
    }

    pub(super) fn error(&self, error: &Error) -> String {
        let (lang, name) = (self.lang, &self.program.name);
        match error {
            Error::Start(error) => {
                let reason = match error.kind() {
                    io::ErrorKind::NotFound => tr!(lang, "it was not found", "no se encontró"),
                    io::ErrorKind::PermissionDenied => tr!(lang, "it is not executable", "no es ejecutable"),
                    _ => error.to_string(),
                };
                let file = self.exercise.file;
                tr!(
                    lang,
                    "cannot start {name:?}: {reason}.\nBegin with the interpreter or a path, without quotes: `-- python3 {file}.py` or `-- ./program`.",
                    "no se puede iniciar {name:?}: {reason}.\nEmpieza con el intérprete o una ruta, sin comillas: `-- python3 {file}.py` o `-- ./programa`."
                )
            }
            Error::TooLarge => tr!(
                lang,
                "the program has too many orders (over {RUNS_MAX} runs or {STATES_MAX} states). Make fewer calls.",
                "el programa tiene demasiados órdenes (más de {RUNS_MAX} ejecuciones o {STATES_MAX} estados). Haz menos llamadas."
            ),
            Error::Run { who, problem, steps, output } => {
                let (copy, problem) = (copy_name(self.exercise.goal, lang, *who), self.problem(problem));
                let mut parts =
                    vec![tr!(lang, "the program of {copy} {problem}", "el programa de {copy} {problem}")];
                if !steps.is_empty() {
                    let shown = &steps[..steps.len().min(SHOWN_STEPS_MAX)];
                    let table = Narrator::new(self.exercise.goal, lang, &[]).table(shown, &[]);
                    let more = if shown.len() < steps.len() { "\n…" } else { "" };
                    parts.push(tr!(
                        lang,
                        "The order until then:\n{table}{more}",
                        "El orden hasta entonces:\n{table}{more}"
                    ));
                }
                parts.push(self.output(*who, output));
                parts.join("\n\n")
            }
        }
    }

    pub(super) fn output(&self, who: Who, output: &str) -> String {
        if output.is_empty() {
            return tr!(self.lang, "It printed nothing.", "No imprimió nada.");
        }
        let (copy, lines) = (copy_name(self.exercise.goal, self.lang, who), textwrap::indent(output, "  | "));
        tr!(
            self.lang,
            "The end of the output of {copy}:\n{lines}",
            "El final de la salida de {copy}:\n{lines}"
        )
    }

    fn failure(
        &self,
        Failure { wrong, steps, has_two_seats, waiting, random_names, .. }: &Failure,
    ) -> String {
        let (lang, wrong) = (self.lang, self.wrong(*wrong));
        if steps.is_empty() {
            return tr!(
                lang,
                "{wrong}. The program ended without a call to the shop.",
                "{wrong}. El programa terminó sin llamar a la tienda."
            );
        }
        let table = Narrator::new(self.exercise.goal, lang, random_names).table(steps, waiting);
        if *has_two_seats {
            return tr!(
                lang,
                "{wrong}. The program works for the last seat, but must also work for 2 seats:\n{table}",
                "{wrong}. El programa funciona con el último asiento, pero también debe funcionar con 2:\n{table}"
            );
        }
        tr!(
            lang,
            "{wrong}. The shortest order that shows it:\n{table}",
            "{wrong}. El orden más corto que lo muestra:\n{table}"
        )
    }

    fn wrong(&self, wrong: Wrong) -> String {
        let lang = self.lang;
        let about = |buyer: usize, text: String| format!("{} {text}", BUYERS[buyer]);
        match wrong {
            Wrong::Oversold { tickets, seats } => {
                let s = plural(seats);
                tr!(
                    lang,
                    "{tickets} tickets for {seats} seat{s}",
                    "{tickets} boletos para {seats} asiento{s}"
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
            Wrong::ChargedTwice { buyer } => about(buyer, tr!(lang, "was charged twice", "pagó dos veces")),
            Wrong::NotCharged { buyer } => {
                about(buyer, tr!(lang, "was never charged", "no tiene ningún cobro"))
            }
            Wrong::NotRecorded { buyer } => about(
                buyer,
                tr!(lang, "was charged, but no payment is recorded", "pagó, pero el pago no está registrado"),
            ),
            Wrong::Deadlock => tr!(lang, "a deadlock", "un interbloqueo (deadlock)"),
        }
    }

    fn bounds(&self, orders: u64) -> String {
        let lang = self.lang;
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
        let text = tr!(
            lang,
            "Orders tried: {orders}. Bounds: 2 copies; {faults}; a call that is repeated in a loop is followed \
             up to {REPEATS_MAX} times, and reordered only the first times.",
            "Órdenes probados: {orders}. Límites: 2 copias; {faults}; una llamada que se repite en un bucle se \
             sigue hasta {REPEATS_MAX} veces, y solo se reordena las primeras."
        );
        textwrap::fill(&text, TEXT_WIDTH)
    }

    fn problem(&self, problem: &Problem) -> String {
        let lang = self.lang;
        match problem {
            Problem::Crashed(status) => match (status.code(), status.signal().unwrap_or_default()) {
                (Some(code), _) => tr!(
                    lang,
                    "ended with status {code}.\nIt must always end with 0, with or without a ticket.",
                    "terminó con el código {code}.\nSiempre debe terminar con 0, con o sin boleto."
                ),
                (None, signal) => {
                    tr!(lang, "was ended by signal {signal}.", "terminó por la señal {signal}.")
                }
            },
            Problem::Silent => {
                let time = humantime::format_duration(self.program.timeout);
                tr!(
                    lang,
                    "hangs: no call and no end for {time}.\nIt may wait only for the shop. If it is just slow, raise --timeout.",
                    "está colgado: no llamó ni terminó en {time}.\nSolo debe esperar a la tienda. Si es lento, aumenta --timeout."
                )
            }
            Problem::Flood => {
                let size = OUTPUT_BYTES_MAX >> 20;
                tr!(
                    lang,
                    "printed more than {size} MiB. Look for a loop that prints.",
                    "imprimió más de {size} MiB. Busca un bucle que imprime."
                )
            }
            Problem::Endless => tr!(
                lang,
                "retries for ever.\nThe limit is {REPEATS_MAX} equal calls with the same reply, and {CALLS_MAX} calls in all.",
                "reintenta sin fin.\nEl límite es de {REPEATS_MAX} llamadas iguales con la misma respuesta, y {CALLS_MAX} en total."
            ),
            Problem::Disconnected => tr!(
                lang,
                "closed a connection before the reply. Wait for each reply, without a timeout.",
                "cerró una conexión antes de la respuesta. Espera cada respuesta, sin límite de tiempo."
            ),
            Problem::BadCall { request, reason } => {
                let (reason, calls) = (self.bad_call(reason), lang.command("calls"));
                tr!(
                    lang,
                    "sent `{request:.80}`: {reason}.\nSee: {calls}",
                    "envió `{request:.80}`: {reason}.\nConsulta: {calls}"
                )
            }
            Problem::Differs { before, now } => self.difference(before, now),
            Problem::Io(error) => tr!(lang, "cannot be observed: {error}", "no se puede observar: {error}"),
        }
    }

    fn difference(&self, before: &Next, now: &Next) -> String {
        let mut narrator = Narrator::new(self.exercise.goal, self.lang, &[]);
        let [before, now] = [before, now].map(|next| match next {
            Next::Call(call) => narrator.call(call),
            Next::End | Next::Sleep => tr!(self.lang, "no further call", "ninguna llamada más"),
        });
        tr!(
            self.lang,
            "acts differently in the same order.\nOne run: `{before}`. Another run: `{now}`.\n\
             Keys may be random, but chance, the clock, threads or files must not choose the next call.",
            "actúa distinto en el mismo orden.\nUna ejecución: `{before}`. Otra: `{now}`.\n\
             Las claves pueden ser aleatorias, pero el azar, el reloj, los hilos o los archivos no deben elegir la llamada."
        )
    }

    fn bad_call(&self, reason: &BadCall) -> String {
        let lang = self.lang;
        match reason {
            BadCall::Route => tr!(
                lang,
                "there is no such call.\nThe calls are {ROUTES}",
                "esa llamada no existe.\nLas llamadas son {ROUTES}"
            ),
            BadCall::Body => tr!(
                lang,
                "the body must be a form or a JSON object of at most {BODY_BYTES_MAX} bytes",
                "el cuerpo debe ser un formulario o un objeto JSON de {BODY_BYTES_MAX} bytes como máximo"
            ),
            BadCall::Missing(name) => tr!(lang, "`{name}` is missing", "falta `{name}`"),
            BadCall::Invalid(name, value) => {
                let value = value.escape_debug().to_string();
                tr!(lang, "`{name}` cannot be \"{value:.80}\"", "`{name}` no puede ser \"{value:.80}\"")
            }
            BadCall::Unexpected(name) => {
                let name = name.escape_debug().to_string();
                tr!(
                    lang,
                    "`{name:.80}` is unknown here, or given twice",
                    "`{name:.80}` no existe aquí, o aparece dos veces"
                )
            }
        }
    }
}
