//! Detection of an outdated Python, Node.js or Rust. Stub scripts print real runtimes' version strings.

use crate::support::{Folder, Run};

/// Returns a folder with a runtime that prints this version, and runs `otherwise` in place of any program.
fn with_runtime(name: &str, version: &str, otherwise: &str) -> Folder {
    let folder = Folder::new();
    let script = format!("#!/bin/sh\nif [ \"$1\" = --version ]; then echo '{version}'; else {otherwise}; fi");
    // Write it from a shell. Otherwise another test's child could inherit the open file, and executing it
    // would fail.
    let mut install = testkit::blocking_command("sh");
    install.args(["-c", r#"echo "$0" >"$1" && chmod +x "$1""#, &script]).arg(folder.path(name));
    assert!(install.status().unwrap().success());
    folder
}

fn run(folder: &Folder, arguments: &str) -> Run {
    Run::of(folder.command("").args(arguments.split(' ')).env("PATH", folder.path(".")))
}

#[test]
fn init_and_the_judge_name_an_old_version_the_needed_one_and_the_ways_to_continue() {
    for (language, name, version, has, needs) in [
        ("python", "python3", "Python 3.6.15", "Python 3.6.15", "Python 3.8"),
        ("javascript", "node", "v12.22.6", "Node.js 12.22.6", "Node.js 18"),
        ("rust", "cargo", "cargo 1.62.1 (a748cf5a3 2022-06-08)", "Rust 1.62.1", "Rust 1.63"),
    ] {
        let folder = with_runtime(name, version, "echo SyntaxError; exit 1");
        for lang in ["en", "es"] {
            let init = run(&folder, &format!("init --lang {lang} --language {language}"));
            init.shows(0, "01-race");
            let judge = run(&folder, &format!("1 --lang {lang} -- ./{name} 01-race"));
            for text in [has, needs, "init --language", "docker compose run"] {
                assert!(init.err.contains(text), "{text}: {init:?}");
                judge.shows(3, text);
            }
            assert!(!judge.err.contains("the program of"), "{judge:?}");
        }
    }
}

#[test]
fn a_version_that_works_or_cannot_be_read_is_not_blamed() {
    for (language, name, version) in [
        ("python", "python3", "Python 3.7.12"),
        ("python", "python3", "Python 3.10.0rc1"),
        ("python", "python3", "pyenv 2.3.1"),
        ("python", "python3", ""),
        ("javascript", "node", "v16.14.2"),
        ("rust", "cargo", "cargo 1.63.0"),
        ("rust", "cargo", "cargo 1.100.0-nightly"),
    ] {
        let folder = with_runtime(name, version, "exit 1");
        assert_eq!(run(&folder, &format!("init --language {language}")).err, "");
        run(&folder, &format!("1 -- {name} 01-race")).shows(3, "ended with status 1");
    }
}

#[test]
fn an_old_runtime_still_runs_a_program_that_needs_no_helper() {
    let folder = with_runtime("python3", "Python 3.6.15", "exit $1");
    run(&folder, "1 -- python3 7").shows(3, "ended with status 7");
    run(&folder, "init").shows(0, "wrote shop.py");
    run(&folder, "1 -- python3 0").shows(1, "not yet:");
}
