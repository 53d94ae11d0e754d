//! Extracts the SQL from the documentation.
//!
//! A block that is marked `sql recipe=NAME` has its own tests. Each other `sql` block, and each write between
//! backticks, is a *snippet* that must be right by itself. A block that sells nothing is marked `sql skip=`
//! and a reason.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// All Markdown in these places is read, and the comments of the Rust examples.
const DOCUMENTATION_PATHS: [&str; 6] = [
    "README.md",
    "ARCHITECTURE.md",
    "docs",
    "workshop",
    "lock-cluster/README.md",
    "lock-cluster/node/examples",
];

/// The shop's SQL blocks by name, including their comments.
pub(super) type Recipes = BTreeMap<String, String>;

pub(super) fn recipes() -> Recipes {
    let mut recipes = Recipes::new();
    for (_, prose) in pages() {
        let blocks = prose.split("```").filter_map(|part| part.strip_prefix("sql recipe=")?.split_once('\n'));
        for (name, sql) in blocks {
            let previous = recipes.insert(name.to_owned(), sql.to_owned());
            assert!(previous.is_none(), "two blocks are named {name}");
        }
    }
    recipes
}

/// Returns the status transitions that the manual's table allows, such as `new>reserved`.
pub(super) fn status_transitions() -> Vec<String> {
    let (_, page) = pages().into_iter().find(|(path, _)| path.ends_with("sql-shop.md")).unwrap();
    let (_, table) = page.split_once("| can become |\n").unwrap();
    let mut transitions = Vec::new();
    // Skip the `|---|` line. Each row names a status and then its successors, all in backticks.
    for row in table.lines().skip(1).take_while(|line| line.starts_with('|')) {
        let statuses: Vec<_> = inline_code(row).collect();
        let (status, successors) = statuses.split_first().unwrap();
        transitions.extend(successors.iter().map(|next| format!("{status}>{next}")));
    }
    transitions
}

/// Returns each snippet once, with the files that have it.
pub(super) fn snippets() -> BTreeMap<String, Vec<PathBuf>> {
    let mut files_by_snippet: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, prose) in pages() {
        for snippet in snippets_in(&prose) {
            files_by_snippet.entry(snippet).or_default().push(path.clone());
        }
    }
    files_by_snippet
}

/// Returns each documentation file's path, relative to the repository, and its prose.
fn pages() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = DOCUMENTATION_PATHS.map(|place| root.join(place)).to_vec();
    let mut pages = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            pages.push((path.strip_prefix(&root).unwrap().to_owned(), prose_of(&path)));
        }
    }
    pages
}

/// Returns all of a Markdown file, the comments of a Rust example, and nothing for other files.
fn prose_of(file: &Path) -> String {
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("md") => fs::read_to_string(file).unwrap(),
        Some("rs") if file.parent().unwrap().ends_with("examples") => {
            let code = fs::read_to_string(file).unwrap();
            let comments = code.lines().filter_map(|line| line.trim().strip_prefix("//"));
            comments.map(|line| line.trim_start_matches(['/', '!'])).collect::<Vec<_>>().join("\n")
        }
        _ => String::new(),
    }
}

/// Returns each snippet as one line, without comments.
pub(super) fn snippets_in(markdown: &str) -> Vec<String> {
    let mut snippets = Vec::new();
    for (index, part) in markdown.split("```").enumerate() {
        let is_outside_block = index % 2 == 0;
        if is_outside_block {
            snippets.extend(inline_code(part).map(one_line).filter(|code| is_write(code)));
        } else if let Some((attributes, sql)) =
            part.strip_prefix("sql").and_then(|rest| rest.split_once('\n'))
            && !attributes.contains("skip=")
            && !attributes.contains("recipe=")
        {
            snippets.push(one_line(sql));
        }
    }
    // The worksheet has blanks to fill in.
    snippets.retain(|sql| !sql.contains("___"));
    snippets
}

/// Splits SQL into normalised statements.
pub(super) fn statements(sql: &str) -> Vec<String> {
    one_line(sql)
        .split(';')
        .map(str::trim)
        .filter(|statement| !statement.is_empty())
        .map(Into::into)
        .collect()
}

/// Whether inline code is a write. A bare token comparison counts so that it fails the test: it cannot run,
/// and readers would copy it without the rest of its rule.
fn is_write(code: &str) -> bool {
    let is_update = code.starts_with("update ") && code.contains(" set ");
    is_update || code.starts_with("insert into ") || code.contains("token <")
}

/// Returns the spans between backticks.
fn inline_code(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Normalises SQL to one lowercase line without comments.
fn one_line(sql: &str) -> String {
    let lines = sql.lines().map(|line| line.split_once("--").map_or(line, |(code, _)| code));
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ").to_lowercase()
}
