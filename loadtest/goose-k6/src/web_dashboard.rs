//! Reads k6's web dashboard settings: the variables `K6_WEB_DASHBOARD…`, and
//! `--out web-dashboard=port=-1&export=r.html`.
//!
//! goose's dashboard takes the place of k6's, and the caller writes the exported page. CI jobs use these
//! settings to get that page. So a dashboard that cannot start gets a warning, and the test still runs.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;

use percent_encoding::percent_decode_str;

use crate::args::RunArgs;
use crate::output::DASHBOARD;

/// The variable that enables the dashboard, and the prefix of its settings' variables.
pub(crate) const VARIABLE: &str = "K6_WEB_DASHBOARD";
/// The key of the setting that [`VARIABLE`] itself holds: nothing follows the prefix.
const ENABLED_KEY: &str = "";
const DEFAULT_PORT: u16 = 5665;

/// The parts of k6's dashboard settings that the caller must handle.
#[derive(Debug, Default)]
pub struct WebDashboard {
    /// The file for a page with the results.
    pub export: Option<PathBuf>,
    /// Warnings about settings that were ignored or could not be applied.
    pub warnings: Vec<String>,
}

impl WebDashboard {
    /// Reads the variables, and removes `web-dashboard` from `args.out`. If either asks for a live
    /// dashboard and its port is free, enables it in `args`.
    pub fn take(args: &mut RunArgs) -> Self {
        let mut settings = take_settings(args);
        let mut take =
            |key: &str| settings.remove(key).map(|setting| setting.value).filter(|value| !value.is_empty());
        let enabled = take(ENABLED_KEY);
        let host = take("host");
        let port = take("port");
        let export = take("export");
        let no_effect = settings.into_values().map(|setting| format!("{} has no effect", setting.label));
        let mut warnings: Vec<_> = no_effect.collect();

        match enabled.map(|word| word.to_lowercase()).as_deref() {
            None => {}
            Some("false" | "f" | "0") => return Self::default(),
            Some("true" | "t" | "1") if args.dashboard => {}
            Some("true" | "t" | "1") => match free_port(port.as_deref()) {
                Ok(None) => {}
                Ok(Some(port)) => {
                    args.dashboard = true;
                    args.dashboard_port = port;
                    let is_other_host = host.is_some_and(|host| host != "localhost" && host != "127.0.0.1");
                    if is_other_host {
                        warnings.push("the dashboard listens only on 127.0.0.1".to_owned());
                    }
                }
                Err(why) => warnings.push(format!("the dashboard was not started: {why}")),
            },
            Some(_) => {
                warnings.push(format!("the dashboard was not started: {VARIABLE} must be true or false"))
            }
        }
        Self { export: export.map(PathBuf::from), warnings }
    }
}

struct Setting {
    /// How a warning refers to the setting.
    label: String,
    value: String,
}

/// Collects the settings by key, and removes the dashboard from `args.out`. `--out` overrides the variables.
fn take_settings(args: &mut RunArgs) -> BTreeMap<String, Setting> {
    let mut settings = BTreeMap::new();
    for (name, value) in args.variables() {
        if let Some(suffix) = name.strip_prefix(VARIABLE)
            && !value.is_empty()
        {
            let key = suffix.trim_start_matches('_').to_lowercase();
            settings.insert(key, Setting { label: name, value });
        }
    }

    args.take_outputs_from_env_flag();
    args.out = args.outputs();
    for output in args.out.extract_if(.., |output| output.split('=').next() == Some(DASHBOARD)) {
        let enabled = Setting { label: DASHBOARD.to_owned(), value: "true".to_owned() };
        settings.insert(ENABLED_KEY.to_owned(), enabled);

        let query = output.split_once('=').map_or_default(|(_, query)| query);
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            settings.insert(key.to_owned(), Setting { label: format!("`{key}` of {DASHBOARD}"), value });
        }
    }
    settings
}

/// Checks that the requested port is free, and returns it. As in k6, 0 picks any free port, and -1 gives
/// `None`: the page is exported without a live dashboard.
fn free_port(requested: Option<&str>) -> Result<Option<u16>, String> {
    let advice = format!("set {VARIABLE}_PORT to a free port, or to -1 for no dashboard");
    let port = match requested.map(str::trim) {
        None => DEFAULT_PORT,
        Some("-1") => return Ok(None),
        Some(text) => text.parse().map_err(|_| format!("`{text:.20}` is not a port; {advice}"))?,
    };
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).and_then(|listener| listener.local_addr());
    address
        .map(|address| Some(address.port()))
        .map_err(|error| format!("cannot listen on port {port} ({error}); {advice}"))
}
