//! The command line of `last-ticket exercise`: the list of exercises, `init`, tasks, hints and `--watch`.

use std::fs::File;
use std::os::unix::process::CommandExt as _;

use clap::CommandFactory as _;
use testkit::DEADLINE;

use crate::support::{COULD_NOT_RUN, Folder, Run, SUCCESS, USAGE_ERROR};

#[test]
fn each_flag_has_help_and_a_variable() {
    testkit::check_flags(exercises::ExerciseArgs::command());
}

#[test]
#[ignore = "slow"]
fn texts_and_starters_exist_in_both_languages() {
    // Columns: language, exercise 3's title, part of its last hint, a comment in shop.py, a word of the other
    // language.
    let cases = [
        ("en", "The paused holder", "a fencing token", "# Waits for the lock", "bloqueo"),
        ("es", "El titular en pausa", "un fencing token", "# Espera el bloqueo", " the "),
    ];

    for (lang, title, hint, comment, foreign_word) in cases {
        let folder = Folder::new();
        let run = |arguments| folder.run(&format!("{arguments} --lang {lang}"));
        run("").shows(SUCCESS, &format!("3  {title}"));
        run("03").shows(SUCCESS, title).shows(SUCCESS, "-- python3 03-paused-holder.py");
        run("3 --hint-step 3").shows(SUCCESS, hint);

        run("init").shows(SUCCESS, "07-two-locks.py");
        assert!(folder.read("03-paused-holder.py").contains(title));
        assert!(folder.read("shop.py").contains(comment));
        assert!(!folder.read("shop.py").contains(foreign_word));
    }
}

#[test]
fn each_hint_leads_to_the_next_and_only_the_last_names_calls() {
    let folder = Folder::new();
    for (exercise, lang) in (1..=7).flat_map(|exercise| [(exercise, "en"), (exercise, "es")]) {
        let steps = [
            ("--hint", "--hint-step 2"),
            ("--hint-step 2", "--hint-step 3"),
            ("--hint-step 3", "--solution"),
        ];
        for (flag, next_flag) in steps {
            let run = folder.run(&format!("{exercise} {flag} --lang {lang}"));
            run.shows(SUCCESS, &format!("exercise {exercise} {next_flag}"));

            let is_last_hint = next_flag == "--solution";
            let names_a_call = run.stdout.contains('`');
            assert!(is_last_hint || !names_a_call, "{run:?}");
        }
    }

    folder.run("1 --hint-step 4").shows(USAGE_ERROR, "1..=3");
}

#[test]
fn the_locale_chooses_the_language_unless_the_learner_does() {
    let folder = Folder::new();
    // Columns: the values of LC_ALL, LC_MESSAGES and LANG, arguments, expected text.
    let cases = [
        (["", "", "es_MX"], "1", "La carrera"),
        (["", "es", "en_US.UTF-8"], "1", "La carrera"),
        (["es_ES.UTF-8@euro", "C", "C"], "1", "La carrera"),
        (["C", "es_MX", "es_MX"], "1", "The race"),
        (["", "", "eu_ES"], "1", "The race"),
        (["", "", "estonian"], "1", "The race"),
        (["", "", "es_MX"], "1 --lang en", "Hint:  LAB_LANG=en last-ticket exercise 1"),
    ];

    for (locale, arguments, text) in cases {
        let variables = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().zip(locale);
        Run::capture(folder.command(arguments).envs(variables)).shows(SUCCESS, text);
    }
}

#[test]
fn a_task_says_how_to_get_its_starter_until_it_is_there() {
    let folder = Folder::new();
    folder
        .run("3")
        .shows(SUCCESS, "03-paused-holder.py is not in this folder")
        .shows(SUCCESS, "init --language python");
    folder.run("3 --language js --lang es").shows(SUCCESS, "exercise init --language javascript --lang es");

    folder.run("init --language node");
    let run = folder.run("3");
    run.shows(SUCCESS, "-- node 03-paused-holder.mjs");
    assert!(!run.stdout.contains("init"));
}

#[test]
fn a_program_that_was_started_by_its_path_prints_commands_that_work_in_any_folder() {
    let folder = Folder::new();
    let hint = |started_as: &str| Run::capture(folder.command("1").arg0(started_as));
    hint("last-ticket").shows(SUCCESS, "Hint:  last-ticket exercise 1");
    hint("/opt/bin/last-ticket").shows(SUCCESS, "Hint:  /opt/bin/last-ticket exercise 1");
    hint("/Ana's tools/last-ticket").shows(SUCCESS, r#"Hint:  "/Ana's tools/last-ticket" exercise 1"#);

    let here = folder.path(".").canonicalize().unwrap();
    hint("target/debug/last-ticket").shows(SUCCESS, &format!("{}/target/debug/last-ticket", here.display()));
}

#[test]
fn init_overwrites_nothing() {
    let folder = Folder::new();
    folder.write("01-race.py", "mine");
    folder.run("init --language Python").shows(SUCCESS, "kept  01-race.py").shows(SUCCESS, "wrote 02-");
    assert_eq!(folder.read("01-race.py"), "mine");

    folder.write("Cargo.toml", "mine");
    folder.run("init --language rust").shows(COULD_NOT_RUN, "another project");
    assert!(!folder.path("shop.rs").exists());
}

#[test]
fn a_wrong_command_line_gets_an_example() {
    let folder = Folder::new();
    for arguments in ["0", "8", "race", "--hint", "-- sh buy.sh"] {
        folder.run(arguments).shows(COULD_NOT_RUN, "from 1 to 7. Example");
    }
    folder.run("1 --watch").shows(COULD_NOT_RUN, "exercise 1 --watch -- python3");
    folder.run("init rust").shows(COULD_NOT_RUN, "init --language rust");
    folder.run("1 --timeout 0 -- true").shows(USAGE_ERROR, "such as 30s");
}

#[tokio::test]
async fn watch_judges_again_after_a_change() {
    let folder = Folder::new();
    folder.write("buy", ". ./helper.sh");
    folder.write("helper.sh", "exit 5");
    let mut command = tokio::process::Command::from(folder.command("1 --watch -- sh buy"));
    let _judge =
        command.stderr(File::create(folder.path("log")).unwrap()).kill_on_drop(true).spawn().unwrap();
    let wait_for_log = async |text: &str| {
        let is_logged = async || folder.read("log").contains(text).then_some(());
        testkit::eventually(DEADLINE, text, is_logged).await;
    };
    wait_for_log("status 5").await;

    // A source file in the folder changes.
    folder.write("helper.sh", "exit 6");
    wait_for_log("status 6").await;

    // A file that is named in the command changes.
    folder.write("buy", "exit 7");
    wait_for_log("status 7").await;
}
