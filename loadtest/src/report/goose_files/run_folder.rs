//! Creates the per-run output folder, which a `--report-file` without a path uses.
//!
//! goose would choose this folder without telling us its name. So we choose it by the same rules, and fill in
//! the path for each report or log flag that has none.
//!
//! goose gives such a flag the placeholder value [`RUN_FOLDER`].

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use goose::config::{GooseConfiguration, RUN_FOLDER};
use goose::logger::GooseLogFormat;
use time::OffsetDateTime;
use time::macros::format_description;

use super::inputs::logs;

/// Whether the reports go into a run folder: either `--report-file` has no path, or the dashboard saves a
/// report and `--output-dir` or a log needs the folder anyway.
pub(super) fn is_wanted(config: &GooseConfiguration) -> bool {
    let has_folder = config.output_dir.is_some() || logs(config).any(|log| log == RUN_FOLDER);
    let has_report_without_path = config.report_file.iter().any(|path| path == RUN_FOLDER);
    let saves_dashboard = config.dashboard && !config.no_metrics;
    has_report_without_path || (saves_dashboard && has_folder)
}

/// Creates the folder, and puts its paths into the options.
pub(super) fn create(config: &mut GooseConfiguration) -> anyhow::Result<()> {
    let timestamped_name = || {
        let now = OffsetDateTime::now_local().unwrap_or_else(|_| OffsetDateTime::now_utc());
        now.format(format_description!("goose-runs/[year][month][day]-[hour][minute][second]"))
            .unwrap_or_default()
    };
    let preferred = config.output_dir.take().filter(|name| !name.is_empty()).unwrap_or_else(timestamped_name);
    let folder = create_unused_folder(Path::new(&preferred))
        .with_context(|| format!("cannot write reports to {preferred}"))?;
    let gz_suffix = if config.compress.is_some() { ".gz" } else { "" };
    let path = |name: &str, extension: &str| format!("{}/{name}.{extension}{gz_suffix}", folder.display());

    config.report_file.retain(|path| path != RUN_FOLDER);
    config.report_file.extend([path("report", "json"), path("report", "html")]);

    for (log, name, format) in [
        (&mut config.goose_log, "goose", &Some(GooseLogFormat::Raw)),
        (&mut config.request_log, "requests", &config.request_format),
        (&mut config.transaction_log, "transactions", &config.transaction_format),
        (&mut config.scenario_log, "scenarios", &config.scenario_format),
        (&mut config.error_log, "errors", &config.error_format),
        (&mut config.debug_log, "debug", &config.debug_format),
    ] {
        let extension = match format {
            Some(GooseLogFormat::Csv) => "csv",
            Some(GooseLogFormat::Raw | GooseLogFormat::Pretty) => "log",
            Some(GooseLogFormat::Json) | None => "json",
        };
        if log.as_deref() == Some(RUN_FOLDER) {
            *log = Some(path(name, extension));
        }
    }
    Ok(())
}

/// Returns the first of `preferred`, `preferred-2`, `preferred-3` … that is new or empty.
fn create_unused_folder(preferred: &Path) -> std::io::Result<PathBuf> {
    if let Some(parent) = preferred.parent() {
        fs::create_dir_all(parent)?;
    }

    let mut folder = preferred.to_owned();
    for number in 2.. {
        match fs::create_dir(&folder) {
            Ok(()) => break,
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            Err(_) => {
                let is_empty = fs::read_dir(&folder).is_ok_and(|mut entries| entries.next().is_none());
                if is_empty {
                    break;
                }
            }
        }
        let name = preferred.file_name().ok_or(ErrorKind::DirectoryNotEmpty)?;
        folder = preferred.with_file_name(format!("{}-{number}", name.display()));
    }
    Ok(folder)
}
