//! The list, `init`, tasks, hints and `--watch`.

use std::fs::File;
use std::os::unix::process::CommandExt as _;

use clap::CommandFactory as _;
use testkit::DEADLINE;

use crate::support::{Folder, Run};

#[test]
fn each_flag_has_help_and_a_variable() {
    testkit::check_flags(exercises::ExerciseArgs::command());
}

#[thorough::only]
#[test]
fn texts_and_starters_exist_in_both_languages() {
    for (lang, title, hint, comment, foreign) in [
        ("en", "The paused holder", "a fencing token", "# Waits for the lock", "bloqueo"),
        ("es", "El titular en pausa", "un fencing token", "# Espera el bloqueo", " the "),
    ] {
        let folder = Folder::new();
        let run = |arguments| folder.run(&format!("{arguments} --lang {lang}"));
        run("").shows(0, &format!("3  {title}"));
        run("03").shows(0, title).shows(0, "-- python3 03-paused-holder.py");
        run("3 --hint-step 3").shows(0, hint);
        run("init").shows(0, "07-two-locks.py");
        assert!(folder.read("03-paused-holder.py").contains(title));
        assert!(folder.read("shop.py").contains(comment));
        assert!(!folder.read("shop.py").contains(foreign));
    }
}

#[test]
fn each_hint_leads_to_the_next_and_only_the_last_names_calls() {
    let folder = Folder::new();
    for (number, lang) in (1..=7).flat_map(|number| [(number, "en"), (number, "es")]) {
        for flags in ["--hint", "--hint-step 2", "--hint-step 3", "--solution"].windows(2) {
            let run = folder.run(&format!("{number} {} --lang {lang}", flags[0]));
            run.shows(0, &format!("exercise {number} {}", flags[1]));
            assert!(flags[1] == "--solution" || !run.out.contains('`'), "{run:?}");
        }
    }
    folder.run("1 --hint-step 4").shows(2, "1..=3");
}

#[test]
fn the_locale_chooses_the_language_unless_the_learner_does() {
    let folder = Folder::new();
    for (locale, arguments, text) in [
        (["", "", "es_MX"], "1", "La carrera"),
        (["", "es", "en_US.UTF-8"], "1", "La carrera"),
        (["es_ES.UTF-8@euro", "C", "C"], "1", "La carrera"),
        (["C", "es_MX", "es_MX"], "1", "The race"),
        (["", "", "eu_ES"], "1", "The race"),
        (["", "", "estonian"], "1", "The race"),
        (["", "", "es_MX"], "1 --lang en", "Hint:  LAB_LANG=en last-ticket exercise 1"),
    ] {
        let variables = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().zip(locale);
        Run::of(folder.command(arguments).envs(variables)).shows(0, text);
    }
}

#[test]
fn a_task_says_how_to_get_its_starter_until_it_is_there() {
    let folder = Folder::new();
    folder.run("3").shows(0, "03-paused-holder.py is not in this folder").shows(0, "init --language python");
    folder.run("3 --language js --lang es").shows(0, "exercise init --language javascript --lang es");
    folder.run("init --language node");
    assert!(!folder.run("3").shows(0, "-- node 03-paused-holder.mjs").out.contains("init"));
}

#[test]
fn a_program_that_was_started_by_its_path_prints_commands_that_work_in_any_folder() {
    let folder = Folder::new();
    let hint = |started_as: &str| Run::of(folder.command("1").arg0(started_as));
    hint("last-ticket").shows(0, "Hint:  last-ticket exercise 1");
    hint("/opt/bin/last-ticket").shows(0, "Hint:  /opt/bin/last-ticket exercise 1");
    hint("/Ana's tools/last-ticket").shows(0, r"Hint:  '/Ana'\''s tools/last-ticket' exercise 1");
    let here = folder.path(".").canonicalize().unwrap();
    hint("target/debug/last-ticket").shows(0, &format!("{}/target/debug/last-ticket", here.display()));
}

#[test]
fn init_overwrites_nothing() {
    let folder = Folder::new();
    folder.write("01-race.py", "mine");
    folder.run("init --language Python").shows(0, "kept  01-race.py").shows(0, "wrote 02-");
    assert_eq!(folder.read("01-race.py"), "mine");

    folder.write("Cargo.toml", "mine");
    folder.run("init --language rust").shows(3, "another project");
    assert!(!folder.path("shop.rs").exists());
}

#[test]
fn a_wrong_command_line_gets_an_example() {
    let folder = Folder::new();
    for arguments in ["0", "8", "race", "--hint", "-- sh buy.sh"] {
        folder.run(arguments).shows(3, "from 1 to 7. Example");
    }
    folder.run("1 --watch").shows(3, "exercise 1 --watch -- python3");
    folder.run("init rust").shows(3, "init --language rust");
    folder.run("1 --timeout 0 -- true").shows(2, "such as 30s");
}

#[tokio::test]
async fn watch_judges_again_after_a_change() {
    let folder = Folder::new();
    folder.write("buy", ". ./helper.sh");
    folder.write("helper.sh", "exit 5");
    let mut command = tokio::process::Command::from(folder.command("1 --watch -- sh buy"));
    let _judge =
        command.stderr(File::create(folder.path("log")).unwrap()).kill_on_drop(true).spawn().unwrap();
    let shows = async |text: &str| {
        let look = async || folder.read("log").contains(text).then_some(());
        testkit::eventually(DEADLINE, text, look).await;
    };
    shows("status 5").await;
    folder.write("helper.sh", "exit 6");
    shows("status 6").await;
    folder.write("buy", "exit 7");
    shows("status 7").await;
}
