//! Each *starter* (the buggy program that a learner gets) fails for the reason that its exercise teaches, and
//! each solution passes.

use exercises::Lang;
use exercises::plan::Part;

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, Run, SUCCESS, for_each_in_parallel, lang_count};

const FILES: [&str; 7] = [
    "01-race",
    "02-released-early",
    "03-paused-holder",
    "04-writes-first",
    "05-double-click",
    "06-lost-reply",
    "07-two-locks",
];

/// Returns the number, the file and the expected failure of each exercise.
fn exercises() -> impl Iterator<Item = (usize, &'static str, &'static str)> {
    let failures: Vec<_> = include_str!("starters.txt").split("\n\n").collect();
    (0..FILES.len()).map(move |index| (index + 1, FILES[index], failures[index]))
}

#[test]
#[ignore = "slow"]
fn python_starters_fail_and_solutions_pass() {
    let Some(folder) = Folder::with_python_starters() else { return };
    let Some(fast_folder) = Folder::with_python() else { return };
    // Judging a solution starts Python hundreds of times, so only a thorough run uses the real `shop.py`.
    let solution_folder = if testkit::is_thorough() { &folder } else { &fast_folder };
    for_each_in_parallel(exercises(), |(number, file, failure)| {
        folder.run(&format!("{number} -- python3 {file}.py")).shows(NOT_SOLVED, failure);

        let solution = folder.run(&format!("{number} --solution")).stdout;
        solution_folder.write(&format!("my-{file}.py"), &solution);
        solution_folder.run(&format!("{number} -- python3 my-{file}.py")).shows(SUCCESS, "solved");
    });
}

#[test]
fn each_call_of_the_python_helper_works() {
    let Some(folder) = Folder::with_python_starters() else { return };

    // The program exits with an error, so that the judge quotes its output.
    let code = [
        "from shop import *",
        "print(lock('a', 'b'), try_lock('b'), holds('a'), unlock('a'), holds('b'), try_lock('b'), EVENTS)",
        "print(read('gala', token=2), write(0, token=1), write(0, version=7), write(0, token=2, version=1))",
        "print(is_paid(), charge(PURCHASE), charge(PURCHASE), record_payment(), record_payment(), is_paid())",
        "raise SystemExit(9)",
    ];
    folder.write("mine.py", &code.join("\n"));
    folder
        .run("1 -- python3 mine.py")
        .shows(COULD_NOT_RUN, "| 1 None True None False 2 ['gala']\n")
        .shows(COULD_NOT_RUN, "| Stock(seats=1, version=1) False False True\n")
        .shows(COULD_NOT_RUN, "| False True True True False True");
}

#[test]
#[ignore = "slow"]
fn javascript_starters_fail_and_solutions_pass_and_lead_back_into_the_plan() {
    let exercise_count: usize = if testkit::is_thorough() { FILES.len() } else { 1 };
    let Some(folder) = Folder::with_node("en") else { return };
    for_each_in_parallel(exercises().take(exercise_count), |(number, file, failure)| {
        folder.run(&format!("{number} -- node {file}.mjs")).shows(NOT_SOLVED, failure);

        let solution = folder.run(&format!("{number} --solution")).stdout;
        folder.write(&format!("my-{file}.mjs"), &solution);
        let next = Part::Exercise(number).what_follows("last-ticket", Lang::En);
        folder.run(&format!("{number} -- node my-{file}.mjs")).shows(SUCCESS, "solved").shows(SUCCESS, &next);
    });
}

/// Returns an environment in which cargo finds the compiler, but not the user's settings.
pub(crate) fn cargo_env(folder: &Folder) -> Vec<(&'static str, std::ffi::OsString)> {
    let mut variables = testkit::inherited(&["HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN"]);
    variables.push(("CARGO_HOME", folder.path(".cargo-home").into()));
    variables
}

#[test]
#[ignore = "slow"]
fn rust_starters_fail_the_same_in_20_runs_and_solutions_pass() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(SUCCESS, "cargo run -q --bin 01-race");
    let build = |target| {
        let mut cargo = testkit::blocking_command(env!("CARGO"));
        cargo.args(["build", "--offline", "--target-dir", target]).env("RUSTFLAGS", "-Dwarnings");
        cargo.envs(cargo_env(&folder));
        // With these, `.ci/run` lets clippy check the programs.
        cargo.envs(testkit::inherited(&["CLIPPY_ARGS", "RUSTC_WORKSPACE_WRAPPER"]));
        // Each program is built once and never debugged.
        cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "0");
        cargo.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1");
        Run::capture(cargo.current_dir(folder.path("."))).shows(SUCCESS, "");
    };

    // Build the starters, and then the solutions in their place, into separate target folders.
    build("starters");
    for (number, file, _) in exercises() {
        let solution = folder.run(&format!("{number} --solution")).stdout;
        folder.write(&format!("{file}.rs"), &solution);
    }
    build("solutions");

    for_each_in_parallel(exercises(), |(number, file, failure)| {
        for (target, status, text, runs) in
            [("starters", NOT_SOLVED, failure, 20), ("solutions", SUCCESS, "solved", 2)]
        {
            let judge = || folder.run(&format!("{number} -- {target}/debug/{file}"));
            let first = judge();
            first.shows(status, text);
            for _ in 1..runs {
                assert_eq!(judge().stdout, first.stdout);
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn an_older_rust_file_that_replaces_the_program_is_compiled() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(SUCCESS, "wrote shop.rs");
    folder.write("backup", "mod shop; fn main() { std::process::exit(7) }");
    folder.write("01-race.rs", "mod shop; fn main() { std::process::exit(8) }");
    let cargo = [env!("CARGO"), "run", "-q", "--offline", "--target-dir=target", "--bin=01-race"];
    Run::capture(folder.command("1 --").args(cargo).envs(cargo_env(&folder)))
        .shows(COULD_NOT_RUN, "status 8");

    // Cargo alone would not rebuild after this, because the new file is older than the binary.
    let backup = std::fs::File::open(folder.path("backup")).unwrap();
    backup.set_modified(std::time::UNIX_EPOCH).unwrap();
    std::fs::rename(folder.path("backup"), folder.path("01-race.rs")).unwrap();
    Run::capture(folder.command("1 --").args(cargo).envs(cargo_env(&folder)))
        .shows(COULD_NOT_RUN, "status 7");
}

#[test]
#[ignore = "slow"]
fn the_example_with_curl_passes_also_if_a_proxy_is_set() {
    let Some(folder) = Folder::with_curl() else { return };
    // This proxy never responds.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());

    for (lang, solved) in [("en", "solved"), ("es", "resuelto")].into_iter().take(lang_count()) {
        let page = folder.run(&format!("calls --lang {lang}")).stdout;
        let (_, after_fence) = page.split_once("```sh").unwrap();
        let (script, _) = after_fence.split_once("```").unwrap();
        folder.write("buy.sh", script);

        let mut judge = folder.command(&format!("1 --lang {lang} -- sh buy.sh"));
        Run::capture(judge.env("http_proxy", &proxy).env("ALL_PROXY", &proxy).env("no_proxy", ""))
            .shows(SUCCESS, solved);
    }
}
