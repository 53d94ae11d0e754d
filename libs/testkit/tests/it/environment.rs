//! Neither a program nor a parsed command line sees the variables of the shell. Cargo sets `CARGO_PKG_NAME`
//! for each test, so it stands for such a variable.

use clap::{Parser, Subcommand};

#[tokio::test]
async fn a_program_gets_only_the_named_variables_and_those_of_the_machine() {
    assert!(std::env::var_os("CARGO_PKG_NAME").is_some());
    let output = testkit::command("env").env("NAMED", "1").output().await.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let names = text.lines().map(|line| line.split_once('=').unwrap().0);
    assert_eq!(names.filter(|name| *name != "TMPDIR").collect::<Vec<_>>(), ["NAMED", "PATH"]);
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
    let Program { name: outer, command: Command::Run { name } } = testkit::parse_flags(["program", "run"]);
    assert_eq!((outer, name.as_str()), (None, "default"));
}
