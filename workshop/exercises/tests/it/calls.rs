//! A task shows the calls that it needs, and a wrong call is reported with the learner's line.

use crate::starters::cargo_env;
use crate::support::{COULD_NOT_RUN, Folder, Run, SUCCESS};

/// Returns the items of the `shop` helper library that a text uses, such as `lock` for `shop.lock(…)`.
fn helper_items_in(text: &str) -> Vec<&str> {
    let suffixes = ["shop.", "shop::"].into_iter().flat_map(|prefix| text.split(prefix).skip(1));
    suffixes.filter_map(|suffix| suffix.split(|c: char| !c.is_alphabetic() && c != '_').next()).collect()
}

#[test]
fn a_starter_with_its_task_has_each_call_of_the_solution() {
    for language in ["python", "javascript", "rust"] {
        let folder = Folder::new();
        let init_output = folder.run(&format!("init --language {language}")).stdout;
        for exercise in 1..=7 {
            let file = init_output.split_whitespace().find(|word| word.starts_with(&format!("0{exercise}-")));
            let starter = folder.read(file.unwrap());
            let solution = folder.run(&format!("{exercise} --solution")).stdout;
            for name in helper_items_in(&solution) {
                assert!(helper_items_in(&starter).contains(&name), "{name} is missing:\n{starter}");
            }
        }
    }
}

/// An invalid line in a learner's program, and what the judge must say about it.
struct WrongCall {
    code: &'static str,
    reason: &'static str,
    /// The correct call that the judge suggests.
    example: &'static str,
}

/// Asserts that the judge quotes and explains the line at `location`, without mentioning HTTP.
#[track_caller]
fn assert_reported(run: &Run, location: &str, WrongCall { code, reason, example }: WrongCall) {
    run.shows(COULD_NOT_RUN, &format!("{location}:\n  {code}\n"))
        .shows(COULD_NOT_RUN, reason)
        .shows(COULD_NOT_RUN, &format!(":\n  {example}\n"));
    for http_term in ["POST /", "GET /", "exercise calls"] {
        assert!(!run.stderr.contains(http_term), "{run:?}");
    }
}

#[test]
fn a_wrong_call_in_python_is_shown_with_its_line_and_an_example() {
    let Some(folder) = Folder::with_python_starters() else { return };
    // Columns: exercise, wrong call.
    let cases = [
        (1, WrongCall { code: "shop.lock()", reason: "`name` is missing", example: r#"shop.lock("name")"# }),
        (
            1,
            WrongCall {
                code: "shop.unlock()",
                reason: "`name` is missing",
                example: r#"shop.unlock("name")"#,
            },
        ),
        (
            3,
            WrongCall {
                code: "shop.write(shop.read())",
                reason: "`seats` has several",
                example: "shop.write(seats, token=token)",
            },
        ),
        (
            3,
            WrongCall {
                code: "shop.write(0, token='a')",
                reason: "`token` cannot be",
                example: "shop.write(seats, token=token)",
            },
        ),
        (
            7,
            WrongCall {
                code: "shop.read()",
                reason: "`event` is missing",
                example: r#"shop.read(event="rock")"#,
            },
        ),
    ];

    for (exercise, case) in cases {
        folder.write("año.py", &format!("import shop\ndef buy():\n    {}\nbuy()", case.code));
        assert_reported(&folder.run(&format!("{exercise} -- python3 año.py")), "año.py, line 3", case);
    }

    folder
        .run("7 --lang es -- python3 año.py")
        .shows(COULD_NOT_RUN, "línea 3:\n  shop.read()\nEn esta llamada, falta");
}

#[test]
fn a_wrong_call_in_javascript_is_shown_with_its_line_and_an_example() {
    let Some(folder) = Folder::with_node("en") else { return };
    let case = WrongCall {
        code: "await shop.lock();",
        reason: "`name` is missing",
        example: r#"await shop.lock("name")"#,
    };
    folder.write("año.mjs", &format!("import * as shop from './shop.mjs';\n{}", case.code));
    assert_reported(&folder.run("1 -- node año.mjs"), "año.mjs, line 2", case);
}

#[test]
#[ignore = "slow"]
fn a_wrong_call_in_rust_is_shown_with_its_line_and_an_example() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(SUCCESS, "wrote shop.rs");
    let case = WrongCall {
        code: r#"shop::lock("");"#,
        reason: "`name` cannot be",
        example: r#"shop::lock("name")"#,
    };
    folder.write("01-race.rs", &format!("mod shop;\nfn main() {{\n    {}\n}}", case.code));

    let cargo = [env!("CARGO"), "run", "-q", "--offline", "--target-dir=target", "--bin=01-race"];
    let run = Run::capture(folder.command("1 --").args(cargo).envs(cargo_env(&folder)));
    assert_reported(&run, "01-race.rs, line 3", case);
}
