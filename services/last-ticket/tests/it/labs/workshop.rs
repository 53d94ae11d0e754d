//! `last-ticket workshop`, as a learner uses it.

use std::fs;
use std::path::Path;

use exercises::plan::Part::{self, Exercise, Lab};
use exercises::plan::{SHORT, WHOLE};
use testkit::{DEADLINE, eventually};

use super::answer_first::{assert_answers_first, tables_in};
use super::learner::{Learner, folder};

pub(super) const STEPS: usize = WHOLE.len();
/// The number of steps that can be ticked off as done: all but the worksheet.
const TICKS: usize = STEPS - 1;
const PROGRESS: &str = "workshop-progress.txt";
const CTRL_C: &str = "\x03";
const END_OF_INPUT: &str = "\x04";
const ENDLESS: &str =
    "import os, time\nopen('pids', 'a').write(f'{os.getpid()} ')\nwhile True: time.sleep(1)";

/// Returns a part's step number in the whole plan.
pub(super) fn step(part: Part) -> usize {
    WHOLE.iter().position(|it| *it == part).unwrap() + 1
}

pub(super) fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap_or_default()
}

fn workshop_file(file: &str) -> String {
    fs::read_to_string(format!("{}/../../workshop/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Saves by renaming a temporary file, as many editors do.
pub(super) fn save(folder: &Path, file: &str, text: &str) {
    fs::write(folder.join(".new"), text).unwrap();
    fs::rename(folder.join(".new"), folder.join(file)).unwrap();
}

/// Saves the exercise's solution. The judge runs it hundreds of times, so it gets a fast-loading `shop.py`.
fn solve(folder: &Path, exercise: &str) {
    let quick_shop = workshop_file("exercises/tests/mutants/shop.py");
    fs::write(folder.join(".bin/shop.py"), quick_shop).unwrap();
    let solution = workshop_file(&format!("exercises/python/{exercise}-solution.py"));
    save(folder, &format!("{exercise}.py"), &format!("import sys; sys.path.insert(0, '.bin')\n{solution}"));
}

/// Completes the current lab, and goes to the next step. If the race did not occur, the lab must not be
/// marked done.
pub(super) async fn take_lab(learner: &mut Learner, folder: &Path, number: usize, guess: &str) -> String {
    let mut screen = learner.enters(guess, "").await;
    loop {
        assert!(tables_in(&screen) <= 1, "one table at a time:\n{screen}");
        let asks_again = screen.ends_with(") > ");
        if screen.ends_with("> ") && !asks_again {
            break;
        }
        screen = learner.enters(if asks_again { guess } else { "" }, "").await;
    }
    let screen = learner.scrollback.clone();
    assert_answers_first(&screen);
    // The second half of a lab can miss its effect after the guess was judged.
    let is_seen = !screen.contains("its effect") && !screen.contains("su efecto");
    assert!(!is_seen || screen.contains("Your guess was") || screen.contains("certaste"), "{screen}");
    if is_seen && number == 7 {
        let verdicts = screen.matches("Your guess was").chain(screen.matches("certaste"));
        assert_eq!(verdicts.count(), 2, "the second question waits for a guess, too:\n{screen}");
    }
    assert_eq!(read(folder, PROGRESS).contains(&format!("done: lab {number}\n")), is_seen, "{screen}");
    learner.enters(if is_seen { "" } else { "s" }, "").await
}

/// Goes from an empty folder to the third solved exercise, with a restart after each. Takes these labs, and
/// skips the others.
async fn walk(locale: &str, taken: &[usize], [question, lab, not_yet, solved]: [&str; 4]) {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    let mut learner = Learner::starts(folder, locale, &[]);
    learner.sees(question).await;
    learner.enters("a", "→ ·  1").await;
    let mut parts = WHOLE.iter();
    for (step, exercise, exit) in [
        (step(Exercise(1)), "01-race", "q\n"),
        (step(Exercise(2)), "02-released-early", CTRL_C),
        (step(Exercise(3)), "03-paused-holder", END_OF_INPUT),
    ] {
        let mut screen = learner.enters("", "").await;
        let mut guesses = ["C", "b", "2"].into_iter().cycle();
        while let (Some(Lab(number)), Some(guess)) = (parts.next(), guesses.next()) {
            assert!(screen.contains(&format!("{lab} {} ", self::step(Lab(*number)))), "{screen}");
            screen = match taken.contains(number) {
                true => take_lab(&mut learner, folder, *number, guess).await,
                false => learner.enters("s", "").await,
            };
        }
        assert!(screen.contains(not_yet), "{screen}");
        assert!(screen.contains(exercise), "{screen}");
        solve(folder, exercise);
        learner.sees(solved).await;
        learner.types(exit).await;
        learner.ends_with(0).await;
        learner = Learner::starts(folder, locale, &[]);
        let path = learner.sees("").await;
        assert!(path.contains(&format!("✓ {step:>2}")), "{path}");
        assert!(path.contains(&format!("→ · {:>2}", step + 1)), "{path}");
    }
}

#[thorough::only]
#[tokio::test]
async fn an_empty_folder_leads_to_the_third_solved_exercise_in_english() {
    walk("en_US.UTF-8", &[1, 2, 4], ["which language", "lab · step", "not yet:", "solved:"]).await;
}

#[thorough::only]
#[tokio::test]
async fn an_empty_folder_leads_to_the_third_solved_exercise_in_spanish() {
    walk("es_MX", &[5], ["qué lenguaje", "laboratorio · paso", "todavía no:", "resuelto:"]).await;
}

#[tokio::test]
async fn a_completed_lab_is_marked_done_and_a_skipped_step_is_not() {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    let heading = |step: usize| format!("paso {step} de {STEPS}");
    let mut learner = Learner::starts(folder, "es_MX", &[]);
    learner.sees("JavaScript (necesita node").await;
    assert!(learner.enters("d", "no está en la lista").await.contains("A, B o C"));
    learner.enters("js", &format!("0 de {TICKS}")).await;
    learner.enters(&(STEPS + 1).to_string(), "no tiene ese paso").await;
    learner.enters("Lab 12", "B. 98 €").await;
    learner.enters("x", "Escribe la letra").await;
    let next = take_lab(&mut learner, folder, 12, "b").await;
    assert!(next.contains(&heading(step(Lab(12)) + 1)), "{next}");
    learner.enters("l", "→").await;
    let exercise = learner.enters("ejercicio 5", "").await;
    assert!(exercise.contains("Instala Node.js"), "{exercise}");
    assert!(exercise.contains("--language"), "{exercise}");
    learner.enters("s", &heading(step(Exercise(5)) + 1)).await;
    learner.enters("<", &heading(step(Exercise(5)))).await;
    // The lab has no tick if its race did not happen. `take_lab` has checked that.
    let done = usize::from(read(folder, PROGRESS).contains("done: lab 12\n"));
    learner.enters("l", &format!("{done} de {TICKS}")).await;
    learner.enters_for_code(&format!("Paso {STEPS}"), &format!("pendientes: {}", TICKS - done)).await;
    assert!(read(folder, "mi-servicio.md").starts_with("# Hoja de trabajo"));
    learner.enters("", &heading(1)).await;

    assert!(Learner::starts(folder, "C", &[]).ends_with(3).await.contains("already running"));
}

#[tokio::test]
async fn the_list_and_the_headings_show_only_step_numbers() {
    let Some(folder) = folder() else { return };
    let mut learner = Learner::starts(folder.path(), "C", &["--language=py", "--plan=short"]);
    let list = learner.sees("").await;
    for (step, row) in (1..=SHORT.len()).zip(list.lines().skip(2)) {
        assert_eq!(row.matches(char::is_numeric).collect::<String>(), step.to_string(), "{list}");
    }
    assert!(learner.enters("4", "lab · step 4 of 8").await.starts_with("The lock that expired"));
    assert!(learner.enters("<", "exercise · step 3 of 8").await.contains("shop.lock(\"name\")"));
    learner.enters("l", "→ ·  3").await;
    learner.enters("lab 13", "lab · not in your plan").await;
    learner.enters("s", "step 4 of 8").await;
}

#[tokio::test]
async fn the_end_of_the_short_plan_leads_to_the_sql_repair_and_to_the_whole_plan() {
    let Some(folder) = folder() else { return };
    let ticks = SHORT.iter().map(|part| match part {
        Lab(number) => format!("done: lab {number}\n"),
        Exercise(number) => format!("done: exercise {number}\n"),
        Part::Worksheet => "at: worksheet\n".to_owned(),
    });
    save(folder.path(), PROGRESS, &ticks.collect::<String>());
    for (plan, words, command) in [
        ("--plan=short", "is done when its test says", "workshop --plan whole"),
        ("--plan=whole", "Your progress is saved", "workshop"),
    ] {
        let mut learner = Learner::starts(folder.path(), "C", &["--language=py", plan]);
        learner.sees("").await;
        learner.types("q\n").await;
        let printed = learner.ends_with(0).await.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(printed.contains(words), "{printed}");
        assert!(printed.ends_with(command), "{printed}");
    }
}

#[tokio::test]
async fn a_full_disk_leaves_no_partial_file() {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    // The workshop inherits this file size limit from the Python terminal wrapper. Only the progress file
    // fits.
    let limit = "import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))";
    save(folder, ".bin/sitecustomize.py", limit);
    save(folder, PROGRESS, "language: python\nat: worksheet\n");
    let variables = [("PYTHONPATH", ".bin"), ("PYTHONDONTWRITEBYTECODE", "1")];
    let mut learner = Learner::starts_in((80, 24), folder, &variables, &[]);
    learner.sees("").await;
    learner.types("\n").await;
    assert!(learner.ends_with(3).await.contains("cannot write its files"));
    assert!(!folder.join("sql-shop.py").exists());
}

#[tokio::test]
async fn an_old_runtime_is_named_before_the_first_step_and_blocks_nothing() {
    const OLD_NODE: &str = "#!/bin/sh\n[ $1 = --version ] && echo v12.22.6 || { echo SyntaxError; exit 1; }";
    for (lang, no_blame, not_yet) in
        [("en", "Your code is not the cause", "not yet:"), ("es", "La causa no es tu código", "todavía no:")]
    {
        let Some(folder) = folder() else { return };
        let install = |script: &str| {
            // Write from a subprocess. Otherwise another test's child could inherit the open file, and block
            // its execution.
            let mut sh = testkit::blocking_command("sh");
            sh.args(["-c", r#"echo "$0" >node && chmod +x node"#, script]);
            assert!(sh.current_dir(folder.path().join(".bin")).status().unwrap().success());
        };
        install(OLD_NODE);
        save(folder.path(), PROGRESS, "language: javascript\nplan: whole\nat: lab 1\n");
        let mut learner = Learner::starts_in((60, 14), folder.path(), &[], &["--lang", lang]);
        assert!(learner.sees("").await.contains("Node.js 12.22.6"));
        learner.enters("o", "A. Python").await;
        let note = learner.enters("b", "").await;
        learner.enters("", "→ ·  1").await;
        learner.enters("", "C. ").await;
        learner.enters("l", "→").await;
        let exercise = learner.enters("exercise 1", no_blame).await;
        for text in ["Node.js 12.22.6", "Node.js 18", "--language python", "docker compose run"] {
            assert!(note.contains(text), "{text}:\n{note}\n{exercise}");
            assert!(exercise.contains(text), "{text}:\n{note}\n{exercise}");
        }
        assert!(!exercise.contains("SyntaxError"), "{exercise}");
        install("#!/bin/sh\n");
        learner.enters("", not_yet).await;
    }
}

#[thorough::only]
#[tokio::test]
async fn saving_stops_an_endless_program_and_progress_follows_the_verdict() {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    let mut learner = starts_an_endless_program(folder).await;
    solve(folder, "01-race");
    learner.sees("solved:").await;
    programs_end(folder).await;
    let Lab(next) = WHOLE[step(Exercise(1))] else { panic!("a lab follows exercise 1") };
    assert!(read(folder, PROGRESS).ends_with(&format!("at: lab {next}\ndone: exercise 1\n")));

    save(folder, "01-race.py", "(");
    learner.sees("for your earlier solution").await;
    save(folder, "01-race.py", "");
    learner.sees("not yet:").await;
    assert!(read(folder, PROGRESS).ends_with("at: exercise 1\n"));
    for hint in ["Hint 1 of 3", "Hint 2 of 3", "Call `lock`"] {
        learner.enters("h", hint).await;
    }
    learner.enters("!", "shop.lock(\"gala\")").await;
    assert_eq!(read(folder, "01-race.py"), "");
}

#[thorough::only]
#[tokio::test]
async fn the_exercise_status_stays_at_the_bottom_of_the_screen() {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    let mut learner = starts_an_endless_program(folder).await;
    for (status, standing) in [(0, "✗ Not solved."), (1, "? Could not run.")] {
        save(folder, "01-race.py", &format!("print('line\\n' * 50); raise SystemExit({status})"));
        let screen = learner.sees(standing).await;
        assert!(screen.lines().nth_back(1).unwrap().starts_with(standing), "{screen}");
    }
    save(folder, "01-race.py", "import shop\nwhile True: shop.read()");
    assert!(!learner.sees("? Unknown.").await.contains("earlier solution"));
    assert!(!read(folder, PROGRESS).contains("done:"));
    fs::remove_file(folder.join("01-race.py")).unwrap();
    learner.sees("01-race.py is missing. Press Enter").await;
    // The key for the hint arrives while the judge runs.
    learner.types("\nh\n").await;
    assert!(learner.sees("Hint 1 of 3").await.contains("2 tickets for 1 seat"));
}

#[tokio::test]
async fn every_way_to_quit_stops_the_learners_programs() {
    for keys in [Some("q\n"), Some(CTRL_C), Some(END_OF_INPUT), None] {
        let Some(folder) = folder() else { return };
        let mut learner = starts_an_endless_program(folder.path()).await;
        if let Some(keys) = keys {
            learner.types(keys).await;
            assert!(learner.ends_with(0).await.contains("Your progress is saved"));
        } else {
            drop(learner);
        }
        programs_end(folder.path()).await;
        assert!(!read(folder.path(), PROGRESS).contains("done"));
    }
}

async fn starts_an_endless_program(folder: &Path) -> Learner {
    save(folder, "01-race.py", ENDLESS);
    let mut learner = Learner::starts(folder, "C", &["--language", "python"]);
    learner.sees("start step 1").await;
    learner.types(&format!("{}\n", step(Exercise(1)))).await;
    eventually(DEADLINE, "a program", async || read(folder, "pids").contains(' ').then_some(())).await;
    learner
}

async fn programs_end(folder: &Path) {
    for pid in read(folder, "pids").split_whitespace() {
        let pid = pid.parse().unwrap();
        eventually(DEADLINE, "the end of the program", async || testkit::has_ended(pid).then_some(())).await;
    }
}

#[tokio::test]
async fn a_damaged_progress_file_loses_no_code_and_no_readable_line() {
    let Some(folder) = folder() else { return };
    let (folder, damaged) = (folder.path(), b"langu\xff\0\ndone: lab 2\nat: exercise 1\ndone: exer");
    fs::write(folder.join(PROGRESS), damaged).unwrap();
    save(folder, "01-race.py", "# mine");
    let mut learner = Learner::starts(folder, "C", &[]);
    learner.sees("was damaged").await;
    learner.types("\n").await;
    learner.sees("which language").await;
    learner.enters("1", &format!("✓ {:>2}", step(Lab(2)))).await;
    learner.enters("", "not yet:").await;
    assert_eq!(read(folder, "01-race.py"), "# mine");
    assert_eq!(fs::read(folder.join("workshop-progress.damaged.txt")).unwrap(), damaged);
}

#[thorough::only]
#[tokio::test]
async fn among_other_files_the_workshop_has_its_own_folder_and_remembers_the_flags() {
    let Some(folder) = folder() else { return };
    let folder = folder.path();
    save(folder, "my-workshop", "a file is in the way");
    assert!(Learner::starts(folder, "C", &[]).ends_with(3).await.contains("cannot write its files"));

    fs::rename(folder.join("my-workshop"), folder.join("shop.py")).unwrap();
    let mut learner = Learner::starts(folder, "C", &["--lang=es", "--language=py", "--plan=short"]);
    learner.sees("").await;
    learner.enters("ejercicio 1", "Abre my-workshop/01-race.py").await;
    assert!(without_a_terminal(folder).contains(&format!("0 de {}", SHORT.len() - 1)));
}

#[test]
fn without_a_terminal_the_workshop_prints_the_path_and_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let printed = without_a_terminal(folder.path());
    assert!(printed.contains(&format!("0 of {TICKS}")), "{printed}");
    assert!(printed.ends_with(" lab 1\n"), "{printed}");
    assert!(!printed.contains('\x1b'), "{printed}");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

fn without_a_terminal(folder: &Path) -> String {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));
    let run = command.arg("workshop").env_remove("PATH").current_dir(folder).output().unwrap();
    assert!(run.status.success(), "{run:?}");
    String::from_utf8(run.stdout).unwrap()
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
