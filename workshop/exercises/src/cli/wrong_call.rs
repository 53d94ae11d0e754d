//! Explains a call that the shop does not understand.
//!
//! A learner who uses our helper library has never seen the HTTP request. So the message quotes the line that
//! made the call, with an example in the same programming language. For any other program, it quotes the
//! request.

use super::Language;
use super::report::Report;
use super::watch::read_head;
use crate::lang::{Lang, tr};
use crate::plan::exercise_command;
use crate::program::http::{BODY_BYTES_MAX, BadCall, Caller, ROUTES};
use crate::usage;

impl Report<'_> {
    /// Describes the invalid call. The text completes a sentence that begins "the program of Ana".
    pub(super) fn wrong_call(&self, request: &str, reason: &BadCall, caller: Option<&Caller>) -> String {
        let lang = self.lang;
        let reason = explain(reason, lang);
        if let Some(caller) = caller
            && let Some(message) = self.wrong_call_in_source(request, &reason, caller)
        {
            return message;
        }

        let help_command = exercise_command(lang, "calls");
        tr!(
            lang,
            "sent `{request:.80}`: {reason}.\nSee: {help_command}",
            "envió `{request:.80}`: {reason}.\nConsulta: {help_command}"
        )
    }

    /// Describes the call by its source line. Returns `None` if there is no example for this request or
    /// language.
    fn wrong_call_in_source(&self, request: &str, reason: &str, caller: &Caller) -> Option<String> {
        let file = caller.file.file_name()?.to_str()?;
        let language = Language::of_file(file)?;
        let examples = usage::example(request, self.exercise.goal, self.exercise.faults)?;
        let example = examples[language as usize];

        let line = caller.line;
        let code = code_at(caller).map_or_default(|code| format!("\n  {code:.200}"));
        Some(tr!(
            self.lang,
            "has a wrong call.\n{file}, line {line}:{code}\n\
             In this call, {reason}. A correct call looks like this:\n  {example}",
            "tiene una llamada incorrecta.\n{file}, línea {line}:{code}\n\
             En esta llamada, {reason}. Una llamada correcta es así:\n  {example}"
        ))
    }
}

/// Reads the source line that made the call.
fn code_at(caller: &Caller) -> Option<String> {
    let source = read_head(&caller.file)?;
    let index = caller.line.checked_sub(1)?;
    String::from_utf8_lossy(&source).lines().nth(index).map(|code| code.trim().to_owned())
}

fn explain(reason: &BadCall, lang: Lang) -> String {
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
        BadCall::Several(name) => tr!(
            lang,
            "`{name}` has several values, but must have one",
            "`{name}` tiene varios valores, pero debe tener uno"
        ),
        BadCall::Unexpected(name) => {
            let name = name.escape_debug().to_string();
            tr!(lang, "`{name:.80}` is unknown here", "`{name:.80}` no existe aquí")
        }
    }
}
