//! Formats the errors that prevent a verdict, such as a program that does not start, crashes or is
//! nondeterministic.
//!
//! A *copy* is one of the two processes of the learner's program. The messages call an interleaving an
//! "order".

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use super::report::Report;
use super::runtime::Runtime;
use super::table::{StepFormatter, copy_name};
use super::{causes, limits, line_ends};
use crate::judge::Error;
use crate::lang::tr;
use crate::model::CopyId;
use crate::model::call::{Call, Next};
use crate::model::interleaving::{CALLS_MAX, REPEATS_MAX, Step};
use crate::model::world::World;
use crate::program::RunError;
use crate::program::process::OUTPUT_BYTES_MAX;

/// The maximum number of steps shown with an error. An endless loop has many more.
const SHOWN_STEPS_MAX: usize = 16;

impl Report<'_> {
    /// Formats the "unknown" verdict, for when the judge reached one of its limits.
    pub(super) fn unknown(&self, error: &Error) -> String {
        let reason = self.error(error);
        tr!(self.lang, "unknown: {reason}", "desconocido: {reason}")
    }

    /// Formats an error. If the program is a script with CRLF line endings, that likely cause comes first.
    pub(super) fn error(&self, error: &Error) -> String {
        match (line_ends::advice(self.program, self.lang), error) {
            // The script exists. What is missing is its shebang's interpreter, whose name now ends in a CR.
            (Some(advice), Error::Start(error)) if error.kind() == io::ErrorKind::NotFound => advice,
            (Some(advice), _) => {
                let symptom = self.symptom(error);
                tr!(
                    self.lang,
                    "{advice}\n\nIn this run: {symptom}",
                    "{advice}\n\nEn esta ejecución: {symptom}"
                )
            }
            (None, _) => self.symptom(error),
        }
    }

    /// Describes what the judge observed.
    fn symptom(&self, error: &Error) -> String {
        match error {
            Error::Start(error) => self.failed_start(error),
            Error::TooLarge => limits::too_many_interleavings(self.lang),
            Error::UnclearName(name) => limits::unclear_name(name, self.lang),
            Error::Run { world, who, cause, steps, output } => {
                self.failed_run(**world, *who, cause, steps, output)
            }
        }
    }

    /// Says why the program did not start, and what to install or how to write the command.
    fn failed_start(&self, error: &io::Error) -> String {
        let lang = self.lang;
        let name = &self.program.name;
        let reason = match error.kind() {
            io::ErrorKind::NotFound => tr!(lang, "it was not found", "no se encontró"),
            io::ErrorKind::PermissionDenied => tr!(lang, "it is not executable", "no es ejecutable"),
            _ => error.to_string(),
        };

        let is_path = name.as_encoded_bytes().contains(&b'/');
        if let Some(runtime) = Runtime::started_by(self.program)
            && error.kind() == io::ErrorKind::NotFound
            && !is_path
        {
            let install_hint = runtime.install_hint();
            let executable = name.display();
            return tr!(
                lang,
                "cannot start {name:?}: {reason}.\n\
                 Install {install_hint}, and check that `{executable} --version` works in this terminal.",
                "no se puede iniciar {name:?}: {reason}.\n\
                 Instala {install_hint} y comprueba que `{executable} --version` funciona en esta terminal."
            );
        }

        let file = self.exercise.file;
        tr!(
            lang,
            "cannot start {name:?}: {reason}.\n\
             Begin with the interpreter or a path, without quotes: `-- python3 {file}.py`, `-- node \
             {file}.mjs` or `-- ./program`.",
            "no se puede iniciar {name:?}: {reason}.\n\
             Empieza con el intérprete o una ruta, sin comillas: `-- python3 {file}.py`, `-- node \
             {file}.mjs` o `-- ./programa`."
        )
    }

    /// Formats what a copy did wrong, the steps up to then, and the copy's output.
    fn failed_run(
        &self,
        world: World,
        who: CopyId,
        cause: &RunError,
        steps: &[(CopyId, Step)],
        output: &str,
    ) -> String {
        let lang = self.lang;
        let own_steps = steps.iter().filter(|(actor, _)| *actor == who);
        let earlier_calls: Vec<_> = own_steps.filter_map(|(_, step)| step.call()).collect();
        let copy = copy_name(world, lang, who);
        let cause = self.describe_cause(world, cause, &earlier_calls, output);

        let mut parts = vec![tr!(lang, "the program of {copy} {cause}", "el programa de {copy} {cause}")];
        if !steps.is_empty() {
            let shown = &steps[..steps.len().min(SHOWN_STEPS_MAX)];
            let table = StepFormatter::new(world, lang, &[]).table(shown, &[]);
            let ellipsis = if shown.len() < steps.len() { "\n…" } else { "" };
            parts.push(tr!(
                lang,
                "The order until then:\n{table}{ellipsis}",
                "El orden hasta entonces:\n{table}{ellipsis}"
            ));
        }
        parts.push(self.output(world, who, output));
        parts.join("\n\n")
    }

    /// Completes a sentence such as "the program of Ana …". `earlier_calls` are the calls of that copy.
    fn describe_cause(
        &self,
        world: World,
        cause: &RunError,
        earlier_calls: &[&Call],
        output: &str,
    ) -> String {
        let lang = self.lang;
        match cause {
            RunError::Crashed(_) | RunError::Disconnected if causes::reports_missing_await(output) => tr!(
                lang,
                "did not wait for a call: an `await` is missing.\nIts output below names the line.",
                "no esperó una llamada: falta un `await`.\nSu salida, más abajo, indica la línea."
            ),
            RunError::Crashed(status) => self.describe_crash(*status),
            RunError::Hung => limits::hung(self.program, lang),
            RunError::LoopTimeout => limits::loop_timeout(self.program, lang),
            RunError::RealTimeSleeps => limits::real_time_sleeps(lang),
            RunError::LongLoop => limits::long_loop(lang),
            RunError::TooMuchOutput => {
                let size_mib = OUTPUT_BYTES_MAX / (1024 * 1024);
                tr!(
                    lang,
                    "printed more than {size_mib} MiB. Print less.",
                    "imprimió más de {size_mib} MiB. Imprime menos."
                )
            }
            RunError::Endless => tr!(
                lang,
                "retries for ever, or more often than the judge follows.\n\
                 The limit is {REPEATS_MAX} equal calls with the same reply, and {CALLS_MAX} calls in all.",
                "reintenta sin fin, o más veces de las que sigue el juez.\n\
                 El límite es de {REPEATS_MAX} llamadas iguales con la misma respuesta, y {CALLS_MAX} en \
                 total."
            ),
            RunError::Disconnected => tr!(
                lang,
                "closed a connection before the reply.\n\
                 Wait for each reply, without a timeout, and look for a missing `await`.",
                "cerró una conexión antes de la respuesta.\n\
                 Espera cada respuesta, sin límite de tiempo, y mira si falta un `await`."
            ),
            RunError::ConcurrentCalls => tr!(
                lang,
                "made two calls at once.\n\
                 Wait for each reply before the next call: look for a missing `await`, and use no threads or \
                 background jobs.",
                "hizo dos llamadas a la vez.\n\
                 Espera cada respuesta antes de la siguiente llamada: mira si falta un `await`, y no uses \
                 hilos ni tareas en segundo plano."
            ),
            RunError::BadCall { request, reason, caller } => {
                self.wrong_call(request, reason, caller.as_deref())
            }
            RunError::Nondeterministic { before, now } => {
                self.describe_nondeterminism(world, earlier_calls, before, now)
            }
            RunError::Io(error) => tr!(lang, "cannot be observed: {error}", "no se puede observar: {error}"),
        }
    }

    fn describe_crash(&self, status: ExitStatus) -> String {
        let lang = self.lang;
        match status.code() {
            Some(code) => tr!(
                lang,
                "ended with status {code}.\nIt must always end with 0, with or without a ticket.",
                "terminó con el código {code}.\nSiempre debe terminar con 0, con o sin boleto."
            ),
            None => {
                let signal = status.signal().unwrap_or_default();
                tr!(lang, "was ended by signal {signal}.", "terminó por la señal {signal}.")
            }
        }
    }

    /// Explains nondeterminism, guessing its cause from the part of the call that differs between runs.
    fn describe_nondeterminism(
        &self,
        world: World,
        earlier_calls: &[&Call],
        before: &Next,
        now: &Next,
    ) -> String {
        let lang = self.lang;
        let calls = match (before, now) {
            (Next::Call(before), Next::Call(now)) => Some((before, now)),
            _ => None,
        };
        let is_retry = |next: &Next| match next {
            Next::Call(call) => earlier_calls.iter().any(|earlier| earlier.is_like(call)),
            Next::End => false,
        };

        let cause = match calls {
            // The formatter shows keys only as numbers, so quoting these two calls would not help.
            Some((Call::Charge { key: Some(_) }, Call::Charge { key: Some(_) })) => {
                return tr!(
                    lang,
                    "makes its key from the clock, or from another value that changes.\n\
                     After the same replies, one run repeated its key and another run sent a new one.",
                    "crea su clave con el reloj, o con otro valor que cambia.\n\
                     Tras las mismas respuestas, una ejecución repitió su clave y otra envió una nueva."
                );
            }
            // The lock names differ, and not merely because one run has left a retry loop.
            Some((Call::Lock { names: a, .. }, Call::Lock { names: b, .. }))
            | Some((Call::Unlock { names: a }, Call::Unlock { names: b }))
                if a != b && is_retry(before) == is_retry(now) =>
            {
                tr!(
                    lang,
                    "The lock changes from run to run. Do not choose it by the order of a set, by chance or \
                     by the clock.",
                    "El bloqueo cambia en cada ejecución. No lo elijas según el orden de un conjunto, el \
                     azar o el reloj."
                )
            }
            // The calls differ only in a number, such as a token or a version.
            Some((a, b)) if a.is_like(b) => tr!(
                lang,
                "A number changes from run to run. Take tokens and versions from the shop's replies, not \
                 from the clock or by chance.",
                "Un número cambia en cada ejecución. Toma los tokens y las versiones de las respuestas de la \
                 tienda, no del reloj ni del azar."
            ),
            _ if is_retry(before) || is_retry(now) => {
                tr!(
                    lang,
                    "Its loop seems to end by chance, or at a deadline on the real clock. That can be right, \
                     but the judge cannot repeat such a run.\n\
                     Count the attempts instead: for example, stop after 5.",
                    "Su bucle parece terminar al azar, o al vencer un plazo del reloj real. Eso puede ser \
                     correcto, pero el juez no puede repetir una ejecución así.\n\
                     Cuenta los intentos: por ejemplo, termina después de 5."
                ) + "\n"
                    + &limits::clock_advice(lang)
            }
            _ => tr!(
                lang,
                "Only the shop's replies may choose the next call: not chance, the clock, a file or the \
                 order of a set.",
                "Solo las respuestas de la tienda deben elegir la llamada: no el azar, el reloj, un archivo \
                 ni el orden de un conjunto."
            ),
        };

        let mut formatter = StepFormatter::new(world, lang, &[]);
        let [before, now] = [before, now].map(|next| match next {
            Next::Call(call) => formatter.call(call),
            Next::End => tr!(lang, "no further call", "ninguna llamada más"),
        });
        tr!(
            lang,
            "acts differently in the same order.\nOne run: `{before}`. Another run: `{now}`.\n{cause}",
            "actúa distinto en el mismo orden.\nUna ejecución: `{before}`. Otra: `{now}`.\n{cause}"
        )
    }
}
