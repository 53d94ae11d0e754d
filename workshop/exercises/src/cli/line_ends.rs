//! Detects a script saved with Windows line endings (CRLF).
//!
//! A shell reads the CR as a part of the last word of each line. The errors that follow do not show this
//! character.

use std::path::Path;

use super::watch;
use crate::lang::{Lang, tr};
use crate::program::Program;

const SHELLS: [&str; 6] = ["sh", "bash", "dash", "ash", "ksh", "zsh"];

/// Tells the learner what to do if the command runs a script with CRLF line endings.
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
    let executable = words[0];
    if let Some(text) = read_head(executable) {
        let is_binary = text.contains('\0');
        if !is_binary && text.contains("\r\n") {
            return Some(executable);
        }
    }

    let shell_index = words.iter().position(|word| SHELLS.iter().any(|shell| word.ends_with(shell)))?;
    let shell_args = &words[shell_index + 1..];
    let (script, text) = shell_args.iter().find_map(|&word| Some((word, read_head(word)?)))?;
    text.contains("\r\n").then_some(script)
}

/// Returns the start of a file as text.
fn read_head(path: &Path) -> Option<String> {
    Some(String::from_utf8_lossy(&watch::read_head(path)?).into_owned())
}
