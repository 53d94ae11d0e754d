//! [`Typed`]: the command-line flags as the user typed them.
//!
//! A run's summary suggests a follow-up command, usually the same one with one flag changed. [`CommandLine`]
//! formats it for pasting into a shell. It also appears in reports, so secrets are redacted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fmt};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Error};
use kit_text::input::{browser_url, without_password};
use kit_text::shell_word;
use service_kit::profile;

/// The flags that choose the shop.
const SHOP_FLAGS: [&str; 8] = [
    "target",
    "host",
    "presenter-token-file",
    "database-url",
    "redis-url",
    "etcd-urls",
    "consul-url",
    "lock-pass-on-ms",
];

/// A wrapper script, such as the one for Compose, sets this variable to the command that invokes it.
const STARTED_AS_VAR: &str = "LOADTEST_STARTED_AS";

/// The flags that were typed on the command line, excluding defaults.
#[derive(Debug, Clone, Default)]
pub struct Typed {
    /// The id of each flag, and its value.
    flags: Vec<(String, String)>,
    /// The same for the flags that environment variables have set.
    variables: Vec<(String, String)>,
}

/// A builder for a suggested `loadtest` invocation.
#[derive(Debug, Clone)]
pub(crate) struct CommandLine {
    subcommand: &'static str,
    /// The long name of each flag, and its value if it takes one.
    flags: Vec<(String, Option<String>)>,
    /// The current run's report folder.
    report_folder: PathBuf,
}

impl Typed {
    /// Treats each variable with a value as a typed flag, unless it may hold a secret.
    pub(super) fn with_variables(&self, definition: &Command) -> Self {
        let is_shown = |(id, _): &&(String, String)| {
            let flag = definition.get_arguments().find(|flag| flag.get_id() == id);
            flag.is_some_and(|flag| flag.get_action().takes_values() && !flag.is_hide_env_values_set())
        };
        let flags = self.variables.iter().filter(is_shown).chain(&self.flags).cloned().collect();
        Self { flags, variables: Vec::new() }
    }

    /// Builds an invocation of a subcommand, such as `sale`, from the typed flags.
    pub(super) fn command_line(&self, name: &'static str, definition: &Command) -> CommandLine {
        let mut line = CommandLine::new(name);
        for (id, value) in &self.flags {
            let Some(flag) = definition.get_arguments().find(|flag| flag.get_id() == id) else { continue };
            let Some(long_name) = flag.get_long() else { continue };
            let value = flag.get_action().takes_values().then(|| strip_link_secret(id, value));
            line.flags.push((long_name.to_owned(), value));
        }
        // This flag's whole value is a secret.
        line.without(&["dashboard-auth-token"])
    }
}

impl CommandLine {
    /// Returns a subcommand without flags.
    pub(crate) fn new(subcommand: &'static str) -> Self {
        Self { subcommand, flags: Vec::new(), report_folder: PathBuf::new() }
    }

    /// Returns another subcommand, for the same shop.
    pub(crate) fn for_subcommand(self, subcommand: &'static str) -> Self {
        Self { subcommand, ..self.for_same_shop() }
    }

