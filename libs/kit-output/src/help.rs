//! [`Help`]: `-h` fits on one screen, and `--help` lists all flags under headings.
//!
//! Many commands share their flags, but a newcomer needs different ones in each. So a program describes its
//! help in one table. The table changes only what is printed, after clap has parsed the command line.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use crate::{errln, stderr, stdout, usage};

/// Longer lines are hard to read, even in a wide terminal.
const WIDTH_MAX: usize = 100;
/// `-h` leaves out a longer default, such as a list of URLs.
const DEFAULT_LEN_MAX: usize = 30;

/// The layout of a program's help.
#[derive(Debug)]
pub struct Help {
    /// What `-h` shows. A command that is not listed shows no flags there.
    pub summaries: &'static [Summary],
    /// The headings of `--help`, each with its flags: `("Ports", "--port --gateway-port")`. Other flags come
    /// first, under "Options". A flag that declares its own heading keeps it, and comes last.
    pub headings: &'static [(&'static str, &'static str)],
}

/// What `-h` shows for one command.
#[derive(Debug)]
pub struct Summary {
    /// The command as it is typed: `lockctl members add`.
    pub command: &'static str,
    /// The flags that a newcomer needs, each with a few words: `("--data-dir DIR", "Folder of the data")`.
    pub flags: &'static [(&'static str, &'static str)],
    /// Complete command lines.
    pub examples: &'static [&'static str],
}

impl Help {
    /// Like [`usage`], with this layout. `error` is what clap returned for `program` and `arguments`.
    pub fn usage(
        &self,
        error: &clap::Error,
        program: Command,
        arguments: &[OsString],
        error_status: u8,
    ) -> ExitCode {
        // Skip the program's name, and everything from `--` on.
        let words: Vec<_> = arguments
            .iter()
            .skip(1)
            .filter_map(|word| word.to_str())
            .take_while(|word| *word != "--")
            .collect();
        let command = invoked_command(program, &words);

        match error.kind() {
            ErrorKind::DisplayHelp => {
                let wants_long_help = words.contains(&"--help") || words.contains(&"help");
                let mut help =
                    if wants_long_help { self.long_help(command) } else { self.short_help(command) };
                // On a terminal, let clap print, so that it chooses the colours.
                let is_printed = stdout().is_terminal() && help.print_help().is_ok();
                if !is_printed {
                    stdout().print(help.render_help());
                }
                ExitCode::SUCCESS
            }
            ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                stderr().print(self.short_help(command).render_help());
                error_status.into()
            }
            _ => {
                let status = usage(error, error_status);
                if let Some(variable) = rejected_variable(error, &command) {
                    errln!(
                        "The value comes from the environment variable {variable}. To ignore it, run: unset \
                         {variable}"
                    );
                }
                status
            }
        }
    }

    /// Lays a command out for `-h`: only its summary's flags, followed by the examples.
    fn short_help(&self, command: Command) -> Command {
        let name = command.get_bin_name().unwrap_or(command.get_name()).to_owned();
        let summary = self.summaries.iter().find(|summary| summary.command == name);
        let flags = summary.map_or_default(|summary| summary.flags);
        let examples = summary.map_or_default(|summary| summary.examples);

        // Hide all flags, and then show those that the summary lists.
        let mut command = command.mut_args(|arg| if arg.is_positional() { arg } else { arg.hide(true) });
        for (position, &(synopsis, text)) in flags.iter().enumerate() {
            let (flag, value_name) = match synopsis.split_once(' ') {
                Some((flag, value_name)) => (flag, Some(value_name)),
                None => (synopsis, None),
            };
            let id = find_flag(&command, flag).map(|arg| arg.get_id().clone());
            debug_assert!(id.is_some(), "`{name}` has no flag {flag}");
            if let Some(id) = id {
                command =
                    command.mut_arg(id, |arg| summarize_flag(arg, value_name, text).display_order(position));
            }
        }
        if command.find_subcommand("help").is_some() {
            command = command.mut_subcommand("help", |help| help.hide(true));
        }

        let style = *command.get_styles().get_header();
        let examples = match examples {
            [] => String::new(),
            lines => format!("{style}Examples:{style:#}\n  {}\n\n", lines.join("\n  ")),
        };
        command.after_help(format!("{examples}All flags and their environment variables: {name} --help"))
    }

    /// Lays a command out for `--help`: all flags, grouped under the headings.
    fn long_help(&self, mut command: Command) -> Command {
        let with_own_heading = command.get_arguments().filter(|arg| arg.get_help_heading().is_some());
        let own_heading_ids: Vec<_> = with_own_heading.map(|arg| arg.get_id().clone()).collect();

        // clap prints the headings in the order of their flags, and `mut_arg` moves a flag to the end.
        for &(heading, flags) in self.headings {
            for (position, flag) in flags.split(' ').enumerate() {
                let id = find_flag(&command, flag).map(|arg| arg.get_id().clone());
                if let Some(id) = id.filter(|id| !own_heading_ids.contains(id)) {
                    command = command.mut_arg(id, |arg| arg.help_heading(heading).display_order(position));
                }
            }
        }
        // Move the flags that have their own heading after all others.
        for id in &own_heading_ids {
            command = command.mut_arg(id, |arg| arg);
        }

        // `Self::usage` prints with clap's compact layout, which would omit the long description.
        if let Some(about) = command.get_long_about().cloned() {
            command = command.about(about);
        }
        command
            .mut_args(with_explained_values)
            .mut_arg("help", |arg| arg.help("Print help (-h for a summary)"))
    }
}

