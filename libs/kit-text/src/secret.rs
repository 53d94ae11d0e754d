//! [`Secret`]: a password or token whose `Debug` output is redacted.
//!
//! Secrets come from a file or from the environment, never from an argument: every user of the machine can
//! read the arguments of a program. They are never logged.

use std::fmt;
use std::path::Path;

use anyhow::Context as _;

use crate::file::{self, MIB};

/// As large as a Kubernetes secret can be.
const FILE_BYTES_MAX: usize = MIB;

/// A value that must not appear in logs, in responses or in a panic message.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Creates a secret without the surrounding whitespace. Returns `None` if the text is empty or blank.
    pub fn new(text: impl Into<String>) -> Option<Self> {
        let text = text.into();
        // `TOKEN=$(cat file)` keeps the byte order mark with which some editors begin a file.
        let trimmed = text.trim_start_matches('\u{feff}').trim();
        if trimmed.is_empty() { None } else { Some(Self(trimmed.to_owned())) }
    }

    /// Reads the secret from the file, or from the environment variable if `file` is `None`.
    ///
    /// # Errors
    /// The file cannot be read, or is empty.
    pub fn read(file: Option<&Path>, variable: &str) -> anyhow::Result<Option<Self>> {
        match file {
            Some(file) => Self::from_file(file).map(Some),
            None => Ok(Self::from_env(variable)),
        }
    }

    /// Like [`Secret::read`], for a token that is sent in an HTTP header.
    ///
    /// # Errors
    /// The file cannot be read or is empty, or [the token cannot be sent](Secret::into_token).
    pub fn read_token(file: Option<&Path>, variable: &str) -> anyhow::Result<Option<Self>> {
        let source = file.map_or(variable.to_owned(), |file| file.display().to_string());
        Self::read(file, variable)?.map(|secret| secret.into_token(source)).transpose()
    }

    /// Parses a flag that names a token: the path of a file, or `env:NAME` for an environment variable,
    /// which may be missing.
    ///
    /// # Errors
    /// See [`Secret::read_token`].
    pub fn from_flag(flag: &str) -> Result<Option<Self>, String> {
        let token = match flag.strip_prefix("env:") {
            Some(variable) => Self::read_token(None, variable),
            None => Self::read_token(Some(Path::new(flag)), ""),
        };
        token.map_err(|error| format!("{error:#}"))
    }

    /// Checks that an HTTP header can carry this secret. `source` names its file or variable.
    ///
    /// # Errors
    /// The secret has a control character other than a tab (RFC 9110 §5.5).
    pub fn into_token(self, source: impl fmt::Display) -> anyhow::Result<Self> {
        anyhow::ensure!(
            !self.0.contains(|c: char| c.is_ascii_control() && c != '\t'),
            "the token in {source} has a line break or another control character, so it cannot be sent in \
             an HTTP header. Generate one with: openssl rand -hex 32"
        );
        Ok(self)
    }

    /// Returns the text. Do not log or show it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    fn from_env(variable: &str) -> Option<Self> {
        std::env::var(variable).ok().and_then(Self::new)
    }

    /// Reads the secret from a file.
    ///
    /// # Errors
    /// The file cannot be read, or is empty.
    pub fn from_file(file: &Path) -> anyhow::Result<Self> {
        let text = file::read_text(file, FILE_BYTES_MAX)?;
        Self::new(text).with_context(|| format!("the secret file {} is empty", file.display()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_not_logged() {
        let secret = Secret::new(" the secret ").unwrap();
        assert_eq!(format!("{secret:?}"), "Secret(…)");
        assert_eq!(secret.expose(), "the secret");
        assert_eq!(Secret::new("  "), None);
    }

    #[test]
    fn a_token_must_fit_in_a_header_but_another_secret_need_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let flag = file.path().to_str().unwrap();
        for text in ["first\nsecond", "first\r\nsecond", "first\0second", "first\u{7f}second"] {
            std::fs::write(&file, text).unwrap();
            let error = Secret::from_flag(flag).unwrap_err();
            assert!(error.contains(flag) && error.contains("line break"), "{error}");
            assert!(!error.contains("second"), "{error}");
            assert_eq!(Secret::from_file(file.path()).unwrap().expose(), text);
        }
        for text in ["a+b/c==", "two words", "a\ttab", "contraseña"] {
            std::fs::write(&file, format!("{text}\r\n\n")).unwrap();
            assert_eq!(Secret::from_flag(flag).unwrap().unwrap().expose(), text);
        }
    }

    #[test]
    fn a_secret_file_must_exist_and_not_be_empty() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("secret");

        std::fs::write(&file, "  \n").unwrap();
        assert!(Secret::read(Some(&file), "UNUSED").is_err());

        // The byte order mark and the line ending are not part of the secret.
        std::fs::write(&file, "\u{feff}the secret\r\n").unwrap();
        assert_eq!(Secret::read(Some(&file), "UNUSED").unwrap(), Secret::new("the secret"));

        assert!(Secret::read(Some(&dir.path().join("missing")), "UNUSED").is_err());
        assert_eq!(Secret::from_flag("/dev/zero").unwrap_err(), "/dev/zero is too large: the limit is 1 MiB");

        // A flag names a file or a variable. Unlike a file, the variable may be missing.
        assert_eq!(Secret::from_flag(file.to_str().unwrap()).unwrap(), Secret::new("the secret"));
        assert_eq!(Secret::from_flag("env:NOT_SET_ANYWHERE").unwrap(), None);
    }
}