    /// Whether the flag is present. Flags are identified by their long name, without the leading `--`.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.flags.iter().any(|(flag, _)| flag == name)
    }

    pub(crate) fn without(mut self, names: &[&str]) -> Self {
        self.flags.retain(|(flag, _)| !names.contains(&flag.as_str()));
        self
    }

    /// Whether both have the same flags, in any order.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.flags.iter().collect::<BTreeSet<_>>() == other.flags.iter().collect()
    }

    /// Whether the command is written with `***` in place of a password.
    pub(crate) fn hides_password(&self) -> bool {
        let mut values = self.flags.iter().flat_map(|(_, value)| value);
        values.any(|value| without_password(value) != *value)
    }

    /// Records the current run's report folder, which may come from an environment variable instead of a
    /// flag.
    pub(crate) fn with_reports_in(self, folder: &Path) -> Self {
        Self { report_folder: folder.to_owned(), ..self }
    }

    /// Points `--out` at an unused subfolder of the current run's report folder.
    pub(crate) fn in_new_folder(self, name: &str) -> Self {
        let mut folder = self.report_folder.join(name);
        let mut number = 1;
        while folder.exists() {
            number += 1;
            folder.set_file_name(format!("{name}-{number}"));
        }
        self.with("out", folder.display())
    }

    /// Removes `--target`, so that the command starts its own shop. Returns `None` if there is no such flag,
    /// or if `LOADTEST_TARGET` would still select a running shop, as under Compose.
    pub(crate) fn for_own_shop(self) -> Option<Self> {
        let has_variable = env::var_os("LOADTEST_TARGET").is_some_and(|url| !url.is_empty());
        if has_variable || !self.has("target") {
            return None;
        }
        Some(self.without(&["target"]))
    }

    /// Keeps only the flags that choose the shop.
    pub(crate) fn for_same_shop(self) -> Self {
        self.for_same_shop_with(&[])
    }

    /// Keeps only the flags that choose the shop, plus `names`.
    pub(crate) fn for_same_shop_with(mut self, names: &[&str]) -> Self {
        self.flags.retain(|(flag, _)| SHOP_FLAGS.contains(&flag.as_str()) || names.contains(&flag.as_str()));
        self
    }

    /// Adds a flag, or replaces its value.
    pub(crate) fn with(self, name: &str, value: impl fmt::Display) -> Self {
        let mut line = self.without(&[name]);
        line.flags.push((name.to_owned(), Some(value.to_string())));
        line
    }

    /// Adds a repeatable flag once for each value, in place of its earlier values.
    pub(crate) fn with_each(self, name: &str, values: &[impl fmt::Display]) -> Self {
        let mut line = self.without(&[name]);
        line.flags.extend(values.iter().map(|value| (name.to_owned(), Some(value.to_string()))));
        line
    }

    /// Adds a flag that takes no value.
    pub(crate) fn with_switch(self, name: &str) -> Self {
        let mut line = self.without(&[name]);
        line.flags.push((name.to_owned(), None));
        line
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", program(), self.subcommand)?;
        for (name, value) in &self.flags {
            match value {
                None => write!(f, " --{name}")?,
                // Without the `=`, this value would be parsed as another flag.
                Some(value) if value.starts_with('-') => write!(f, " --{name}={}", shell_word(value))?,
                Some(value) => write!(f, " --{name} {}", shell_word(&without_password(value)))?,
            }
        }
        Ok(())
    }
}

/// Removes the query and fragment of a shop link that was copied from a browser, because they may
/// contain the presenter token. Other values are returned unchanged.
fn strip_link_secret(flag_id: &str, value: &str) -> String {
    let is_link = matches!(flag_id, "target" | "host") && value.contains(['#', '?']);
    match browser_url(value) {
        Ok(url) if is_link => url,
        _ => value.to_owned(),
    }
}

/// Returns the command that the user ran to start this program, without its arguments.
fn program() -> String {
    const NAME: &str = "loadtest";
    if let Ok(wrapper_command) = env::var(STARTED_AS_VAR) {
        return wrapper_command;
    }
    // Cargo sets this variable for a program that it runs.
    if env::var_os("CARGO").is_some() {
        return format!("{} --bin {NAME} --", profile::cargo("run"));
    }
    match env::args_os().next().and_then(|arg| arg.into_string().ok()) {
        Some(path) if Path::new(&path).ends_with(NAME) => shell_word(&path),
        _ => shell_word(NAME),
    }
}

impl clap::FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut typed = Self::default();
        for id in matches.ids().map(clap::Id::as_str) {
            let list = match matches.value_source(id) {
                Some(ValueSource::CommandLine) => &mut typed.flags,
                Some(ValueSource::EnvVariable) => &mut typed.variables,
                _ => continue,
            };
            let values = matches.get_raw(id).into_iter().flatten();
            list.extend(values.map(|value| (id.to_owned(), value.to_string_lossy().into_owned())));
        }
        Ok(typed)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Defines no flags; it only inspects the parent command's matches.
impl clap::Args for Typed {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use crate::cli::SaleArgs;

    #[test]
    fn a_suggested_command_keeps_the_typed_flags_quotes_them_and_has_no_secret() {
        let words = "sale -u3 --strategy=none --threshold p95<9 --details --threshold it's --notes=-x \
                     --dashboard-auth-token hunter2 --target http://me:hunter2@shop/#token=hunter2";
        let line = testkit::parse_flags::<SaleArgs>(words.split(' ')).command_line();
        let flags = |line: super::CommandLine| line.to_string().split_once(" sale ").unwrap().1.to_owned();

        assert_eq!(
            flags(line.clone().with("strategy", "raft")),
            r#"--users 3 --threshold 'p95<9' --threshold "it's" --details --notes=-x --target 'http://me:***@shop' --strategy raft"#
        );
        assert_eq!(flags(line.for_same_shop()), "--target 'http://me:***@shop'");
    }
}
