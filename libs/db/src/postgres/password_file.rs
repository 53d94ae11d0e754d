//! Finds a password in a [password file](https://www.postgresql.org/docs/current/libpq-pgpass.html), as psql
//! does.
//!
//! The driver reads this file, too, but looks for the wrong host if the host is a socket folder or has a
//! `hostaddr`.

use std::{env, fs, iter::once, os::unix::fs::MetadataExt as _, path::PathBuf};

use super::spelling;

/// What a line of the file must match.
pub(super) struct Login<'a> {
    /// The names of one host, the preferred one first.
    pub(super) hosts: &'a [&'a str],
    pub(super) port: u16,
    pub(super) database: &'a str,
    pub(super) user: &'a str,
}

impl Login<'_> {
    /// Searches `file`, or else `~/.pgpass`. A line for the database `shop` also applies to `shop_inventory`,
    /// unless that has its own.
    pub(super) fn password(&self, file: Option<&str>) -> Option<String> {
        let lines: Vec<_> = read(file)?.lines().filter(|line| !line.starts_with('#')).map(fields).collect();
        let port = self.port.to_string();
        let clean = spelling::clean(self.database);
        for database in once(self.database).chain(once(clean.as_str())).chain(spelling::prefixes(&clean)) {
            for host in self.hosts {
                let wanted = [*host, port.as_str(), database, self.user];
                let matches = |line: &&Vec<String>| {
                    line.iter().zip(wanted).all(|(field, wanted)| field == "*" || field == wanted)
                };
                if let Some(password) = lines.iter().filter(matches).find_map(|line| line.get(wanted.len())) {
                    return Some(password.clone());
                }
            }
        }
        None
    }
}

fn read(file: Option<&str>) -> Option<String> {
    let file = file.map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".pgpass")))?;
    let metadata = fs::metadata(&file).ok().filter(fs::Metadata::is_file)?;
    if !is_private(metadata.uid(), metadata.mode()) {
        tracing::warn!(
            "the password file is ignored, because other users have access to it; run chmod 600 on it, \
             or in Kubernetes mount it with defaultMode 0440"
        );
        return None;
    }
    Some(String::from_utf8_lossy(&fs::read(file).ok()?).into_owned())
}

/// Whether only the owner has access. Unlike in psql, a root-owned file may also be readable by its group,
/// because that is how Kubernetes gives a secret to a pod that does not run as root.
fn is_private(owner: u32, mode: u32) -> bool {
    let forbidden = if owner == 0 { 0o037 } else { 0o077 };
    mode & forbidden == 0
}

/// Splits a line at its colons. A backslash escapes the next character.
fn fields(line: &str) -> Vec<String> {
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
    use super::is_private;

    #[test]
    fn only_a_file_of_root_may_be_readable_by_its_group() {
        assert!(is_private(1000, 0o600));
        assert!(is_private(0, 0o440));
        assert!(!is_private(1000, 0o640));
        assert!(!is_private(0, 0o660));
        assert!(!is_private(0, 0o644));
    }
}
