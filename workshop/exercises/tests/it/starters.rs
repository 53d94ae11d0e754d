//! Each starter fails for the reason that its exercise teaches, and each solution passes.

use exercises::Lang;
use exercises::plan::Part;

use crate::support::{Folder, LANGS, Run, for_each_in_parallel};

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

#[thorough::only]
#[test]
fn python_starters_fail_and_solutions_pass() {
    let (Some(folder), Some(fast)) = (Folder::with_python_starters(), Folder::with_python()) else { return };
    // A pass needs hundreds of starts, so a smaller run gives the solutions the `shop.py` that loads quickly.
    let for_solutions = if thorough::enabled!() { &folder } else { &fast };
    for_each_in_parallel(exercises(), |(number, file, failure)| {
        folder.run(&format!("{number} -- python3 {file}.py")).shows(1, failure);
        for_solutions.write(&format!("my-{file}.py"), &folder.run(&format!("{number} --solution")).out);
        for_solutions.run(&format!("{number} -- python3 my-{file}.py")).shows(0, "solved");
    });
}

#[test]
fn each_call_of_the_python_helper_works() {
    let Some(folder) = Folder::with_python_starters() else { return };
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
        .shows(3, "| 1 None True None False 2 ['gala']\n")
        .shows(3, "| Stock(seats=1, version=1) False False True\n")
        .shows(3, "| False True True True False True");
}

#[thorough::only]
#[test]
fn javascript_starters_fail_and_solutions_pass_and_lead_back_into_the_plan() {
    const EXERCISES: usize = if thorough::enabled!() { FILES.len() } else { 1 };
    let Some(folder) = Folder::with_node("en") else { return };
    for_each_in_parallel(exercises().take(EXERCISES), |(number, file, failure)| {
        folder.run(&format!("{number} -- node {file}.mjs")).shows(1, failure);
        folder.write(&format!("my-{file}.mjs"), &folder.run(&format!("{number} --solution")).out);
        let next = Part::Exercise(number).what_follows("last-ticket", Lang::En);
        folder.run(&format!("{number} -- node my-{file}.mjs")).shows(0, "solved").shows(0, &next);
    });
}

/// Returns an environment in which cargo finds the compiler, but not the user's settings.
pub(crate) fn for_cargo(folder: &Folder) -> Vec<(&'static str, std::ffi::OsString)> {
    let mut variables = testkit::inherited(&["HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN"]);
    variables.push(("CARGO_HOME", folder.path(".cargo-home").into()));
    variables
}

#[thorough::only]
#[test]
fn rust_starters_fail_the_same_in_20_runs_and_solutions_pass() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(0, "cargo run -q --bin 01-race");
    let build = |target| {
        let mut cargo = testkit::blocking_command(env!("CARGO"));
        cargo.args(["build", "--offline", "--target-dir", target]).env("RUSTFLAGS", "-Dwarnings");
        cargo.envs(for_cargo(&folder));
        // With these, `.ci/run` lets clippy check the programs.
        cargo.envs(testkit::inherited(&["CLIPPY_ARGS", "RUSTC_WORKSPACE_WRAPPER"]));
        // Each program is built once and never debugged.
        cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "0");
        cargo.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1");
        Run::of(cargo.current_dir(folder.path("."))).shows(0, "");
    };
    build("starters");
    for (number, file, _) in exercises() {
        folder.write(&format!("{file}.rs"), &folder.run(&format!("{number} --solution")).out);
    }
    build("solutions");
    for_each_in_parallel(exercises(), |(number, file, failure)| {
        for (target, status, text, runs) in [("starters", 1, failure, 20), ("solutions", 0, "solved", 2)] {
            let judge = || folder.run(&format!("{number} -- {target}/debug/{file}"));
            let first = judge();
            first.shows(status, text);
            (1..runs).for_each(|_| assert_eq!(judge().out, first.out));
        }
    });
}

#[thorough::only]
#[test]
fn an_older_rust_file_that_replaces_the_program_is_compiled() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(0, "wrote shop.rs");
    folder.write("backup", "mod shop; fn main() { std::process::exit(7) }");
    folder.write("01-race.rs", "mod shop; fn main() { std::process::exit(8) }");
    let cargo = [env!("CARGO"), "run", "-q", "--offline", "--target-dir=target", "--bin=01-race"];
    Run::of(folder.command("1 --").args(cargo).envs(for_cargo(&folder))).shows(3, "status 8");
    let backup = std::fs::File::open(folder.path("backup")).unwrap();
    backup.set_modified(std::time::UNIX_EPOCH).unwrap();
    std::fs::rename(folder.path("backup"), folder.path("01-race.rs")).unwrap();
    Run::of(folder.command("1 --").args(cargo).envs(for_cargo(&folder))).shows(3, "status 7");
}

#[thorough::only]
#[test]
fn the_example_with_curl_passes_also_if_a_proxy_is_set() {
    let Some(folder) = Folder::with_curl() else { return };
    // This proxy never responds.
    let proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", proxy.local_addr().unwrap());
    for (lang, solved) in [("en", "solved"), ("es", "resuelto")].into_iter().take(LANGS) {
        let page = folder.run(&format!("calls --lang {lang}")).out;
        folder.write("buy.sh", page.split_once("```sh").unwrap().1.split_once("```").unwrap().0);
        let mut judge = folder.command(&format!("1 --lang {lang} -- sh buy.sh"));
        Run::of(judge.env("http_proxy", &proxy).env("ALL_PROXY", &proxy).env("no_proxy", ""))
            .shows(0, solved);
    }
}
