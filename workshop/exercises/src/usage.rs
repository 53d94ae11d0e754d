//! How a call of the shop is written in each programming language.
//!
//! A task lists the calls that its repair needs, and the report of a wrong call shows a correct one.

use crate::Language;
use crate::lang::{Lang, Text, tr};
use crate::model::{Faults, Goal};

/// A piece of code in Python, Rust and JavaScript, indexed by `Language as usize`.
pub(crate) type Code = [&'static str; 3];

/// How to use one function or value of the helper, the client library that the learner's program imports.
pub(crate) struct Usage {
    code: Code,
    /// Completes a sentence whose subject is the code.
    effect: Text,
}

pub(crate) const LOCK: Usage = Usage {
    code: [r#"shop.lock("name")"#, r#"shop::lock("name")"#, r#"await shop.lock("name")"#],
    effect: ["waits until it has the lock with this name", "espera hasta tener el bloqueo con este nombre"],
};
pub(crate) const UNLOCK: Usage = Usage {
    code: [r#"shop.unlock("name")"#, r#"shop::unlock("name")"#, r#"await shop.unlock("name")"#],
    effect: ["releases that lock", "libera ese bloqueo"],
};
pub(crate) const TOKEN: Usage = Usage {
    code: [
        r#"token = shop.lock("name")"#,
        r#"let token = shop::lock("name")"#,
        r#"const token = await shop.lock("name")"#,
    ],
    effect: ["returns the lock's fencing token", "devuelve el fencing token del bloqueo"],
};
pub(crate) const WRITE_TOKEN: Usage = Usage {
    code: [
        "shop.write(seats, token=token)",
        r#"shop::write("gala", seats, &[shop::Token(token)])"#,
        "await shop.write(seats, { token })",
    ],
    effect: ["returns false if the token is outdated", "devuelve falso si el token es antiguo"],
};
pub(crate) const VERSION: Usage = Usage {
    code: ["version = stock.version", "let version = stock.version", "const version = stock.version"],
    effect: ["is a number that grows with each write", "es un número que crece con cada escritura"],
};
pub(crate) const WRITE_VERSION: Usage = Usage {
    code: [
        "shop.write(seats, token=token, version=version)",
        r#"shop::write("gala", seats, &[shop::Token(token), shop::Version(version)])"#,
        "await shop.write(seats, { token, version })",
    ],
    effect: [
        "returns false if the token or the version is outdated",
        "devuelve falso si el token o la versión son antiguos",
    ],
};
pub(crate) const PURCHASE: Usage = Usage {
    code: ["shop.PURCHASE", "shop::purchase()", "shop.PURCHASE"],
    effect: ["is the id of this purchase", "es el identificador de esta compra"],
};
pub(crate) const CHARGE: Usage = Usage {
    code: [
        r#"shop.charge(key="text")"#,
        r#"shop::charge(Some("text"))"#,
        r#"await shop.charge({ key: "text" })"#,
    ],
    effect: ["charges only once for each key", "cobra una sola vez por clave"],
};
pub(crate) const EVENTS: Usage = Usage {
    code: ["shop.EVENTS", "shop::events()", "shop.EVENTS"],
    effect: ["is the list of this buyer's events", "es la lista de eventos de este comprador"],
};

/// Formats a list of calls. Each effect goes beside its code if all lines fit `width`, and otherwise below.
pub(crate) fn list(calls: &[Usage], language: Language, lang: Lang, width: usize) -> String {
    let rows = calls.iter().map(|call| (call.code[language as usize], call.effect[lang as usize]));
    let widest = rows.clone().map(|(code, _)| code.len()).max().unwrap_or_default();

    let mut list: String =
        rows.clone().map(|(code, effect)| format!("\n  {code:widest$}  {effect}")).collect();
    if list.lines().any(|line| line.chars().count() > width) {
        list = rows.map(|(code, effect)| format!("\n  {code}\n      {effect}")).collect();
    }
    tr!(lang, "You can use:{list}", "Puedes usar:{list}")
}

/// Returns a correct use of the helper's function that sends this request, such as `POST /lock`.
pub(crate) fn example(request: &str, goal: Goal, faults: Faults) -> Option<Code> {
    let needs_event = goal.events().len() > 1;
    Some(match request {
        "GET /stock" if needs_event => [
            r#"shop.read(event="rock")"#,
            r#"shop::read("rock", &[])"#,
            r#"await shop.read({ event: "rock" })"#,
        ],
        "GET /stock" => ["shop.read()", r#"shop::read("gala", &[])"#, "await shop.read()"],
        "POST /stock" if needs_event => [
            r#"shop.write(stock.seats - 1, event="rock")"#,
            r#"shop::write("rock", stock.seats - 1, &[])"#,
            r#"await shop.write(stock.seats - 1, { event: "rock" })"#,
        ],
        "POST /stock" if matches!(faults, Faults::LongPause) => WRITE_TOKEN.code,
        "POST /stock" if matches!(faults, Faults::AnyPause) => WRITE_VERSION.code,
        "POST /stock" => [
            "shop.write(stock.seats - 1)",
            r#"shop::write("gala", stock.seats - 1, &[])"#,
            "await shop.write(stock.seats - 1)",
        ],
        "GET /lock" => [r#"shop.holds("name")"#, r#"shop::holds("name")"#, r#"await shop.holds("name")"#],
        "POST /lock" => LOCK.code,
        "POST /unlock" => UNLOCK.code,
        "POST /charge" => CHARGE.code,
        _ => return None,
    })
}
