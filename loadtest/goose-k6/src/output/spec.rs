//! [`Spec`]: one value of `--out`, such as `json=results.json` or
//! `csv=fileName=results.csv,timeFormat=rfc3339`.

use super::csv::TimeFormat;
use crate::args::RunArgs;
use crate::field::parse_duration;

/// The kind of output that stands for the dashboard, and not for a file of samples.
pub(crate) const DASHBOARD: &str = "web-dashboard";

pub(crate) struct Spec {
    /// `-` is the standard output.
    pub(crate) path: String,
    pub(super) kind: Kind,
}

pub(super) enum Kind {
    Json,
    Csv(TimeFormat),
}

impl Spec {
    pub(crate) fn parse(text: &str, args: &RunArgs) -> Result<Self, String> {
        match text.split_once('=').unwrap_or((text, "")) {
            ("json", "") => Ok(Self { path: "-".to_owned(), kind: Kind::Json }),
            ("json", path) => Ok(Self { path: path.to_owned(), kind: Kind::Json }),
            ("csv", settings) => Self::parse_csv(settings, args),
            (DASHBOARD, _) => Err(format!("only --out and K6_OUT can name the output {DASHBOARD}")),
            // Do not echo the value, which may contain a password.
            _ => Err(format!(
                "this kind of output is not supported: --out and K6_OUT take json=FILE, csv=FILE or \
                 {DASHBOARD}"
            )),
        }
    }

    /// Parses what follows `csv=`: a file name or a list of settings. Both override the `K6_CSV_…` variables.
    fn parse_csv(text: &str, args: &RunArgs) -> Result<Self, String> {
        let variables = [("fileName", "K6_CSV_FILENAME"), ("timeFormat", "K6_CSV_TIME_FORMAT")];
        let variables = variables.map(|(key, name)| (key, args.variables().remove(name).unwrap_or_default()));
        let mut settings: Vec<_> = variables.iter().map(|(key, value)| (*key, value.as_str())).collect();
        if text.contains('=') {
            // A setting without `=` gets a placeholder value, so that it is not skipped as empty below.
            settings.extend(text.split(',').map(|setting| setting.split_once('=').unwrap_or((setting, "?"))));
        } else {
            settings.push(("fileName", text));
        }

        let mut path = "file.csv";
        let mut time_format = TimeFormat::Unix;
        for (key, value) in settings.into_iter().filter(|(_, value)| !value.is_empty()) {
            match key {
                "fileName" => path = value,
                "timeFormat" => time_format = value.parse()?,
                // Only validated, because every file is flushed once per second anyway.
                "saveInterval" => {
                    parse_duration(value)?;
                }
                _ => {
                    return Err(format!(
                        "csv has no setting `{key:.40}`: use fileName, timeFormat or saveInterval"
                    ));
                }
            }
        }
        Ok(Self { path: path.to_owned(), kind: Kind::Csv(time_format) })
    }
}
