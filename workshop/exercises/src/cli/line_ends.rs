//! Detects a script saved with Windows line endings (CRLF).
//!
//! A shell reads the CR as a part of the last word of each line. The errors that follow do not show this
//! character.

use std::path::Path;

use super::watch;
use crate::lang::{Lang, tr};
use crate::program::Program;

const SHELLS: [&str; 6] = ["sh", "bash", "dash", "ash", "ksh", "zsh"];

/// Says what to do if the command names such a script.
pub(super) fn advice(program: &Program, lang: Lang) -> Option<String> {
    let file = script_with_crlf(program)?;
    Some(tr!(
        lang,
        "{file:?} has the line ends of Windows (CRLF), which break a script.\n\
         Save it with LF line ends: most editors have this choice in their status bar.",
        "{file:?} tiene finales de línea de Windows (CRLF), que estropean un script.\n\
         Guárdalo con finales LF: casi todos los editores tienen esa opción en la barra de estado."
    ))
}

fn script_with_crlf(program: &Program) -> Option<&Path> {
    let words: Vec<_> = [&program.name].into_iter().chain(&program.args).map(Path::new).collect();
    // Python and Node accept CRLF. So check only a directly executed file, or the first file after a shell.
    let started = read_head(words[0]).filter(|text| !text.contains('\0'));
    if started.is_some_and(|text| text.contains("\r\n")) {
        return Some(words[0]);
    }
    let shell = words.iter().position(|word| SHELLS.iter().any(|shell| word.ends_with(shell)))?;
    let (script, text) = words[shell + 1..].iter().find_map(|&word| Some((word, read_head(word)?)))?;
    text.contains("\r\n").then_some(script)
}

fn read_head(path: &Path) -> Option<String> {
    Some(String::from_utf8_lossy(&watch::read_head(path)?).into_owned())
}
