//! Finds a password in a [password file](https://www.postgresql.org/docs/current/libpq-pgpass.html), as psql
//! does.
//!
//! The driver reads this file, too, but looks for the wrong host if the host is a socket folder or has a
//! `hostaddr`.

use std::{env, fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use anyhow::Context as _;

use super::spelling;

const ROOT_UID: u32 = 0;
const FILE_BYTES_MAX: usize = kit_text::file::MIB;

/// What a line of the file must match.
pub(super) struct Login<'a> {
    /// The names of one host, the preferred one first.
    pub(super) hosts: &'a [&'a str],
    pub(super) port: u16,
    pub(super) database: &'a str,
    pub(super) user: &'a str,
}

impl Login<'_> {
    /// Searches `file` (by default `~/.pgpass`). A line for the database `shop` also applies to
    /// `shop_inventory`, unless that has a line of its own.
    pub(super) fn find_password(&self, file: Option<&str>) -> anyhow::Result<Option<String>> {
        let Some(file) = private_file(file) else { return Ok(None) };
        let bytes = kit_text::file::read(file, FILE_BYTES_MAX).context("cannot use the password file")?;
        // As in psql, another server's entry may have any encoding.
        let contents = String::from_utf8_lossy(&bytes);
        let entries: Vec<_> =
            contents.lines().filter(|line| !line.starts_with('#')).map(split_fields).collect();

        let port = self.port.to_string();
        let trimmed_name = spelling::trim_stray_characters(self.database);
        let databases =
            [self.database, trimmed_name.as_str()].into_iter().chain(spelling::prefixes(&trimmed_name));
        for database in databases {
            for host in self.hosts {
                let login = [*host, port.as_str(), database, self.user];
                if let Some(password) = entries.iter().find_map(|entry| password_if_matches(entry, login)) {
                    return Ok(Some(password.clone()));
                }
            }
        }
        Ok(None)
    }
}

/// Returns the password of an entry `host:port:database:user:password`, if its first four fields match
/// `login`. A `*` matches anything.
fn password_if_matches<'a>(entry: &'a [String], login: [&str; 4]) -> Option<&'a String> {
    let is_match = entry.iter().zip(login).all(|(field, expected)| field == "*" || field == expected);
    if is_match { entry.get(login.len()) } else { None }
}

/// Returns `file` (by default `~/.pgpass`), unless it is unreadable, or other users have access.
fn private_file(file: Option<&str>) -> Option<PathBuf> {
    let file = match file {
        Some(file) => PathBuf::from(file),
        None => env::home_dir()?.join(".pgpass"),
    };
    let metadata = fs::metadata(&file).ok().filter(fs::Metadata::is_file)?;
    if !is_private(metadata.uid(), metadata.mode()) {
        tracing::warn!(
            "the password file is ignored, because other users have access to it; run chmod 600 on it, \
             or in Kubernetes mount it with defaultMode 0440"
        );
        return None;
    }
    fs::File::open(&file).is_ok().then_some(file)
}

/// Whether only the owner has access. Unlike in psql, a root-owned file may also be readable by its group,
/// because that is how Kubernetes gives a secret to a pod that does not run as root.
fn is_private(owner: u32, mode: u32) -> bool {
    let forbidden_bits = if owner == ROOT_UID { 0o037 } else { 0o077 };
    mode & forbidden_bits == 0
}

/// Splits a line at its colons. A backslash escapes the next character.
fn split_fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            _ => field.push(character),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use super::{ROOT_UID, is_private};

    const USER_UID: u32 = 1000;

    #[test]
    fn only_a_file_of_root_may_be_readable_by_its_group() {
        assert!(is_private(USER_UID, 0o600));
        assert!(is_private(ROOT_UID, 0o440));
        assert!(!is_private(USER_UID, 0o640));
        assert!(!is_private(ROOT_UID, 0o660));
        assert!(!is_private(ROOT_UID, 0o644));
    }
}
