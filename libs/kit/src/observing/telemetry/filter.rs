//! Builds the log filter from `RUST_LOG`.
//!
//! The value is a list. An entry is a general level (`info`), or a module with its own level (`guard=debug`).
//! Many programs read this variable, so it may have been set for another one. That must not hide our
//! warnings: only a general level replaces the program's default, and a value that cannot be used is
//! reported.

use tracing_subscriber::filter::{LevelFilter, Targets};

const LEVELS: &str = "off, error, warn, info, debug and trace";

/// The log filter, and a warning if `RUST_LOG` probably does not do what was intended.
pub(super) struct Chosen {
    pub(super) filter: Targets,
    pub(super) warning: Option<String>,
}

/// Combines `value` with the `default` filter. `dependencies` has the levels that keep our libraries quiet.
/// They apply unless `value` names the library, or has the general level `debug` or `trace`.
pub(super) fn choose(value: &str, default: &str, dependencies: &str) -> Chosen {
    let default: Targets = default.parse().expect("the default filters can be read");
    // The library would read an empty entry, as in `warn,`, as the level `error`.
    let entries: Vec<_> = value.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
    if entries.is_empty() {
        return Chosen { filter: default, warning: None };
    }
    let is_complete = entries.iter().all(|entry| !entry.split('=').any(str::is_empty));
    let named = match entries.join(",").parse::<Targets>() {
        Ok(named) if is_complete => named,
        _ => {
            let warning = format!(
                "RUST_LOG is ignored: it must be a list such as `warn,guard=debug`. The levels are {LEVELS}"
            );
            return Chosen { filter: default, warning: Some(warning) };
        }
    };
    // The most specific entry wins, so we must not add one for a submodule of a named module.
    let is_unnamed = |module: &str| !named.iter().any(|(name, _)| module.starts_with(name));
    match named.default_level() {
        Some(LevelFilter::DEBUG | LevelFilter::TRACE) => return Chosen { filter: named, warning: None },
        Some(general) => {
            let dependencies: Targets = dependencies.parse().expect("the default filters can be read");
            let unnamed = dependencies.iter().filter(|(module, _)| is_unnamed(module));
            let quiet = unnamed.map(|(module, level)| (module, level.min(general)));
            return Chosen { filter: named.clone().with_targets(quiet), warning: None };
        }
        None => {}
    }
    // A word that is not a level, such as `warning`, counts as a module that logs everything.
    let word = entries.iter().find(|entry| !entry.contains('='));
    let warning = word.map(|word| {
        format!("RUST_LOG has {word:?}, which is treated as a module name. The levels are {LEVELS}")
    });
    let others = default.iter().filter(|(module, _)| is_unnamed(module));
    let general = default.default_level().unwrap_or(LevelFilter::OFF);
    Chosen { filter: named.clone().with_targets(others).with_default(general), warning }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;
    use crate::observing::telemetry::{DEFAULT_FILTER, QUIET_FILTER};

    #[test]
    fn only_a_general_level_hides_the_warnings() {
        for (value, warns, is_reported) in [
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
        ] {
            for default in [DEFAULT_FILTER, QUIET_FILTER] {
                let Chosen { filter, warning } = choose(value, default, DEFAULT_FILTER);
                assert_eq!(filter.would_enable("inventory", &Level::WARN), warns, "{value}");
                assert_eq!(warning.is_some(), is_reported, "{value}");
            }
        }
    }

    #[test]
    fn dependencies_stay_quiet_unless_they_are_named_or_the_level_is_debug() {
        for (value, module, level, is_shown) in [
            ("info", "lock_node::node", Level::INFO, true),
            ("info", "openraft::engine", Level::INFO, false),
            ("warn", "openraft::replication", Level::WARN, false),
            ("warn", "goose::goose", Level::WARN, true),
            ("error", "sqlx", Level::WARN, false),
            ("info,openraft=info", "openraft::core", Level::INFO, true),
            ("info,openraft=info", "raft_log", Level::INFO, false),
            ("debug", "openraft::core", Level::DEBUG, true),
            ("trace", "hyper", Level::TRACE, true),
        ] {
            let filter = choose(value, QUIET_FILTER, DEFAULT_FILTER).filter;
            assert_eq!(filter.would_enable(module, &level), is_shown, "{value}: {module}");
        }
    }

    #[test]
    fn a_named_module_gets_its_level_and_the_others_keep_theirs() {
        let filter = choose("goose=info", QUIET_FILTER, DEFAULT_FILTER).filter;
        assert!(filter.would_enable("goose::goose", &Level::INFO));
        assert!(!filter.would_enable("inventory", &Level::INFO));
        assert!(!filter.would_enable("openraft::core", &Level::WARN));
    }
}
