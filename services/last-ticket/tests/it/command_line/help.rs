//! `-h` and `--help` of all commands, and the error for a wrong environment variable.

use std::process::Command;

use ticketing_types::Strategy;

const COLUMNS: usize = 80;
/// A screen has 24 rows, and the next prompt needs one.
const ROWS_MAX: usize = 23;
const FLAGS_PER_HEADING_MAX: usize = 12;
const LONG_HELP_LINES_MAX: usize = 200;

/// Builds a command from a line such as `lockctl list`, for a terminal that is [`COLUMNS`] wide.
fn command(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = testkit::blocking_command(testkit::binary(words.next().unwrap()));
    command.args(words).env("COLUMNS", COLUMNS.to_string());
    command
}

/// Runs a command line that must succeed, and returns its stdout.
fn run(line: &str) -> String {
    let output = command(line).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the flags that have their own entry in a help text.
fn flags(help: &str) -> impl Iterator<Item = &str> {
    let entries = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    entries.filter_map(|line| line.split(' ').find(|word| word.starts_with("--")))
}

/// Returns the subcommands that a help text lists, except `help`.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let section = help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    let names = section.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    // A wrapped description is indented further, and yields an empty name.
    names.filter(|name| !name.is_empty() && *name != "help")
}

#[test]
#[ignore = "slow"]
fn the_short_help_fits_on_one_screen_and_the_long_one_has_headings() {
    // Visit the four programs and, recursively, their subcommands.
    let mut commands = ["last-ticket", "loadtest", "lock-node", "lockctl"].map(String::from).to_vec();
    let mut checked = Vec::new();
    while let Some(name) = commands.pop() {
        let [short, long] = ["-h", "--help"].map(|flag| run(&format!("{name} {flag}")));

        let rows: usize = short.lines().map(|line| line.chars().count().div_ceil(COLUMNS).max(1)).sum();
        assert!(rows <= ROWS_MAX, "{name} -h has {rows} rows:\n{short}");
        assert!(short.ends_with(&format!("{name} --help\n")), "{short}");
        let needs_no_flag = name == "loadtest" || name.ends_with("completions");
        assert!(needs_no_flag || flags(&short).count() > 0, "add `{name}` to the summaries of its help");
        assert!(flags(&short).all(|flag| flags(&long).any(|listed| listed == flag)), "{short}\n{long}");

        assert!(long.lines().count() <= LONG_HELP_LINES_MAX, "{long}");
        assert!(!flags(&long).any(|flag| flag == "--sticky-follow"), "an ignored flag is listed:\n{long}");
        for section in long.split("\n\n") {
            assert!(
                flags(section).count() <= FLAGS_PER_HEADING_MAX,
                "{name} needs more headings:\n{section}"
            );
        }

        commands.extend(subcommands(&long).map(|subcommand| format!("{name} {subcommand}")));
        checked.push(name);
    }

    assert!(checked.iter().any(|name| name == "lockctl members add"), "{checked:?}");
    assert_eq!(run("lockctl help members add"), run("lockctl members add --help"));
}

#[test]
fn the_long_help_describes_each_strategy_on_one_line() {
    for name in ["last-ticket", "last-ticket inventory", "last-ticket billing", "last-ticket checkout"] {
        let help = run(&format!("{name} --help"));
        for strategy in Strategy::help("").trim().lines() {
            assert!(help.contains(strategy), "{name} lacks {strategy:?}:\n{help}");
        }
    }
}

#[test]
fn the_error_for_a_wrong_value_names_its_variable() {
    // The command line, the variable with an invalid value, and whether that variable causes the error.
    let cases = [
        ("last-ticket", "PORT", true),
        ("last-ticket --port none", "PORT", false),
        ("last-ticket inventory", "LISTEN", true),
        ("lock-node --id 1", "LOG_FORMAT", true),
        ("lockctl list", "LOCKCTL_LIMIT", true),
        ("loadtest compare", "LOADTEST_BUYERS", true),
    ];
    for (line, variable, is_the_cause) in cases {
        let output = command(line).env(variable, "of another project").output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(stderr.contains(&format!("unset {variable}")), is_the_cause, "{line}: {stderr}");
    }
}

#[test]
fn a_value_of_the_other_language_flag_gets_a_tip() {
    for (line, expected_tip) in [
        ("last-ticket workshop --lang python", Some("use `--language python`")),
        ("last-ticket exercise 1 --lang=JS", Some("use `--language JS`")),
        ("last-ticket workshop --language es", Some("use `--lang es`")),
        ("last-ticket workshop --lang klingon", None),
        // A lab has no `--language`.
        ("last-ticket lab 1 --lang python", None),
    ] {
        let stderr = String::from_utf8(command(line).output().unwrap().stderr).unwrap();
        assert!(stderr.contains("possible values"), "{line}: {stderr}");
        let tip = stderr.lines().find_map(|line| Some(line.split_once("language, ")?.1));
        assert_eq!(tip, expected_tip, "{line}: {stderr}");
    }
}

#[test]
fn workshop_help_hides_the_operator_flags_which_still_work() {
    let help = run("last-ticket workshop --help");
    for word in ["OpenTelemetry", "SIGTERM"] {
        assert!(!help.contains(word), "{help}");
        assert!(run("last-ticket --help").contains(word));
    }
    assert!(help.ends_with("--language javascript\n"), "{help}");

    // The hidden flags are still accepted.
    run("last-ticket workshop --log-format json --worker-threads 1 --stop-delay-ms 0");
}
