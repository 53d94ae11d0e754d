//! `--script` and `--init`. A script has only the user's steps, such as a login. It hands them over through
//! the module `./race/run.js`, which this program supplies.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use goose_k6::session::{Argument, Returned, StepScript, User};
use kit_output::outln;
use kit_text::file;
use kit_text::file::MIB;
use serde::de::DeserializeOwned;

use super::responses::{describe, one_line};
use super::template::Template;
use crate::cli::RaceArgs;

const MODULE: &str = "race/run.js";
/// The limit of `loadtest run`.
const SCRIPT_BYTES_MAX: usize = 4 * MIB;

/// The variables that were options of the script, each with its flag.
const OPTIONS: [(&str, &str); 16] = [
    ("URL", "the URL as an argument"),
    ("METHOD", "-X"),
    ("BODY", "-d"),
    ("HEADERS", "-H"),
    ("SEATS", "--seats"),
    ("BUYERS", "--buyers"),
    ("TWICE", "--twice"),
    ("ROUND", "--rounds"),
    ("SOLD_TEXT", "--sold-text"),
    ("REFUSED_TEXT", "--refused-text"),
    ("SEAT_FIELD", "--seat-field"),
    ("COUNT_URL", "--count"),
    ("CHARGES_URL", "--charges"),
    ("COUNT_WAIT", "--count-wait"),
    ("QUEUED", "--queued"),
    ("PAYMENT_PROXY_URL", "--payment-proxy"),
];

/// Writes a script without steps, and explains how to use it. Overwrites nothing.
pub(super) fn init(path: &Path) -> anyhow::Result<()> {
    let is_script = path.extension().is_some_and(|extension| extension == "js");
    ensure!(is_script, "--init takes the name of a new file, such as my-shop.js");
    let written =
        File::create_new(path).and_then(|mut file| file.write_all(include_bytes!("script/own-shop.js")));
    written.with_context(|| format!("cannot create {}", path.display()))?;
    outln!("Wrote {}. Add your shop's steps, then run it with your URL and flags:", path.display());
    outln!("  loadtest race http://127.0.0.1:3000/buy --seats 10 --script {path:?}");
    Ok(())
}

/// Checks `-e` and `--script`, and returns the script if there is one.
pub(super) fn from_args(args: &RaceArgs, template: &Template) -> anyhow::Result<Option<StepScript>> {
    for pair in &args.env {
        // In curl, -e sets the referrer. Its URL may contain `=`, but is not a variable.
        let variable = pair.split_once('=').filter(|(name, _)| !name.contains("://"));
        let (name, _) = variable.context("-e needs NAME=VALUE; for curl's -e, use -H 'Referer: URL'")?;
        if let Some((_, flag)) = OPTIONS.iter().find(|(option, _)| *option == name) {
            bail!("-e {name}: pass {flag} instead");
        }
    }

    let Some(path) = &args.script else { return Ok(None) };
    let name = path.display();
    let text = file::read_text(path, SCRIPT_BYTES_MAX).context("--script")?;
    // Each round reads it again, which a pipe does not allow.
    ensure!(path.is_file(), "--script: {name} is not a file; `loadtest race --init` writes one");
    ensure!(
        text.contains(MODULE),
        "--script: {name} does not import {MODULE}; start from `loadtest race --init`, or use `loadtest run`"
    );

    let own = [format!("URL={}", template.urls.join(" ")), format!("SEATS={}", args.seats.unwrap_or(1))];
    let module = (MODULE, include_str!("script/race/run.js"));
    Ok(Some(StepScript { path: path.clone(), env: [&args.env[..], &own].concat(), module, describe }))
}

/// Calls a function of `script/race/run.js`. An error has the user's part of the stack.
pub(super) fn call(user: &User, step: &str, arguments: Vec<Argument>) -> anyhow::Result<Returned> {
    user.call(step, arguments).map_err(|exception| {
        let lines = exception.trim_start_matches("Error: ").lines().filter(|line| !line.contains(MODULE));
        anyhow!(Vec::from_iter(lines).join("\n"))
    })
}

/// Like [`call`], for a function that returns plain data.
pub(super) fn ask<T: DeserializeOwned>(
    user: &User,
    step: &str,
    arguments: Vec<Argument>,
) -> anyhow::Result<T> {
    let Returned::Json(json) = call(user, step, arguments)? else { bail!("{step}() must return plain data") };
    Ok(serde_json::from_value(json)?)
}

/// Returns an error in one line, without a script's stack.
pub(super) fn summary(error: &anyhow::Error) -> String {
    one_line(format!("{error:#}").split("\n    at ").next().unwrap_or_default(), 300)
}
