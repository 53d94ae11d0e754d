//! Explains the errors of the shop and of the lock cluster. The texts are the rows of the tables in
//! `problems.md`. They are served under `/problems/`, and appear in the OpenAPI document.

const TABLES: &str = include_str!("problems.md");

/// An error's row in the tables.
pub(crate) struct Explanation {
    /// A status code, or a range of them.
    pub(crate) status: &'static str,
    pub(crate) meaning: &'static str,
    /// What the client should do.
    pub(crate) advice: &'static str,
}

impl Explanation {
    /// Looks up an error by its slug, such as `sold-out`.
    pub(crate) fn find(slug: &str) -> Option<Self> {
        TABLES.lines().find_map(|line| {
            // A row begins and ends with `|`, so its first and last cells are empty.
            let cells: Vec<_> = line.split('|').map(str::trim).collect();
            let ["", quoted_slug, status, meaning, advice, ""] = cells[..] else { return None };
            let row_slug = quoted_slug.strip_prefix('`')?.strip_suffix('`')?;
            (row_slug == slug).then_some(Self { status, meaning, advice })
        })
    }
}

/// Returns the explanation of the error with this slug, as plain text.
pub(crate) fn explain(slug: &str) -> Option<String> {
    let Explanation { status, meaning, advice } = Explanation::find(slug)?;
    Some(format!("{slug} (HTTP {status})\n\n{meaning}\n\nWhat to do: {advice}\n"))
}
