//! Finds the recipes: each `sql` block, and each write between backticks.
//!
//! A block that shows a mistake is marked `sql wrong`. One that sells nothing here is marked `sql skip=` and a reason.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// All Markdown in these places is read, and the comments of the Rust examples.
const PLACES: [&str; 6] = [
    "README.md",
    "ARCHITECTURE.md",
    "docs",
    "workshop",
    "lock-cluster/README.md",
    "lock-cluster/node/examples",
];

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Recipe {
    /// In one line, without comments.
    pub(super) sql: String,
    pub(super) is_marked_wrong: bool,
}

/// Returns each recipe once, with the files that have it.
pub(super) fn recipes() -> BTreeMap<Recipe, Vec<PathBuf>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut paths = PLACES.map(|place| root.join(place)).to_vec();
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        for recipe in recipes_in(&prose_of(&path)) {
            found.entry(recipe).or_default().push(path.strip_prefix(&root).unwrap().to_owned());
        }
    }
    found
}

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

pub(super) fn recipes_in(markdown: &str) -> Vec<Recipe> {
    let mut recipes = Vec::new();
    for (index, part) in markdown.split("```").enumerate() {
        if index % 2 == 0 {
            let writes = part.split('`').skip(1).step_by(2).map(one_line).filter(|code| is_write(code));
            recipes.extend(writes.map(|sql| Recipe { sql, is_marked_wrong: false }));
        } else if let Some((mark, sql)) = part.strip_prefix("sql").and_then(|rest| rest.split_once('\n'))
            && !mark.contains("skip=")
        {
            recipes.push(Recipe { sql: one_line(sql), is_marked_wrong: mark.trim() == "wrong" });
        }
    }
    // The worksheet has blanks to fill in.
    recipes.retain(|recipe| !recipe.sql.contains("___"));
    recipes
}

/// A lone comparison of tokens counts, too: it cannot run, and it would be copied without the rest of its rule.
fn is_write(code: &str) -> bool {
    code.starts_with("update ") && code.contains(" set ")
        || code.starts_with("insert into ")
        || code.contains("token <")
}

fn one_line(sql: &str) -> String {
    let lines = sql.lines().map(|line| line.split_once("--").map_or(line, |(code, _)| code));
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ").to_lowercase()
}
