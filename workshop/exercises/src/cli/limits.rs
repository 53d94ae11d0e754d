//! Says which limit the judge has reached, and what the learner can do to get a verdict.
//!
//! A message that starts with a verb completes a sentence such as "the program of Ana …".

use kit_text::duration_text;

use super::Language;
use crate::judge::{REAL_TIME_TRIES_MAX, RUNS_MAX};
use crate::lang::{Lang, tr};
use crate::model::call::Name;
use crate::model::interleaving::REPEATS_MAX;
use crate::model::search::STATES_MAX;
use crate::program::Program;

/// Explains that the program neither made a call nor exited in time.
pub(super) fn hung(program: &Program, lang: Lang) -> String {
    let timeout = duration_text(program.timeout);
    let advice = clock_advice(lang);
    tr!(
        lang,
        "hangs: no call and no end for {timeout}.\n\
         If it sleeps or is just slow, shorten its sleeps or raise --timeout.\n\
         {advice}",
        "está colgado: no llamó ni terminó en {timeout}.\n\
         Si duerme o es lento, acorta sus esperas o aumenta --timeout.\n\
         {advice}"
    )
}

/// Explains that a loop took more real time than the judge allows.
pub(super) fn loop_timeout(program: &Program, lang: Lang) -> String {
    let timeout = duration_text(program.loop_timeout());
    let advice = clock_advice(lang);
    tr!(
        lang,
        "was still retrying after {timeout}, so the judge has not seen how it ends.\n\
         Give up after a few tries, such as 10, or shorten its sleeps, or raise --timeout.\n\
         {advice}",
        "seguía reintentando tras {timeout}, así que el juez no vio cómo termina.\n\
         Termina tras pocos intentos, por ejemplo 10, o acorta sus esperas, o aumenta --timeout.\n\
         {advice}"
    )
}

/// Explains that a loop with real sleeps outlasted the judge's attempts.
pub(super) fn real_time_sleeps(lang: Lang) -> String {
    let advice = clock_advice(lang);
    tr!(
        lang,
        "pauses in real time, and was still retrying at the judge's last try.\n\
         It may have a deadline that the judge cannot reach. Count the tries, and give up after fewer than \
         {REAL_TIME_TRIES_MAX}.\n\
         {advice}",
        "espera en tiempo real, y seguía reintentando en el último intento del juez.\n\
         Puede tener un plazo que el juez no alcanza. Cuenta los intentos y termina tras menos de \
         {REAL_TIME_TRIES_MAX}.\n\
         {advice}"
    )
}

/// Explains that a loop ends, but could not be shortened for the search.
pub(super) fn long_loop(lang: Lang) -> String {
    tr!(
        lang,
        "has a long loop that the judge cannot follow to its end.\n\
         Give up after fewer than {REPEATS_MAX} tries.",
        "tiene un bucle largo que el juez no puede seguir hasta el final.\n\
         Termina tras menos de {REPEATS_MAX} intentos."
    )
}

/// Explains that the search ran out of runs or states. Learners know interleavings as "orders".
pub(super) fn too_many_interleavings(lang: Lang) -> String {
    tr!(
        lang,
        "the program has too many orders.\n\
         The limit is {RUNS_MAX} runs or {STATES_MAX} states.\n\
         Make fewer calls, or fewer attempts.",
        "el programa tiene demasiados órdenes.\n\
         El límite es de {RUNS_MAX} ejecuciones o {STATES_MAX} estados.\n\
         Haz menos llamadas o menos intentos."
    )
}

/// Explains that the judge cannot tell whether a key or lock name contains a timestamp.
pub(super) fn unclear_name(name: &Name, lang: Lang) -> String {
    let name = name.as_str().escape_debug().to_string();
    tr!(
        lang,
        "the digits in \"{name:.80}\" may come from the clock.\n\
         If so, this key or lock name can change between two requests, and then protects nothing.\n\
         The judge does not control this program's clock. Use the id of the purchase or the name of the \
         event as it is.",
        "las cifras de \"{name:.80}\" pueden venir del reloj.\n\
         En ese caso, esta clave o nombre de bloqueo puede cambiar entre dos peticiones, y entonces no \
         protege nada.\n\
         El juez no controla el reloj de este programa. Usa tal cual el identificador de la compra o el \
         nombre del evento."
    )
}

/// Says which sleeps take no real time. That depends on the helper (our client library) in this folder.
pub(super) fn clock_advice(lang: Lang) -> String {
    let language = Language::of_this_folder();
    match language.has_unchanged_helper().then_some(language) {
        Some(Language::Python) => tr!(
            lang,
            "With `import shop`, `time.sleep` takes no time. Other waits, such as those of asyncio and \
             threading, take real time.",
            "Con `import shop`, `time.sleep` no tarda nada. Otras esperas, como las de asyncio y threading, \
             tardan tiempo real."
        ),
        Some(Language::JavaScript) => tr!(
            lang,
            "With shop.mjs, `setTimeout` takes no time, unless other work is in progress, such as a \
             `setInterval`.",
            "Con shop.mjs, `setTimeout` no tarda nada, salvo que haya otro trabajo en curso, como un \
             `setInterval`."
        ),
        Some(Language::Rust) => tr!(
            lang,
            "`thread::sleep` takes no time with `use shop::std;` below `mod shop;`, and `use \
             crate::shop::std;` in each other module.",
            "`thread::sleep` no tarda nada con `use shop::std;` debajo de `mod shop;`, y `use \
             crate::shop::std;` en cada otro módulo."
        ),
        None => tr!(
            lang,
            "With an unchanged shop.py, shop.mjs or shop.rs, the judge controls the clock, and sleeps take \
             no time.",
            "Con un shop.py, shop.mjs o shop.rs sin cambios, el juez controla el reloj y las esperas no \
             tardan nada."
        ),
    }
}
