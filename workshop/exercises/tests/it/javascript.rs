//! How the judge handles programs in JavaScript: package.json, promises, and errors that the language would
//! hide.

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, Run};

/// Judges `code`, which starts on line 2, after the helper's import.
fn judge(folder: &Folder, arguments: &str, code: &str) -> Run {
    folder.write("mine.mjs", &format!("import * as shop from './shop.mjs';\n{code}"));
    folder.run(&format!("{arguments} -- node mine.mjs"))
}

#[test]
#[ignore = "slow"]
fn the_starters_run_beside_a_package_of_either_type() {
    let Some(folder) = Folder::with_node("es") else { return };
    for package in ["{}", r#"{"type": "commonjs"}"#, r#"{"type": "module"}"#] {
        folder.write("package.json", package);
        folder.run("1 --lang es -- node 01-race.mjs").shows(NOT_SOLVED, "2 boletos para 1 asiento");
    }

    let helper = folder.read("shop.mjs");
    assert!(helper.contains(" * Espera el bloqueo"), "{helper}");
    assert!(!helper.contains(" the "), "{helper}");
}

#[test]
#[ignore = "slow"]
fn a_forgotten_await_is_named_with_its_line() {
    let Some(folder) = Folder::with_node("en") else { return };
    // Columns: the line that must be reported, the program from line 2 on.
    let cases = [
        (2, "shop.lock('gala');\nawait shop.read();"),
        (3, "await shop.lock('gala');\nif (shop.read().seats > 0) await shop.write(0);"),
        (2, "while (!shop.tryLock('gala'));\ntry { await shop.read(); } catch {}"),
        (2, "['a', 'b'].forEach(async (name) => { await shop.lock(name); });"),
        (2, "await Promise.all([shop.read(),\nshop.read()]);"),
    ];

    for (line, code) in cases {
        judge(&folder, "1", code)
            .shows(COULD_NOT_RUN, "an `await` is missing")
            .shows(COULD_NOT_RUN, &format!("| mine.mjs:{line}: this call needs \"await\""));
    }

    // The `await` is missing on a call of the learner's own function.
    let code = "async function sell() { await shop.read(); }\nsell();\nawait shop.unlock('gala');";
    judge(&folder, "1", code).shows(COULD_NOT_RUN, "the call of that function needs \"await\" too");

    // The message also exists in Spanish.
    let Some(folder) = Folder::with_node("es") else { return };
    judge(&folder, "1 --lang es", "shop.read();")
        .shows(COULD_NOT_RUN, "falta un `await`")
        .shows(COULD_NOT_RUN, "| mine.mjs:2: a esta llamada le falta \"await\"");
}

#[test]
#[ignore = "slow"]
fn an_exception_shows_the_line_of_the_learner() {
    let Some(folder) = Folder::with_node("en") else { return };
    // Columns: line 3 of the program, expected error.
    let cases = [
        ("await shop.is_paid();", "shop.is_paid is not a function"),
        ("await shop.charge({ key: Promise.resolve('a') });", "a value in this call is a promise"),
        ("await shop.lock(`seat-${Promise.resolve(1)}`);", "a value in this call is a promise"),
        ("const = 1;", "SyntaxError"),
        ("await shop.write(0, 1);", "put the options into one object"),
        ("await shop.write(0, { token: 1 }, { version: 1 });", "put the options into one object"),
        ("await shop.charge(shop.PURCHASE);", "put the options into one object"),
    ];

    for (code, reason) in cases {
        let run = judge(&folder, "1", &format!("await shop.read();\n{code}"));
        run.shows(COULD_NOT_RUN, reason).shows(COULD_NOT_RUN, "mine.mjs:3");
        assert!(!run.stderr.contains("needs \"await\""), "{run:?}");
    }

    // JavaScript accepts these typos, so the shop must reject them.
    judge(&folder, "1", "await shop.write(0, { tokn: 1 });").shows(COULD_NOT_RUN, "`tokn` is unknown");
    judge(&folder, "1", "await shop.write((await shop.read()).seat - 1);")
        .shows(COULD_NOT_RUN, "cannot be \"NaN\"");
}

#[test]
fn the_calls_that_no_solution_uses_work_too() {
    let Some(folder) = Folder::with_node("en") else { return };

    // The program exits with an error, so that the judge quotes its output.
    let code = "const token = await shop.tryLock('año');
        console.log(token, await shop.tryLock('año'), await shop.holds('año'), await shop.holds('other'));
        shop.read({ token }).then((stock) => console.log(stock)).finally(() => process.exit(9));";
    judge(&folder, "1", code).shows(COULD_NOT_RUN, "| 1 null true false\n  | { seats: 1, version: 1 }");
}

#[test]
fn without_node_the_judge_says_what_to_install() {
    let folder = Folder::new();
    for (lang, advice) in [("en", "Install Node.js 26+"), ("es", "Instala Node.js 26+")] {
        let mut judge = folder.command(&format!("1 --lang {lang} -- node 01-race.mjs"));
        Run::capture(judge.env("PATH", folder.path("."))).shows(COULD_NOT_RUN, advice);
    }
}
