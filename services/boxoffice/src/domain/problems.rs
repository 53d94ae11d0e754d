//! Explains the errors of the shop and of the lock cluster. The texts are the rows of the tables in
//! `problems.md`.

const TABLES: &str = include_str!("problems.md");

/// An error's row in the tables.
pub(crate) struct Explanation {
    /// A status code, or a range of them.
    pub(crate) status: &'static str,
    pub(crate) meaning: &'static str,
    pub(crate) advice: &'static str,
}

impl Explanation {
    pub(crate) fn of(name: &str) -> Option<Self> {
        TABLES.lines().find_map(|line| {
            let cells: Vec<_> = line.split('|').map(str::trim).collect();
            let ["", slug, status, meaning, advice, ""] = cells[..] else { return None };
            let slug = slug.strip_prefix('`')?.strip_suffix('`')?;
            (slug == name).then_some(Self { status, meaning, advice })
        })
    }
}

/// Returns the explanation of the error with this name, as plain text.
pub(crate) fn explain(name: &str) -> Option<String> {
    let Explanation { status, meaning, advice } = Explanation::of(name)?;
    Some(format!("{name} (HTTP {status})\n\n{meaning}\n\nWhat to do: {advice}\n"))
}
