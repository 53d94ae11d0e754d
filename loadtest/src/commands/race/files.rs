//! Writes and validates the race script: a short file that the user edits, and the modules that it imports
//! from the adjacent `race` folder.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use kit_output::errln;

use crate::cli::RaceArgs;

const SCRIPT: &str = include_str!("../../../scripts/own-shop.js");
/// The file name and the source of each module.
const MODULES: &[(&str, &str)] = &[
    ("answer.js", include_str!("../../../scripts/race/answer.js")),
    ("buyer.js", include_str!("../../../scripts/race/buyer.js")),
    ("count.js", include_str!("../../../scripts/race/count.js")),
    ("notes.js", include_str!("../../../scripts/race/notes.js")),
    ("observations.js", include_str!("../../../scripts/race/observations.js")),
    ("problem.js", include_str!("../../../scripts/race/problem.js")),
    ("redirects.js", include_str!("../../../scripts/race/redirects.js")),
    ("report.js", include_str!("../../../scripts/race/report.js")),
    ("run.js", include_str!("../../../scripts/race/run.js")),
    ("seats.js", include_str!("../../../scripts/race/seats.js")),
    ("settings.js", include_str!("../../../scripts/race/settings.js")),
    ("shapes.js", include_str!("../../../scripts/race/shapes.js")),
    ("text.js", include_str!("../../../scripts/race/text.js")),
    ("thresholds.js", include_str!("../../../scripts/race/thresholds.js")),
    ("tickets.js", include_str!("../../../scripts/race/tickets.js")),
    ("verdict.js", include_str!("../../../scripts/race/verdict.js")),
];

/// Writes the script and its modules, and overwrites nothing. Several scripts can share the modules.
pub(super) fn write(script: &Path) -> anyhow::Result<()> {
    let folder = script.with_file_name("race");
    for (name, text) in MODULES {
        ensure!(
            !differs(&folder.join(name), text),
            "--init: the folder {} contains a different {name}; move or rename the folder",
            folder.display()
        );
    }

    create(script, SCRIPT)?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for (name, text) in MODULES {
        let path = folder.join(name);
        if !path.exists() {
            create(&path, text)?;
        }
    }
    Ok(())
}

/// Validates `--script` before it buys anything. Rejects a script that did not come from `--init`, or is too
/// old for a given flag. Warns if its modules differ from this release's.
pub(super) fn check(script: &Path, args: &RaceArgs) -> anyhow::Result<()> {
    let name = script.display();
    ensure!(script.is_file(), "--script: {name} is not a file; `loadtest race --init` writes one");
    let text = fs::read_to_string(script).with_context(|| format!("cannot read {name}"))?;
    let folder = script.with_file_name("race");
    let has_modules = text.contains("race/run.js");
    // Earlier releases generated a single file without modules.
    ensure!(
        has_modules || text.contains(super::VERDICT_FILE_VAR),
        "--script: {name} was not created by --init; run it with `loadtest run`"
    );

    // The modules support a flag if `settings.js` mentions its variable. They have always supported a count.
    let settings = fs::read_to_string(folder.join("settings.js")).unwrap_or_default();
    let features = [
        // (feature, whether the flags need it, whether the modules support it)
        ("a count", args.count.is_some() || args.count_command.is_some(), true),
        ("--rounds and --reset", super::has_rounds(args), settings.contains(super::ROUND_VAR)),
        ("--seat-field", args.seat_field.is_some(), settings.contains("SEAT_FIELD")),
    ];
    for (feature, is_needed, is_in_modules) in features {
        let is_supported = has_modules && is_in_modules;
        ensure!(
            is_supported || !is_needed,
            "--script: {name} is too old for {feature}; copy its `shop` object into a new file from --init"
        );
    }

    if !has_modules || MODULES.iter().any(|(name, text)| differs(&folder.join(name), text)) {
        errln!(
            "Warning: {name} does not use the rules of this release, so it may miss a race. Run --init in \
             an empty folder, and copy your `shop` object into the new script."
        );
    }
    Ok(())
}

/// Whether `path` exists but is unreadable or differs from `text`.
fn differs(path: &Path, text: &str) -> bool {
    path.exists() && !fs::read(path).is_ok_and(|contents| contents == text.as_bytes())
}

/// Writes a new file. Fails if `path` already exists.
fn create(path: &Path, text: &str) -> anyhow::Result<()> {
    let result = fs::File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    result.with_context(|| format!("cannot create {}", path.display()))
}
