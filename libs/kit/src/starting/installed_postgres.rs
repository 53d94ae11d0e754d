//! Finds the binaries of a locally installed PostgreSQL server.

use std::fs;
use std::path::{Path, PathBuf};

/// Where packages install a server outside the `PATH`: a folder, and the name prefix of its per-version
/// subfolders.
const PACKAGES: [(&str, &str); 6] = [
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
    let packages = PACKAGES.into_iter().flat_map(|(folder, prefix)| versions(Path::new(folder), prefix));
    let bin = std::env::split_paths(&path).chain(packages).find(|bin| has_server(bin))?;
    // The `PATH` may have links to only some of the programs.
    Some(fs::canonicalize(bin.join("postgres")).ok()?.parent()?.to_owned())
}

/// Returns the `bin` of each version, the newest first.
fn versions(folder: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| name.starts_with(prefix));
    names.sort_by_key(|name| name.split(|c: char| !c.is_ascii_digit()).find_map(|it| it.parse::<u32>().ok()));
    names.iter().rev().map(|name| folder.join(name).join("bin")).collect()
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
        let all = ["initdb", "pg_ctl", "postgres"];
        for (name, programs) in
            [("postgresql@9.6", 3), ("postgresql@17", 3), ("postgresql@18", 2), ("x@20", 3)]
        {
            let bin = folder.path().join(name).join("bin");
            fs::create_dir_all(&bin).unwrap();
            all[..programs].iter().for_each(|program| fs::write(bin.join(program), "").unwrap());
        }
        let found = versions(folder.path(), "postgresql").into_iter().find(|bin| has_server(bin));
        assert_eq!(found, Some(folder.path().join("postgresql@17/bin")));
    }
}
