//! The workshop in an editor's small terminal panel, and under Docker Compose. [`Learner::enter`] checks
//! that each screen fits.
//!
//! The tests use these keys: `l` lists the steps, `m` shows more, `h` gives a hint, `!` shows the solution,
//! and `q` quits.

use std::fs::{self, File};
use std::time::Duration;

use exercises::plan::{self, Part::Exercise};
use exercises::{Lang, Language, Task};

use super::answer_first::assert_answers_first;
use super::learner::{Learner, PANEL_SIZE, learner_folder};
use super::workshop::{STEPS, read, save, step, take_lab};

/// How many steps of the list the panel shows at once.
const STEPS_IN_PANEL: usize = 11;
const IN_COMPOSE: (&str, &str) = ("WORKSHOP_IN_COMPOSE", "true");

#[tokio::test]
async fn the_first_screen_gives_the_length_of_the_plan() {
    for (flags, length) in [
        (["--lang=en", "--plan=whole"], "four hours, or 90 minutes with --plan short."),
        (["--lang=es", "--plan=whole"], "cuatro horas, o 90 minutos con --plan short."),
        (["--lang=en", "--plan=short"], "You need 90 minutes."),
    ] {
        let Some(folder) = learner_folder() else { return };
        let screen = Learner::start_in(PANEL_SIZE, folder.path(), &[], &flags).wait_for("A. Python").await;
        assert!(screen.contains(length), "{screen}");
        assert!(!screen.contains("[m]"), "{screen}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn each_question_verdict_and_hint_fits_a_panel() {
    for (lang, flag, not_yet, hint) in
        [(Lang::En, "--lang=en", "not yet:", "Hint"), (Lang::Es, "--lang=es", "todavía no:", "Pista")]
    {
        let Some(folder) = learner_folder() else { return };
        let mut learner = Learner::start_in(PANEL_SIZE, folder.path(), &[], &[flag]);
        learner.wait_for("A. Python").await;

        // Page through the list of steps.
        let list = learner.enter("a", "→ ·  1").await;
        assert!(list.lines().nth(2).unwrap().contains("·  2"));
        for _ in 2..STEPS.div_ceil(STEPS_IN_PANEL) {
            learner.enter("m", "").await;
        }
        learner.enter("m", &format!("· {STEPS}")).await;

        // Each lab's question fits without a second page.
        for lab in plan::labs() {
            let question = learner.enter(&format!("lab {lab}"), "B. ").await;
            assert!(!question.contains("[m]"), "{question}");
            learner.enter("l", "→").await;
        }

        // An exercise's verdict stays visible beside each of its three hints.
        for exercise in if testkit::is_thorough() { 1..=7 } else { 2..=2 } {
            learner.enter(&format!("exercise {exercise}"), not_yet).await;
            for step in 1..=3 {
                assert!(learner.enter("h", &format!("{hint} {step}")).await.contains(not_yet));
            }
            learner.enter("m", &format!("{hint} 3")).await;
            let screen = learner.enter_for_code("!", "import shop").await;
            // If a comment were wrapped, its second line would be a syntax error in the learner's copy.
            let solution = Task::new(exercise, Language::Python, lang, Duration::ZERO).solution();
            for comment in screen.lines().filter(|line| line.starts_with("    #")) {
                assert!(solution.lines().any(|line| line == comment), "{screen}");
            }
            learner.enter("l", "→").await;
        }

        // The last step is the SQL repair.
        learner.enter_for_code(&STEPS.to_string(), "python3 sql-shop.py").await;
        learner.enter_for_code("m", ".md").await;
        for step in 1..=3 {
            learner.enter_for_code("h", &format!("{hint} {step}")).await;
        }
        learner.enter_for_code("!", "return None").await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_long_lab_pauses_before_its_text_scrolls_out_of_view() {
    let Some(folder) = learner_folder() else { return };
    let mut learner = Learner::start_in(PANEL_SIZE, folder.path(), &[], &["--lang=es", "--language=py"]);
    learner.wait_for_prompt().await;
    for lab in [1, 5, 7] {
        learner.enter(&format!("lab {lab}"), "").await;
        take_lab(&mut learner, folder.path(), lab, "c").await;
        learner.enter("l", "").await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn lab_4_sells_nothing_until_the_learner_has_had_time_to_open_its_page() {
    let Some(folder) = learner_folder() else { return };
    let mut learner = Learner::start_in(PANEL_SIZE, folder.path(), &[], &["--language=py"]);
    learner.wait_for_prompt().await;
    learner.enter("lab 4", "B. ").await;

    let screen = learner.enter("b", "Press Enter to start the sale.").await;
    assert!(screen.contains("/explore"), "{screen}");
    assert!(!screen.contains("the cut"), "{screen}");
    learner.send_keys("q\n").await;
    learner.wait_for_exit(0).await;
}

#[tokio::test]
async fn a_hint_stays_after_a_save_that_changes_neither_time_nor_size() {
    let Some(folder) = learner_folder() else { return };
    let file = folder.path().join("01-race.py");
    let replacement = folder.path().join(".new");
    fs::write(&file, "print('one')").unwrap();
    let mut learner = Learner::start_in(PANEL_SIZE, folder.path(), &[], &["--language=py"]);
    learner.wait_for_prompt().await;
    learner.enter(&step(Exercise(1)).to_string(), "| one").await;
    learner.enter("h", "Hint 1 of 3").await;

    // Replace the file with one of the same size and modification time.
    fs::write(&replacement, "print('two')").unwrap();
    File::open(&replacement).unwrap().set_modified(file.metadata().unwrap().modified().unwrap()).unwrap();
    fs::rename(replacement, file).unwrap();
    assert!(learner.wait_for("| two").await.contains("Hint 1 of 3"));
    learner.enter("", "Hint 1 of 3").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn under_compose_the_paths_and_commands_are_those_of_the_host() {
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    save(folder, "desktop.ini", "");
    let mut learner = Learner::start_in(PANEL_SIZE, folder, &[IN_COMPOSE], &["--language=rust"]);
    let greeting = learner.wait_for("Type A or B").await;
    assert!(greeting.contains("\n  my-workshop\n"), "{greeting}");
    assert!(!greeting.contains("Rust"), "{greeting}");

    learner.enter("a", "").await;
    learner.enter(&step(Exercise(1)).to_string(), "Edit my-workshop/01-race.py").await;
    assert!(read(folder, "01-race.py").contains("Check: docker compose run --rm workshop exercise 1 --"));

    learner.enter("l", "").await;
    learner.enter_for_code(&STEPS.to_string(), "my-workshop/sql-shop.py").await;
    learner.enter_for_code("m", "my-workshop/my-service.md").await;
    assert!(read(folder, "my-service.md").contains("\ndocker compose run --rm workshop loadtest race"));
    learner.send_keys("q\n").await;
    assert!(learner.wait_for_exit(0).await.ends_with("  docker compose run --rm workshop\r\n"));
}

#[test]
#[ignore = "slow"]
fn under_compose_lab_4_prints_the_logs_instead_of_a_link() {
    let output =
        super::lab_command(&["4", "--no-pause"]).envs([IN_COMPOSE, super::WITHOUT_REDIS]).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_answers_first(&printed);
    assert_eq!(printed.matches("committed up to").count(), 2, "{output:?}");
    assert!(!printed.contains("http://"), "{printed}");
    assert!(!printed.contains("null"), "{printed}");
}