/// Returns the subcommand that a command line names, with the flags that it inherits.
fn invoked_command(mut program: Command, words: &[&str]) -> Command {
    program.build();

    let mut command = &program;
    for word in words.iter().filter(|word| **word != "help") {
        if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        }
    }
    command.clone().max_term_width(WIDTH_MAX)
}

/// Looks up a flag by its long form, such as `--port`.
fn find_flag<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    let long = flag.strip_prefix("--")?;
    command.get_arguments().find(|arg| arg.get_long() == Some(long))
}

/// Shows a flag in `-h`, with `text` in place of its full description.
fn summarize_flag(arg: Arg, value_name: Option<&'static str>, text: &'static str) -> Arg {
    let arg = arg.hide(false).hide_env(true).next_line_help(false).help_heading(None::<&str>).help(text);
    let Some(value_name) = value_name else { return arg };

    let default_len: usize = arg.get_default_values().iter().map(|default| default.len()).sum();
    let shows_default = (1..=DEFAULT_LEN_MAX).contains(&default_len);
    arg.value_name(value_name).hide_possible_values(true).hide_default_value(!shows_default)
}

/// Lists a flag's values in its help text. clap describes them only in its long layout, which takes five
/// lines per flag.
fn with_explained_values(arg: Arg) -> Arg {
    let values = arg.get_possible_values();
    let lines: String = values
        .iter()
        .filter_map(|value| Some(format!("  {}: {}\n", value.get_name(), value.get_help()?)))
        .collect();
    if lines.is_empty() {
        return arg;
    }

    let Some(help) = arg.get_help() else { return arg };
    // The trailing space indents what clap appends, such as `[default: …]`.
    let help = format!("{help}\n{lines} ");
    arg.help(help).hide_possible_values(true)
}

/// Returns the environment variable whose value clap rejected. clap names only the flag, which the user did
/// not type.
fn rejected_variable<'a>(error: &clap::Error, command: &'a Command) -> Option<&'a str> {
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let rejected_value = error.get(ContextKind::InvalidValue)?.to_string();
    let arg = command.get_arguments().find(|arg| arg.to_string() == flag)?;
    let variable = arg.get_env()?.to_str()?;

    let contents = std::env::var(variable).ok()?;
    let mut values = contents.split(|char| Some(char) == arg.get_value_delimiter());
    values.any(|value| value == rejected_value).then_some(variable)
}
