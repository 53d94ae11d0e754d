//! Finds a password in a [password file](https://www.postgresql.org/docs/current/libpq-pgpass.html), as psql does.
//!
//! The driver reads this file, too, but looks for the wrong host if the host is a socket folder or has a `hostaddr`.

use std::{env, fs, iter::once, os::unix::fs::PermissionsExt as _, path::PathBuf};

use super::names;

/// What a line of the file must match.
pub(super) struct Login<'a> {
    /// The names of one host, the preferred one first.
    pub(super) hosts: &'a [&'a str],
    pub(super) port: u16,
    pub(super) database: &'a str,
    pub(super) user: &'a str,
}

impl Login<'_> {
    /// Searches `file`, or else `~/.pgpass`. A line for the database `shop` also applies to `shop_inventory`, unless that
    /// has its own.
    pub(super) fn password(&self, file: Option<&str>) -> Option<String> {
        let lines: Vec<_> = read(file)?.lines().filter(|line| !line.starts_with('#')).map(fields).collect();
        let (port, clean) = (self.port.to_string(), names::clean(self.database));
        for database in once(self.database).chain(once(clean.as_str())).chain(names::prefixes(&clean)) {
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
    if metadata.permissions().mode() & 0o077 != 0 {
        tracing::warn!(
            "the password file is ignored, because other users have access to it; run chmod 600 on it"
        );
        return None;
    }
    Some(String::from_utf8_lossy(&fs::read(file).ok()?).into_owned())
}

/// Splits a line at its colons. A backslash makes the next character an ordinary one.
fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut field, mut characters) = (Vec::new(), String::new(), line.chars());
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
