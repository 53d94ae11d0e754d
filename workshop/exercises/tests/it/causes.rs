//! The judge's message names a failure's cause, even if the learner's program is nondeterministic. An
//! *attempt* is one of the programs in `tests/attempts.py`.

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, Run, SUCCESS, for_each_in_parallel, lang_count};

/// Checks that the clock is named as the cause. The exit status varies with when the next second begins.
#[track_caller]
fn assert_names_clock(run: &Run, word: &str) {
    let output = format!("{}{}", run.stdout, run.stderr);
    assert!([NOT_SOLVED, COULD_NOT_RUN].contains(&run.status), "{run:?}");
    assert!(output.contains(word), "{run:?}");
    assert!(!output.contains("loop"), "a retry loop must not be blamed: {run:?}");
}

#[test]
#[ignore = "slow"]
fn two_calls_at_once_are_named() {
    let Some(folder) = Folder::with_python() else { return };
    let causes = [("en", "made two calls at once"), ("es", "hizo dos llamadas a la vez")];
    for (lang, cause) in causes.into_iter().take(lang_count()) {
        for attempt in ["reads_at_once same", "reads_at_once changing"] {
            let run = folder.run(&format!("7 --lang {lang} -- python3 attempts.py {attempt}"));
            run.shows(COULD_NOT_RUN, cause);
            assert!(!run.stderr.contains("clock"), "{run:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_key_that_changes_only_in_some_runs_is_named() {
    // `mkdir` succeeds only in a buyer's first two runs, which keep one key for all tries. Later runs change
    // the key with each try, as if the clock had ticked.
    let script = r#"
        if mkdir first-$BUYER || mkdir second-$BUYER; then step=0; else step=1; fi
        for try in 1 2 3; do curl -f "$SHOP_URL/charge" -d key=$PURCHASE-$((try * step)) && break; done
        curl -X POST "$SHOP_URL/payment""#;
    for (lang, cause) in [("en", "makes its key from the clock"), ("es", "crea su clave con el reloj")] {
        let Some(folder) = Folder::with_curl() else { return };
        folder.sh(&format!("6 --lang {lang}"), script).shows(COULD_NOT_RUN, cause);
    }
}

#[test]
#[ignore = "slow"]
fn a_key_or_a_lock_from_the_clock_does_not_pass() {
    let Some(folder) = Folder::with_python() else { return };
    // Columns: the exercise with its flags, attempt, the expected word for "clock".
    let cases = [
        ("6", "sleeps_after_the_charge", "clock"),
        ("6", "charges clock 9", "clock"),
        ("5", "looks_and_charges_by_the_clock", "clock"),
        ("6", "charges start 9", "clock"),
        ("1", "locked clock sell", "clock"),
        ("6 --lang es", "charges clock 9", "reloj"),
    ];
    for_each_in_parallel(cases.into_iter(), |(arguments, attempt, word)| {
        assert_names_clock(&folder.run(&format!("{arguments} -- python3 attempts.py {attempt}")), word);
    });
}

#[test]
#[ignore = "slow"]
fn a_precise_timestamp_alone_is_not_a_unique_key() {
    let Some(folder) = Folder::with_python() else { return };
    // Columns: key template, expected exit status, expected text.
    let cases = [
        ("pay-{ms}", NOT_SOLVED, "same key"),
        ("{seconds}", NOT_SOLVED, "same key"),
        ("{ms}-{purchase}", SUCCESS, "solved"),
        ("{ms}{number}", SUCCESS, "solved"),
    ];
    for_each_in_parallel(cases.into_iter(), |(key, status, text)| {
        folder.run(&format!("6 -- python3 attempts.py charges_with_the_time {key}")).shows(status, text);
    });
}

#[test]
#[ignore = "slow"]
fn a_key_from_the_clock_that_cannot_matter_passes() {
    let Some(folder) = Folder::with_python() else { return };
    folder
        .run("5 -- python3 attempts.py locked gala looks_and_charges_by_the_clock")
        .shows(SUCCESS, "solved");
}

#[test]
#[ignore = "slow"]
fn a_token_from_the_clock_is_named() {
    let Some(folder) = Folder::with_python() else { return };
    folder
        .run("3 -- python3 attempts.py sends_the_time_as_token")
        .shows(COULD_NOT_RUN, "A number changes from run to run");
}

#[test]
#[ignore = "slow"]
fn a_deadline_is_named_with_the_advice_to_count_attempts() {
    for (lang, cause, advice) in
        [("en", "deadline", "Count the attempts"), ("es", "plazo", "Cuenta los intentos")]
    {
        let Some(folder) = Folder::with_python() else { return };
        let run = folder.run(&format!("5 --lang {lang} -- python3 attempts.py polls_until_a_deadline"));
        run.shows(COULD_NOT_RUN, cause).shows(COULD_NOT_RUN, advice);
    }
}

#[test]
#[ignore = "slow"]
fn a_failure_says_what_really_happened() {
    let Some(folder) = Folder::with_python() else { return };
    // Columns: exercise, attempt, expected text in English and in Spanish.
    let cases = [
        (1, "locked gala sells_twice", "Ana got 2 tickets", "Ana recibió 2 boletos"),
        (1, "locked gala writes_twice", "Ana bought more than once", "Ana compró más de una vez"),
        (1, "forgets_an_await", "An `await` is missing", "Falta un `await`"),
        (5, "pay", "A charge arrived without a key", "Un cobro llegó sin clave"),
        (6, "charges purchase 1", "No charge for this purchase", "Ningún cobro de esta compra"),
    ];

    for (exercise, attempt, english, spanish) in cases {
        for (lang, text) in [("en", english), ("es", spanish)].into_iter().take(lang_count()) {
            folder
                .run(&format!("{exercise} --lang {lang} -- python3 attempts.py {attempt}"))
                .shows(NOT_SOLVED, text);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_line_ends_of_windows_are_named_where_they_break_a_script() {
    let Some(folder) = Folder::with_python() else { return };
    // Write the script from a shell. Otherwise another test's child could inherit the open file, and
    // executing it would fail with ETXTBSY.
    let create = r"printf '#!/bin/sh\r\nset -e\r\n' >buy && chmod +x buy";
    Run::capture(testkit::blocking_command("sh").args(["-c", create]).current_dir(folder.path(".")))
        .shows(SUCCESS, "");
    for command in ["sh buy", "/bin/sh -e buy", "./buy"] {
        folder
            .run(&format!("1 -- {command}"))
            .shows(COULD_NOT_RUN, "buy\" has the line ends of Windows (CRLF)");
    }

    // The advice also appears if the script does not crash.
    folder.write("quiet.sh", "seats=1\r\n");
    folder.run("1 --lang es -- sh quiet.sh").shows(NOT_SOLVED, "finales de línea de Windows (CRLF)");

    // Python accepts CRLF, so its crash has another cause.
    folder.write("mine.py", "#!/usr/bin/env python3\r\nraise SystemExit(7)\r\n");
    let run = folder.run("1 -- python3 mine.py");
    run.shows(COULD_NOT_RUN, "status 7");
    assert!(!run.stderr.contains("CRLF"));
}
