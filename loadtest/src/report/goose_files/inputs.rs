//! Keeps a sale's reports and logs from overwriting the files that it reads.

use std::path::Path;

use anyhow::bail;
use goose::config::GooseConfiguration;

use super::resolve_baseline_path;
use crate::report::reserved_files::is_same_file;

/// Fails if a report or log is the script, or a log is the baseline. A report may replace its own baseline.
pub(crate) fn check_inputs_are_kept(
    config: &GooseConfiguration,
    script: Option<&Path>,
) -> anyhow::Result<()> {
    let baseline = config.baseline_file.as_deref().map(resolve_baseline_path);
    for log in logs(config) {
        check(log, script, "script")?;
        check(log, baseline.as_deref(), "baseline")?;
    }
    for report in config.report_file.iter().chain(&config.pdf_print_html) {
        check(report, script, "script")?;
    }
    Ok(())
}

/// Returns the paths of the requested logs.
pub(super) fn logs(config: &GooseConfiguration) -> impl Iterator<Item = &String> {
    let logs = [
        &config.goose_log,
        &config.request_log,
        &config.transaction_log,
        &config.scenario_log,
        &config.error_log,
        &config.debug_log,
    ];
    logs.into_iter().flatten()
}

fn check(output: &str, input: Option<&Path>, role: &str) -> anyhow::Result<()> {
    // Writing to a terminal or another stream destroys nothing.
    if input.is_some_and(|input| input.is_file() && is_same_file(Path::new(output), input.metadata())) {
        bail!("writing to {output} would overwrite the {role}: choose another file");
    }
    Ok(())
}
