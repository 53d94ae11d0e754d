//! Writes and validates the race script: a short file that the user edits, and the modules that it imports
//! from the adjacent `race` folder.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use kit_output::errln;
use service_kit::file::{self, MIB};

use crate::cli::RaceArgs;

/// The limit of `loadtest run`.
const SCRIPT_BYTES_MAX: usize = 4 * MIB;
const SCRIPT: &str = include_str!("../../../scripts/own-shop.js");
/// The file name and the source of each module.
const MODULES: &[(&str, &str)] = &[
    ("buyer.js", include_str!("../../../scripts/race/buyer.js")),
    ("carts.js", include_str!("../../../scripts/race/carts.js")),
    ("cases.js", include_str!("../../../scripts/race/cases.js")),
    ("charges.js", include_str!("../../../scripts/race/charges.js")),
    ("count.js", include_str!("../../../scripts/race/count.js")),
    ("crowd.js", include_str!("../../../scripts/race/crowd.js")),
    ("early.js", include_str!("../../../scripts/race/early.js")),
    ("losses.js", include_str!("../../../scripts/race/losses.js")),
    ("notes.js", include_str!("../../../scripts/race/notes.js")),
    ("observations.js", include_str!("../../../scripts/race/observations.js")),
    ("plan.js", include_str!("../../../scripts/race/plan.js")),
    ("problem.js", include_str!("../../../scripts/race/problem.js")),
    ("proxy.js", include_str!("../../../scripts/race/proxy.js")),
    ("redirects.js", include_str!("../../../scripts/race/redirects.js")),
    ("report.js", include_str!("../../../scripts/race/report.js")),
    ("response.js", include_str!("../../../scripts/race/response.js")),
    ("run.js", include_str!("../../../scripts/race/run.js")),
    ("seats.js", include_str!("../../../scripts/race/seats.js")),
    ("settings.js", include_str!("../../../scripts/race/settings.js")),
    ("shapes.js", include_str!("../../../scripts/race/shapes.js")),
    ("text.js", include_str!("../../../scripts/race/text.js")),
    ("thresholds.js", include_str!("../../../scripts/race/thresholds.js")),
    ("tickets.js", include_str!("../../../scripts/race/tickets.js")),
    ("totals.js", include_str!("../../../scripts/race/totals.js")),
    ("verdict.js", include_str!("../../../scripts/race/verdict.js")),
    ("wording.js", include_str!("../../../scripts/race/wording.js")),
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

/// Validates `--script` before it buys anything. Rejects a script that did not come from `--init`, or whose
/// modules would ignore one of its steps or `variables`. Warns if its modules differ from this release's.
pub(super) fn check(script: &Path, args: &RaceArgs, variables: &[(&str, String)]) -> anyhow::Result<()> {
    let name = script.display();
    let text = file::read_text(script, SCRIPT_BYTES_MAX).context("--script")?;
    // `loadtest run` reads it again, which a pipe does not allow.
    ensure!(script.is_file(), "--script: {name} is not a file; `loadtest race --init` writes one");
    ensure!(
        text.contains("race/run.js"),
        "--script: {name} does not import race/run.js; start from `loadtest race --init`, or use \
         `loadtest run`"
    );

    // The modules support an option if `settings.js` mentions its variable or placeholder.
    let folder = script.with_file_name("race");
    let settings = file::read_text(folder.join("settings.js"), SCRIPT_BYTES_MAX).unwrap_or_default();
    let is_set = |variable| variables.iter().any(|(name, _)| *name == variable);
    let is_in_request = |word| variables.iter().any(|(_, value)| value.to_lowercase().contains(word));
    let has_step =
        |step| text.lines().any(|line| line.contains(step) && !line.trim_start().starts_with("//"));
    for (flag, is_given, variable) in [
        ("--rounds and --reset", super::has_rounds(args), super::ROUND_VAR),
        ("--seat-field", is_set("SEAT_FIELD"), "SEAT_FIELD"),
        ("--charges", is_set("CHARGES_URL"), "CHARGES_URL"),
        ("--payment-proxy", args.payment_proxy.is_some(), super::PROXY_URL_VAR),
        ("--report-file", !args.report_file.is_empty(), super::CASES_FILE_VAR),
        ("countCharges()", has_step("countCharges"), "CHARGES_URL"),
        ("{quantity}", is_in_request("{quantity}") || is_in_request("%7bquantity%7d"), "quantity"),
        ("hasCarts", has_step("hasCarts"), "quantity"),
    ] {
        ensure!(
            !is_given || settings.contains(variable),
            "--script: {name} would ignore {flag}; copy its `shop` object into a new file from --init"
        );
    }

    if MODULES.iter().any(|(name, text)| differs(&folder.join(name), text)) {
        errln!(
            "Warning: {name} does not use the rules of this release, so it may miss a race. Run --init in \
             an empty folder, and copy your `shop` object into the new script."
        );
    }
    Ok(())
}

/// Whether `path` exists but is unreadable or differs from `text`.
fn differs(path: &Path, text: &str) -> bool {
    path.exists() && !file::read(path, SCRIPT_BYTES_MAX).is_ok_and(|contents| contents == text.as_bytes())
}

/// Writes a new file. Fails if `path` already exists.
fn create(path: &Path, text: &str) -> anyhow::Result<()> {
    let result = fs::File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    result.with_context(|| format!("cannot create {}", path.display()))
}
