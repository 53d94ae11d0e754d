//! Finds the binaries of a locally installed PostgreSQL server.

use std::fs;
use std::path::{Path, PathBuf};

/// Where packages install a server outside the `PATH`: a folder, and the name prefix of its per-version
/// subfolders.
const PACKAGE_LOCATIONS: [(&str, &str); 6] = [
    ("/usr/lib/postgresql", ""),
    ("/usr", "pgsql-"),
    ("/opt/homebrew/opt", "postgresql"),
    ("/usr/local/opt", "postgresql"),
    ("/home/linuxbrew/.linuxbrew/opt", "postgresql"),
    ("/Applications/Postgres.app/Contents/Versions", ""),
];

/// Returns the folder with the server's binaries: from the `PATH` if possible, or else the newest packaged
/// version.
pub fn installed_postgres() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let packages =
        PACKAGE_LOCATIONS.into_iter().flat_map(|(folder, prefix)| bin_folders(Path::new(folder), prefix));
    let bin = std::env::split_paths(&path).chain(packages).find(|bin| has_server(bin))?;

    // The `PATH` may have links to only some of the programs, so follow the link to the real folder.
    let postgres = fs::canonicalize(bin.join("postgres")).ok()?;
    postgres.parent().map(Path::to_owned)
}

/// Returns the `bin` of each version, the newest first.
fn bin_folders(folder: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| name.starts_with(prefix));
    names.sort_by_key(|name| major_version(name));
    names.iter().rev().map(|name| folder.join(name).join("bin")).collect()
}

/// Returns the first number in a folder's name, such as 9 for `postgresql@9.6`.
fn major_version(name: &str) -> Option<u32> {
    name.split(|c: char| !c.is_ascii_digit()).find_map(|digits| digits.parse().ok())
}

/// Whether `bin` has a complete server. A client package can have `initdb` without `postgres`.
fn has_server(bin: &Path) -> bool {
    bin.is_absolute() && ["initdb", "pg_ctl", "postgres"].iter().all(|program| bin.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_package_with_a_whole_server_is_chosen() {
        let folder = tempfile::tempdir().unwrap();
        let server = ["initdb", "pg_ctl", "postgres"].as_slice();
        let incomplete = ["initdb", "pg_ctl"].as_slice();
        let packages = [
            ("postgresql@9.6", server),
            ("postgresql@17", server),
            ("postgresql@18", incomplete),
            ("x@20", server),
        ];
        for (name, programs) in packages {
            let bin = folder.path().join(name).join("bin");
            fs::create_dir_all(&bin).unwrap();
            for program in programs {
                fs::write(bin.join(program), "").unwrap();
            }
        }

        let found = bin_folders(folder.path(), "postgresql").into_iter().find(|bin| has_server(bin));
        assert_eq!(found, Some(folder.path().join("postgresql@17/bin")));
    }
}
