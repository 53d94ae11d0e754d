//! `last-ticket workshop`, as a learner uses it.
//!
//! The workshop leads through a plan of steps: labs, in which the learner guesses an experiment's outcome,
//! and coding exercises, which a judge checks on each save. The tests use these keys: `l` lists the steps,
//! `s` skips one, `<` goes back, `h` gives a hint, `!` shows the solution, and `q` quits. In the list, `→`
//! marks the selected step, `✓` a finished one, and `·` an open one.

use std::fs;
use std::path::Path;

use exercises::plan::Part::{self, Exercise, Lab};
use exercises::plan::{SHORT, WHOLE};
use testkit::{DEADLINE, eventually};

use super::answer_first::{assert_answers_first, count_tables};
use super::learner::{Learner, PANEL_SIZE, STANDARD_SIZE, learner_folder};
use super::{EXIT_COULD_NOT_RUN, collapse_whitespace};

pub(super) const STEPS: usize = WHOLE.len();
/// The final step, the worksheet, is never marked done.
const MARKABLE_STEPS: usize = STEPS - 1;
const PROGRESS_FILE: &str = "workshop-progress.txt";
const CTRL_C: &str = "\x03";
const END_OF_INPUT: &str = "\x04";
/// A Python program that appends its PID to the file `pids`, and never exits.
const ENDLESS_PROGRAM: &str =
    "import os, time\nopen('pids', 'a').write(f'{os.getpid()} ')\nwhile True: time.sleep(1)";

/// Returns a part's step number in the whole plan.
pub(super) fn step(part: Part) -> usize {
    WHOLE.iter().position(|candidate| *candidate == part).unwrap() + 1
}

/// Reads a file, or returns an empty string if that fails.
pub(super) fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap_or_default()
}

