//! Replaces the `shop.py` of releases up to 0.5.0, in which `with shop.lock(…)` does not work.
//!
//! `old_helper.txt` is that file. A `shop.py` that differs from it has the learner's changes, and stays.

use std::fs;

use super::watch::beginning;
use crate::catalogue::HELPER;
use crate::lang::{Lang, tr, translate};

pub(super) const FILE: &str = "shop.py";

/// Returns a line for the learner if it has replaced the file in the current folder.
pub(super) fn update(lang: Lang) -> Option<String> {
    let found = String::from_utf8(beginning(FILE.as_ref())?).ok()?;
    let is_old = |lang: &Lang| found.lines().eq(translate(include_str!("old_helper.txt"), *lang).lines());
    let [python, ..] = HELPER;
    let new = translate(python, [Lang::En, Lang::Es].into_iter().find(is_old)?);
    // If the folder is read-only or the disk is full, the old file stays whole and still works.
    let temporary = format!(".{FILE}.{}", std::process::id());
    let replaced = fs::write(&temporary, new).and_then(|()| fs::rename(&temporary, FILE));
    replaced.inspect_err(|_| drop(fs::remove_file(&temporary))).ok()?;
    Some(tr!(
        lang,
        "updated {FILE} (it was from an earlier release)",
        "actualizado: {FILE} (era de una versión anterior)"
    ))
}

/// Looks for the error that Python prints for `with` on a plain number, before and since Python 3.11.
pub(super) fn is_blamed_by(output: &str) -> bool {
    let errors = ["AttributeError: __enter__", "'int' object does not support the context manager"];
    output.contains("with shop.lock(") && errors.iter().any(|error| output.contains(error))
}
