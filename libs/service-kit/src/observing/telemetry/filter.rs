//! Builds the log filter from `RUST_LOG`.
//!
//! The value is a list. An entry is a general level (`info`), or a module with its own level (`guard=debug`).
//! Many programs read this variable, so it may have been set for another one. That must not hide our
//! warnings: only a general level replaces the program's default, and a value that cannot be used is
//! reported.

use tracing_subscriber::filter::{LevelFilter, Targets};

/// The valid levels, as the warnings list them.
const LEVELS: &str = "off, error, warn, info, debug and trace";

/// The log filter, and a warning if `RUST_LOG` probably does not do what was intended.
pub(super) struct LogFilter {
    pub(super) filter: Targets,
    pub(super) warning: Option<String>,
}

/// Combines the `value` of `RUST_LOG` with the `default` filter. `dependencies` has the levels that keep our
/// libraries quiet. They apply unless `value` names the library, or has the general level `debug` or `trace`.
pub(super) fn build(value: &str, default: &str, dependencies: &str) -> LogFilter {
    let default: Targets = default.parse().expect("the default filters can be read");
    // `Targets` would read an empty entry, as in `warn,`, as the level `error`.
    let entries: Vec<_> = value.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
    if entries.is_empty() {
        return LogFilter { filter: default, warning: None };
    }
    let Some(requested) = parse_entries(&entries) else {
        let warning = format!(
            "RUST_LOG is ignored: it must be a list such as `warn,guard=debug`. The levels are {LEVELS}"
        );
        return LogFilter { filter: default, warning: Some(warning) };
    };

    // Mentioning a module covers its submodules. Otherwise our more specific entry would override the user's.
    let is_unmentioned = |module: &str| !requested.iter().any(|(name, _)| module.starts_with(name));
    match requested.default_level() {
        Some(LevelFilter::DEBUG | LevelFilter::TRACE) => LogFilter { filter: requested, warning: None },
        // Any other general level also replaces the default, but the libraries stay quiet.
        Some(general_level) => {
            let dependencies: Targets = dependencies.parse().expect("the default filters can be read");
            let quiet_levels = dependencies
                .iter()
                .filter(|(module, _)| is_unmentioned(module))
                .map(|(module, level)| (module, level.min(general_level)));
            LogFilter { filter: requested.clone().with_targets(quiet_levels), warning: None }
        }
        // The value names only modules, so all others keep their default levels.
        None => {
            let default_levels = default.iter().filter(|(module, _)| is_unmentioned(module));
            let general_level = default.default_level().unwrap_or(LevelFilter::OFF);
            let filter = requested.clone().with_targets(default_levels).with_default(general_level);
            LogFilter { filter, warning: bare_word_warning(&entries) }
        }
    }
}

/// Returns `None` if an entry is invalid, or has nothing on one side of its `=`.
fn parse_entries(entries: &[&str]) -> Option<Targets> {
    let has_empty_side = entries.iter().any(|entry| entry.split('=').any(str::is_empty));
    if has_empty_side {
        return None;
    }
    entries.join(",").parse().ok()
}

/// Returns a warning for a word such as `warning`, in a list without a general level. It may be meant as a
/// level, but counts as a module that logs everything.
fn bare_word_warning(entries: &[&str]) -> Option<String> {
    let word = entries.iter().find(|entry| !entry.contains('='))?;
    Some(format!("RUST_LOG has {word:?}, which is treated as a module name. The levels are {LEVELS}"))
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;
    use crate::observing::telemetry::{DEFAULT_FILTER, QUIET_FILTER};

    #[test]
    fn only_a_general_level_hides_the_warnings() {
        // (RUST_LOG, whether our warnings are shown, whether the value is reported as a mistake)
        let cases = [
            ("", true, false),
            ("warn,", true, false),
            (" WARN , guard=debug", true, false),
            ("my_blog=debug,tower_http=trace", true, false),
            ("warning", true, true),
            ("my_blog", true, true),
            ("guard=loud", true, true),
            ("info,=", true, true),
            ("inventory=", true, true),
            ("error", false, false),
            ("off,boxoffice=warn", false, false),
        ];
        for (value, shows_warnings, is_reported) in cases {
            for default in [DEFAULT_FILTER, QUIET_FILTER] {
                let LogFilter { filter, warning } = build(value, default, DEFAULT_FILTER);
                assert_eq!(filter.would_enable("inventory", &Level::WARN), shows_warnings, "{value}");
                assert_eq!(warning.is_some(), is_reported, "{value}");
            }
        }
    }

    #[test]
    fn dependencies_stay_quiet_unless_they_are_named_or_the_level_is_debug() {
        // (RUST_LOG, a line's module, its level, whether it is shown)
        let cases = [
            ("info", "lock_node::node", Level::INFO, true),
            ("info", "openraft::engine", Level::INFO, false),
            ("warn", "openraft::replication", Level::WARN, false),
            ("warn", "goose::goose", Level::WARN, true),
            ("error", "sqlx", Level::WARN, false),
            ("info,openraft=info", "openraft::core", Level::INFO, true),
            ("info,openraft=info", "raft_log", Level::INFO, false),
            ("debug", "openraft::core", Level::DEBUG, true),
            ("trace", "hyper", Level::TRACE, true),
        ];
        for (value, module, level, is_shown) in cases {
            let filter = build(value, QUIET_FILTER, DEFAULT_FILTER).filter;
            assert_eq!(filter.would_enable(module, &level), is_shown, "{value}: {module}");
        }
    }

    #[test]
    fn a_named_module_gets_its_level_and_the_others_keep_theirs() {
        let filter = build("goose=info", QUIET_FILTER, DEFAULT_FILTER).filter;
        assert!(filter.would_enable("goose::goose", &Level::INFO));
        assert!(!filter.would_enable("inventory", &Level::INFO));
        assert!(!filter.would_enable("openraft::core", &Level::WARN));
    }
}
