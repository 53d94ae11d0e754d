//! Checks that the test helpers hide the shell's environment variables from child processes and from flag
//! parsing. `CARGO_PKG_NAME` stands in for such a variable, because cargo sets it for every test.

use clap::{Parser, Subcommand};

#[tokio::test]
async fn a_program_gets_only_the_named_variables_and_those_of_the_machine() {
    assert!(std::env::var_os("CARGO_PKG_NAME").is_some());

    let output = testkit::command("env").env("NAMED", "1").output().await.unwrap();

    let stdout = String::from_utf8(output.stdout).unwrap();
    let mut names: Vec<_> = stdout.lines().map(|line| line.split_once('=').unwrap().0).collect();
    // `TMPDIR` is inherited too, but not every machine sets it.
    names.retain(|name| *name != "TMPDIR");
    assert_eq!(names, ["NAMED", "PATH"]);
}

#[test]
fn flags_are_parsed_without_variables_also_in_a_subcommand() {
    #[derive(Parser)]
    struct Program {
        #[arg(long, env = "CARGO_PKG_NAME")]
        name: Option<String>,
        #[command(subcommand)]
        command: Command,
    }
    #[derive(Subcommand)]
    enum Command {
        Run {
            #[arg(long, env = "CARGO_PKG_NAME", default_value = "default")]
            name: String,
        },
    }

    let program: Program = testkit::parse_flags(["program", "run"]);

    assert_eq!(program.name, None);
    let Command::Run { name } = program.command;
    assert_eq!(name, "default");
}
