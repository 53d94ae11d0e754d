//! A task shows the calls that it needs, and a wrong call is reported with the learner's line.

use crate::starters::for_cargo;
use crate::support::{Folder, Run};

/// Returns the names of the helper that a text uses, such as `lock` for `shop.lock(…)`.
fn names_in(text: &str) -> Vec<&str> {
    let rests = ["shop.", "shop::"].into_iter().flat_map(|prefix| text.split(prefix).skip(1));
    rests.filter_map(|rest| rest.split(|c: char| !c.is_alphabetic() && c != '_').next()).collect()
}

#[test]
fn a_starter_with_its_task_has_each_call_of_the_solution() {
    for language in ["python", "javascript", "rust"] {
        let folder = Folder::new();
        let written = folder.run(&format!("init --language {language}")).out;
        for number in 1..=7 {
            let file = written.split_whitespace().find(|word| word.starts_with(&format!("0{number}-")));
            let starter = folder.read(file.unwrap());
            let solution = folder.run(&format!("{number} --solution")).out;
            for name in names_in(&solution) {
                assert!(names_in(&starter).contains(&name), "{name} is missing:\n{starter}");
            }
        }
    }
}

#[track_caller]
fn assert_reported(run: &Run, place: &str, [code, reason, example]: [&str; 3]) {
    run.shows(3, &format!("{place}:\n  {code}\n")).shows(3, reason).shows(3, &format!(":\n  {example}\n"));
    for http in ["POST /", "GET /", "exercise calls"] {
        assert!(!run.err.contains(http), "{run:?}");
    }
}

#[test]
fn a_wrong_call_in_python_is_shown_with_its_line_and_an_example() {
    let Some(folder) = Folder::with_python_starters() else { return };
    for (number, case) in [
        (1, ["shop.lock()", "`name` is missing", r#"shop.lock("name")"#]),
        (1, ["shop.unlock()", "`name` is missing", r#"shop.unlock("name")"#]),
        (3, ["shop.write(shop.read())", "`seats` has several", "shop.write(seats, token=token)"]),
        (3, ["shop.write(0, token='a')", "`token` cannot be", "shop.write(seats, token=token)"]),
        (7, ["shop.read()", "`event` is missing", r#"shop.read(event="rock")"#]),
    ] {
        folder.write("año.py", &format!("import shop\ndef buy():\n    {}\nbuy()", case[0]));
        assert_reported(&folder.run(&format!("{number} -- python3 año.py")), "año.py, line 3", case);
    }
    folder.run("7 --lang es -- python3 año.py").shows(3, "línea 3:\n  shop.read()\nEn esta llamada, falta");
}

#[test]
fn a_wrong_call_in_javascript_is_shown_with_its_line_and_an_example() {
    let Some(folder) = Folder::with_node("en") else { return };
    let case = ["await shop.lock();", "`name` is missing", r#"await shop.lock("name")"#];
    folder.write("año.mjs", &format!("import * as shop from './shop.mjs';\n{}", case[0]));
    assert_reported(&folder.run("1 -- node año.mjs"), "año.mjs, line 2", case);
}

#[thorough::only]
#[test]
fn a_wrong_call_in_rust_is_shown_with_its_line_and_an_example() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(0, "wrote shop.rs");
    let case = [r#"shop::lock("");"#, "`name` cannot be", r#"shop::lock("name")"#];
    folder.write("01-race.rs", &format!("mod shop;\nfn main() {{\n    {}\n}}", case[0]));
    let cargo = [env!("CARGO"), "run", "-q", "--offline", "--target-dir=target", "--bin=01-race"];
    let run = Run::of(folder.command("1 --").args(cargo).envs(for_cargo(&folder)));
    assert_reported(&run, "01-race.rs, line 3", case);
}
