//! Detection of an outdated Python, Node.js or Rust. Stub scripts print real runtimes' version strings.

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, Run, SUCCESS};

/// Returns a folder with a runtime that prints this version, and runs `stub_command` in place of any program.
fn with_runtime(executable: &str, version: &str, stub_command: &str) -> Folder {
    let folder = Folder::new();
    let script =
        format!("#!/bin/sh\nif [ \"$1\" = --version ]; then echo '{version}'; else {stub_command}; fi");
    // Write it from a shell. Otherwise another test's child could inherit the open file, and executing it
    // would fail.
    let mut install = testkit::blocking_command("sh");
    install.args(["-c", r#"echo "$0" >"$1" && chmod +x "$1""#, &script]).arg(folder.path(executable));
    assert!(install.status().unwrap().success());
    folder
}

/// Runs the judge with only the folder in its `PATH`, so that it finds the stub runtime.
fn run(folder: &Folder, arguments: &str) -> Run {
    Run::capture(folder.command("").args(arguments.split(' ')).env("PATH", folder.path(".")))
}

#[test]
fn init_and_the_judge_name_an_old_version_the_needed_one_and_the_ways_to_continue() {
    // Columns: language, executable, its `--version` output, the installed and the required version as the
    // message names them.
    let cases = [
        ("python", "python3", "Python 3.6.15", "Python 3.6.15", "Python 3.8"),
        ("javascript", "node", "v12.22.6", "Node.js 12.22.6", "Node.js 26"),
        ("javascript", "node", "v24.11.0", "Node.js 24.11.0", "Node.js 26"),
        ("rust", "cargo", "cargo 1.62.1 (a748cf5a3 2022-06-08)", "Rust 1.62.1", "Rust 1.100"),
    ];

    for (language, executable, version, installed, required) in cases {
        let folder = with_runtime(executable, version, "echo SyntaxError; exit 1");
        for lang in ["en", "es"] {
            let init = run(&folder, &format!("init --lang {lang} --language {language}"));
            init.shows(SUCCESS, "01-race");
            let judge = run(&folder, &format!("1 --lang {lang} -- ./{executable} 01-race"));

            for text in [installed, required, "init --language", "docker compose run"] {
                assert!(init.stderr.contains(text), "{text}: {init:?}");
                judge.shows(COULD_NOT_RUN, text);
            }
            assert!(!judge.stderr.contains("the program of"), "{judge:?}");
        }
    }
}

#[test]
fn a_version_that_works_or_cannot_be_read_is_not_blamed() {
    // Columns: language, executable, its `--version` output.
    let cases = [
        ("python", "python3", "Python 3.7.12"),
        ("python", "python3", "Python 3.10.0rc1"),
        ("python", "python3", "pyenv 2.3.1"),
        ("python", "python3", ""),
        ("javascript", "node", "v26.0.0"),
        ("rust", "cargo", "cargo 1.100.1"),
        ("rust", "cargo", "cargo 1.100.0-nightly"),
    ];

    for (language, executable, version) in cases {
        let folder = with_runtime(executable, version, "exit 1");
        assert_eq!(run(&folder, &format!("init --language {language}")).stderr, "");
        run(&folder, &format!("1 -- {executable} 01-race")).shows(COULD_NOT_RUN, "ended with status 1");
    }
}

#[test]
fn an_old_runtime_still_runs_a_program_that_needs_no_helper() {
    // The stub exits with its argument as the status.
    let folder = with_runtime("python3", "Python 3.6.15", "exit $1");

    // Without our helper library in the folder, a crash is not attributed to the version.
    run(&folder, "1 -- python3 7").shows(COULD_NOT_RUN, "ended with status 7");

    // With the helper, a program that does not crash still gets a verdict.
    run(&folder, "init").shows(SUCCESS, "wrote shop.py");
    run(&folder, "1 -- python3 0").shows(NOT_SOLVED, "not yet:");
}