pub(super) fn workshop_file(file: &str) -> String {
    fs::read_to_string(format!("{}/../../workshop/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Saves by renaming a temporary file, as many editors do.
pub(super) fn save(folder: &Path, file: &str, text: &str) {
    fs::write(folder.join(".new"), text).unwrap();
    fs::rename(folder.join(".new"), folder.join(file)).unwrap();
}

/// Saves the exercise's solution. The judge runs it hundreds of times, so it imports a lighter `shop.py`.
fn solve(folder: &Path, exercise: &str) {
    let quick_shop = workshop_file("exercises/tests/mutants/shop.py");
    fs::write(folder.join(".bin/shop.py"), quick_shop).unwrap();
    let solution = workshop_file(&format!("exercises/python/{exercise}-solution.py"));
    save(folder, &format!("{exercise}.py"), &format!("import sys; sys.path.insert(0, '.bin')\n{solution}"));
}

/// Completes the current lab, and goes to the next step. If the race did not occur, the lab must not be
/// marked done.
pub(super) async fn take_lab(learner: &mut Learner, folder: &Path, number: usize, guess: &str) -> String {
    // Press Enter at each pause, and answer each further question, until the workshop's own prompt appears.
    let mut screen = learner.enter(guess, "").await;
    loop {
        assert!(count_tables(&screen) <= 1, "one table at a time:\n{screen}");
        let asks_again = screen.ends_with(") > ");
        if screen.ends_with("> ") && !asks_again {
            break;
        }
        screen = learner.enter(if asks_again { guess } else { "" }, "").await;
    }

    let screen = learner.scrollback.clone();
    assert_answers_first(&screen);
    // The second half of a lab can miss its effect after the guess was judged.
    let showed_effect = !screen.contains("its effect") && !screen.contains("su efecto");
    // "certaste" matches both "Acertaste" and "No acertaste".
    let is_guess_judged = screen.contains("Your guess was") || screen.contains("certaste");
    assert!(!showed_effect || is_guess_judged, "{screen}");
    if showed_effect && number == 7 {
        let verdicts = screen.matches("Your guess was").chain(screen.matches("certaste"));
        assert_eq!(verdicts.count(), 2, "the second question waits for a guess, too:\n{screen}");
    }

    assert_eq!(
        read(folder, PROGRESS_FILE).contains(&format!("done: lab {number}\n")),
        showed_effect,
        "{screen}"
    );
    learner.enter(if showed_effect { "" } else { "s" }, "").await
}

/// The texts by which [`solve_three_exercises`] recognizes the screens in one language.
struct Phrases {
    language_question: &'static str,
    lab_heading: &'static str,
    not_yet: &'static str,
    solved: &'static str,
}

/// Goes from an empty folder to the third solved exercise, with a restart after each. Takes these labs, and
/// skips the others.
async fn solve_three_exercises(locale: &str, labs_to_take: &[usize], phrases: Phrases) {
    let Phrases { language_question, lab_heading, not_yet, solved } = phrases;
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    let mut learner = Learner::start(folder, locale, &[]);
    learner.wait_for(language_question).await;
    learner.enter("a", "→ ·  1").await;
    let mut parts = WHOLE.iter();

    // Each exercise's step number and file name, and the keys that quit afterwards.
    for (step, exercise, quit_keys) in [
        (step(Exercise(1)), "01-race", "q\n"),
        (step(Exercise(2)), "02-released-early", CTRL_C),
        (step(Exercise(3)), "03-paused-holder", END_OF_INPUT),
    ] {
        // Take or skip the labs before the exercise.
        let mut screen = learner.enter("", "").await;
        let mut guesses = ["C", "b", "2"].into_iter().cycle();
        while let Some(Lab(number)) = parts.next() {
            let guess = guesses.next().unwrap();
            assert!(screen.contains(&format!("{lab_heading} {} ", self::step(Lab(*number)))), "{screen}");
            screen = if labs_to_take.contains(number) {
                take_lab(&mut learner, folder, *number, guess).await
            } else {
                learner.enter("s", "").await
            };
        }

        assert!(screen.contains(not_yet), "{screen}");
        assert!(screen.contains(exercise), "{screen}");
        solve(folder, exercise);
        learner.wait_for(solved).await;

        // After a restart, the exercise is ticked off, and the next step is selected.
        learner.send_keys(quit_keys).await;
        learner.wait_for_exit(0).await;
        learner = Learner::start(folder, locale, &[]);
        let list = learner.wait_for_prompt().await;
        assert!(list.contains(&format!("✓ {step:>2}")), "{list}");
        assert!(list.contains(&format!("→ · {:>2}", step + 1)), "{list}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_empty_folder_leads_to_the_third_solved_exercise_in_english() {
    let phrases = Phrases {
        language_question: "which language",
        lab_heading: "lab · step",
        not_yet: "not yet:",
        solved: "solved:",
    };
    solve_three_exercises("en_US.UTF-8", &[1, 2, 4], phrases).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_empty_folder_leads_to_the_third_solved_exercise_in_spanish() {
    let phrases = Phrases {
        language_question: "qué lenguaje",
        lab_heading: "laboratorio · paso",
        not_yet: "todavía no:",
        solved: "resuelto:",
    };
    solve_three_exercises("es_MX", &[5], phrases).await;
}

#[tokio::test]
async fn a_completed_lab_is_marked_done_and_a_skipped_step_is_not() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    let heading = |step: usize| format!("paso {step} de {STEPS}");
    let mut learner = Learner::start(folder, "es_MX", &[]);
    learner.wait_for("JavaScript (necesita node").await;
    assert!(learner.enter("d", "no está en la lista").await.contains("A, B o C"));
    learner.enter("js", &format!("0 de {MARKABLE_STEPS}")).await;
    learner.enter(&(STEPS + 1).to_string(), "no tiene ese paso").await;

    // Complete a lab.
    learner.enter("Lab 12", "B. 98 €").await;
    learner.enter("x", "Escribe la letra").await;
    let next = take_lab(&mut learner, folder, 12, "b").await;
    assert!(next.contains(&heading(step(Lab(12)) + 1)), "{next}");

    // Skip an exercise, and go back to it.
    learner.enter("l", "→").await;
    let exercise = learner.enter("ejercicio 5", "").await;
    assert!(exercise.contains("Instala Node.js"), "{exercise}");
    assert!(exercise.contains("--language"), "{exercise}");
    learner.enter("s", &heading(step(Exercise(5)) + 1)).await;
    learner.enter("<", &heading(step(Exercise(5)))).await;

    // The lab has no tick if its race did not happen. `take_lab` has checked that.
    let done = if read(folder, PROGRESS_FILE).contains("done: lab 12\n") { 1 } else { 0 };
    learner.enter("l", &format!("{done} de {MARKABLE_STEPS}")).await;
    learner.enter_for_code(&format!("Paso {STEPS}"), &format!("pendientes: {}", MARKABLE_STEPS - done)).await;
    assert!(read(folder, "mi-servicio.md").starts_with("# Hoja de trabajo"));
    learner.enter("", &heading(1)).await;

    // A second workshop cannot use the same folder.
    assert!(
        Learner::start(folder, "C", &[]).wait_for_exit(EXIT_COULD_NOT_RUN).await.contains("already running")
    );
}

#[tokio::test]
async fn the_list_and_the_headings_show_only_step_numbers() {
    let Some(folder) = learner_folder() else { return };
    let mut learner = Learner::start(folder.path(), "C", &["--language=py", "--plan=short"]);
    let list = learner.wait_for_prompt().await;
    for (step, row) in (1..=SHORT.len()).zip(list.lines().skip(2)) {
        assert_eq!(row.matches(char::is_numeric).collect::<String>(), step.to_string(), "{list}");
    }
    assert!(learner.enter("4", "lab · step 4 of 8").await.starts_with("The lock that expired"));
    assert!(learner.enter("<", "exercise · step 3 of 8").await.contains("shop.lock(\"name\")"));
    learner.enter("l", "→ ·  3").await;
    learner.enter("lab 13", "lab · not in your plan").await;
    learner.enter("s", "step 4 of 8").await;
}

#[tokio::test]
async fn the_end_of_the_short_plan_leads_to_the_sql_repair_and_to_the_whole_plan() {
    let Some(folder) = learner_folder() else { return };
    let ticks = SHORT.iter().map(|part| match part {
        Lab(number) => format!("done: lab {number}\n"),
        Exercise(number) => format!("done: exercise {number}\n"),
        Part::Worksheet => "at: worksheet\n".to_owned(),
    });
    save(folder.path(), PROGRESS_FILE, &ticks.collect::<String>());

    // The plan, a part of its parting message, and the command with which that message ends.
    for (plan, text, command) in [
        ("--plan=short", "is done when its test says", "workshop --plan whole"),
        ("--plan=whole", "Your progress is saved", "workshop"),
    ] {
        let mut learner = Learner::start(folder.path(), "C", &["--language=py", plan]);
        learner.wait_for_prompt().await;
        learner.send_keys("q\n").await;
        let printed = collapse_whitespace(&learner.wait_for_exit(0).await);
        assert!(printed.contains(text), "{printed}");
        assert!(printed.ends_with(command), "{printed}");
    }
}

#[tokio::test]
async fn a_full_disk_leaves_no_partial_file() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    // The workshop inherits this file size limit from the Python terminal wrapper. Only the progress file
    // fits.
    let limit = "import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))";
    save(folder, ".bin/sitecustomize.py", limit);
    save(folder, PROGRESS_FILE, "language: python\nat: worksheet\n");
    let variables = [("PYTHONPATH", ".bin"), ("PYTHONDONTWRITEBYTECODE", "1")];
    let mut learner = Learner::start_in(STANDARD_SIZE, folder, &variables, &[]);
    learner.wait_for_prompt().await;
    learner.send_keys("\n").await;
    assert!(learner.wait_for_exit(EXIT_COULD_NOT_RUN).await.contains("cannot write its files"));
    assert!(!folder.join("sql-shop.py").exists());
}

#[tokio::test]
async fn an_old_runtime_is_named_before_the_first_step_and_blocks_nothing() {
    const OLD_NODE: &str = "#!/bin/sh\n[ $1 = --version ] && echo v12.22.6 || { echo SyntaxError; exit 1; }";
    for (lang, no_blame, not_yet) in
        [("en", "Your code is not the cause", "not yet:"), ("es", "La causa no es tu código", "todavía no:")]
    {
        let Some(folder) = learner_folder() else { return };
        let install = |script: &str| {
            // Write from a subprocess. Otherwise another test's child could inherit the open file, and block
            // its execution.
            let mut sh = testkit::blocking_command("sh");
            sh.args(["-c", r#"echo "$0" >node && chmod +x node"#, script]);
            assert!(sh.current_dir(folder.path().join(".bin")).status().unwrap().success());
        };

        install(OLD_NODE);
        save(folder.path(), PROGRESS_FILE, "language: javascript\nplan: whole\nat: lab 1\n");
        let mut learner = Learner::start_in(PANEL_SIZE, folder.path(), &[], &["--lang", lang]);
        assert!(learner.wait_for_prompt().await.contains("Node.js 12.22.6"));
        learner.enter("o", "A. Python").await;
        let note = learner.enter("b", "").await;
        learner.enter("", "→ ·  1").await;
        learner.enter("", "C. ").await;
        learner.enter("l", "→").await;

        let exercise = learner.enter("exercise 1", no_blame).await;
        for text in ["Node.js 12.22.6", "Node.js 26", "--language python", "docker compose run"] {
            assert!(note.contains(text), "{text}:\n{note}\n{exercise}");
            assert!(exercise.contains(text), "{text}:\n{note}\n{exercise}");
        }
        assert!(!exercise.contains("SyntaxError"), "{exercise}");

        // With another `node`, the exercise is judged without a restart.
        install("#!/bin/sh\n");
        learner.enter("", not_yet).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn saving_stops_an_endless_program_and_progress_follows_the_verdict() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    let mut learner = start_endless_program(folder).await;
    solve(folder, "01-race");
    learner.wait_for("solved:").await;
    wait_for_programs_to_exit(folder).await;
    // Steps count from 1, so a step's number is the index of the next one.
    let Lab(next) = WHOLE[step(Exercise(1))] else { panic!("a lab follows exercise 1") };
    assert!(read(folder, PROGRESS_FILE).ends_with(&format!("at: lab {next}\ndone: exercise 1\n")));

    // The exercise stays done if the code cannot run, but not if the solution is wrong.
    save(folder, "01-race.py", "(");
    learner.wait_for("for your earlier solution").await;
    save(folder, "01-race.py", "");
    learner.wait_for("not yet:").await;
    assert!(read(folder, PROGRESS_FILE).ends_with("at: exercise 1\n"));

    // Neither the hints nor the solution change the learner's file.
    for hint in ["Hint 1 of 3", "Hint 2 of 3", "Call `lock`"] {
        learner.enter("h", hint).await;
    }
    learner.enter("!", "shop.lock(\"gala\")").await;
    assert_eq!(read(folder, "01-race.py"), "");
}

#[tokio::test]
#[ignore = "slow"]
async fn the_exercise_status_stays_at_the_bottom_of_the_screen() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    let mut learner = start_endless_program(folder).await;
    for (status, status_line) in [(0, "✗ Not solved."), (1, "? Could not run.")] {
        save(folder, "01-race.py", &format!("print('line\\n' * 50); raise SystemExit({status})"));
        let screen = learner.wait_for(status_line).await;
        assert!(screen.lines().nth_back(1).unwrap().starts_with(status_line), "{screen}");
    }

    save(folder, "01-race.py", "import shop\nwhile True: shop.read()");
    assert!(!learner.wait_for("? Unknown.").await.contains("earlier solution"));
    assert!(!read(folder, PROGRESS_FILE).contains("done:"));

    fs::remove_file(folder.join("01-race.py")).unwrap();
    learner.wait_for("01-race.py is missing. Press Enter").await;
    // The key for the hint arrives while the judge runs.
    learner.send_keys("\nh\n").await;
    assert!(learner.wait_for("Hint 1 of 3").await.contains("2 tickets for 1 seat"));
}

#[tokio::test]
async fn every_way_to_quit_stops_the_learners_programs() {
    // `None` stands for closing the terminal.
    for keys in [Some("q\n"), Some(CTRL_C), Some(END_OF_INPUT), None] {
        let Some(folder) = learner_folder() else { return };
        let mut learner = start_endless_program(folder.path()).await;
        if let Some(keys) = keys {
            learner.send_keys(keys).await;
            assert!(learner.wait_for_exit(0).await.contains("Your progress is saved"));
        } else {
            drop(learner);
        }
        wait_for_programs_to_exit(folder.path()).await;
        assert!(!read(folder.path(), PROGRESS_FILE).contains("done"));
    }
}

/// Opens exercise 1 with [`ENDLESS_PROGRAM`] as its solution, and waits until the judge runs it.
async fn start_endless_program(folder: &Path) -> Learner {
    save(folder, "01-race.py", ENDLESS_PROGRAM);
    let mut learner = Learner::start(folder, "C", &["--language", "python"]);
    learner.wait_for("start step 1").await;
    learner.send_keys(&format!("{}\n", step(Exercise(1)))).await;
    eventually(DEADLINE, "a program", async || read(folder, "pids").contains(' ').then_some(())).await;
    learner
}

async fn wait_for_programs_to_exit(folder: &Path) {
    for pid in read(folder, "pids").split_whitespace() {
        let pid = pid.parse().unwrap();
        eventually(DEADLINE, "the end of the program", async || testkit::has_ended(pid).then_some(())).await;
    }
}

#[tokio::test]
async fn a_damaged_progress_file_loses_no_code_and_no_readable_line() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    let damaged = b"langu\xff\0\ndone: lab 2\nat: exercise 1\ndone: exer";
    fs::write(folder.join(PROGRESS_FILE), damaged).unwrap();
    save(folder, "01-race.py", "# mine");
    let mut learner = Learner::start(folder, "C", &[]);
    learner.wait_for("was damaged").await;
    learner.send_keys("\n").await;
    learner.wait_for("which language").await;
    learner.enter("1", &format!("✓ {:>2}", step(Lab(2)))).await;
    learner.enter("", "not yet:").await;

    assert_eq!(read(folder, "01-race.py"), "# mine");
    assert_eq!(fs::read(folder.join("workshop-progress.damaged.txt")).unwrap(), damaged);
}

#[tokio::test]
#[ignore = "slow"]
async fn among_other_files_the_workshop_has_its_own_folder_and_remembers_the_flags() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    save(folder, "my-workshop", "a file is in the way");
    assert!(
        Learner::start(folder, "C", &[])
            .wait_for_exit(EXIT_COULD_NOT_RUN)
            .await
            .contains("cannot write its files")
    );

    fs::rename(folder.join("my-workshop"), folder.join("shop.py")).unwrap();
    let mut learner = Learner::start(folder, "C", &["--lang=es", "--language=py", "--plan=short"]);
    learner.wait_for_prompt().await;
    learner.enter("ejercicio 1", "Abre my-workshop/01-race.py").await;
    assert!(run_without_terminal(folder).contains(&format!("0 de {}", SHORT.len() - 1)));
}

#[test]
fn without_a_terminal_the_workshop_prints_the_path_and_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let printed = run_without_terminal(folder.path());
    assert!(printed.contains(&format!("0 of {MARKABLE_STEPS}")), "{printed}");
    assert!(printed.ends_with(" lab 1\n"), "{printed}");
    assert!(!printed.contains('\x1b'), "{printed}");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

fn run_without_terminal(folder: &Path) -> String {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));
    let output = command.arg("workshop").env_remove("PATH").current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_workshop_readmes_and_the_manual_have_the_same_install_command() {
    let install_lines = |page: &str| -> Vec<String> {
        workshop_file(page).lines().filter(|line| line.contains("cargo install")).map(Into::into).collect()
    };
    for page in ["README.md", "LEEME.md"] {
        assert_eq!(install_lines(page), install_lines("../docs/install.md"), "{page}");
    }
}
