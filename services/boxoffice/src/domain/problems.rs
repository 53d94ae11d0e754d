//! Explains the errors of the shop and of the lock cluster. The texts are the rows of the tables in
//! `problems.md`.

const TABLES: &str = include_str!("problems.md");

/// Returns the explanation of the error with this name, as plain text.
pub(crate) fn explain(name: &str) -> Option<String> {
    TABLES.lines().find_map(|line| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let ["", slug, status, meaning, advice, ""] = cells[..] else { return None };
        let slug = slug.strip_prefix('`')?.strip_suffix('`')?;
        (slug == name).then(|| format!("{name} (HTTP {status})\n\n{meaning}\n\nWhat to do: {advice}\n"))
    })
}
