//! The SQL repair exercise (`sql-shop.py`), tested with the command and solution that the workshop displays.
//!
//! The script is a small shop with a race, which the learner repairs. It load-tests itself and prints a
//! verdict. Most tests edit the script as a learner might, and check that verdict.

use std::path::Path;

use futures::future::join_all;

use super::collapse_whitespace;
use super::learner::{Learner, STANDARD_SIZE, learner_folder};
use super::workshop::{STEPS, read, save};

const FILE: &str = "sql-shop.py";

// These are parts of the starter code, which the tests replace.
const UPDATE: &str = r#"    db.execute("update stock set seats = ? where id = 1", (seats - 1,))"#;
const EARLY_REFUSAL: &str = "    if seats < 1:\n        return None\n";
const READ: &str = r#"    seats = db.execute("select"#;
const INSERT: &str = r#"db.execute("insert into ticket (buyer) values (?)", (buyer,)).lastrowid"#;

/// The first words of a verdict, and its exit status.
type Verdict = (&'static str, i32);
const NO_OVERSELL: Verdict = ("No oversell:", 0);
const OVERSOLD: Verdict = ("Oversold:", 1);
const NOT_REPAIRED: Verdict = ("Not repaired:", 1);
const UNKNOWN: Verdict = ("Unknown:", 2);

// The first three verdicts in Spanish.
const SIN_SOBREVENTA: Verdict = ("Sin sobreventa:", 0);
const SOBREVENTA: Verdict = ("Sobreventa:", 1);
const SIN_REPARAR: Verdict = ("Sin reparar:", 1);
const VERDICTS: [Verdict; 7] =
    [NO_OVERSELL, OVERSOLD, NOT_REPAIRED, UNKNOWN, SIN_SOBREVENTA, SOBREVENTA, SIN_REPARAR];

/// Goes to the last step. Returns the learner and the displayed command.
async fn open_last_step(folder: &Path, variables: &[(&str, &str)]) -> (Learner, String) {
    let mut learner = Learner::start_in(STANDARD_SIZE, folder, variables, &["--language=py"]);
    learner.wait_for_prompt().await;
    let screen = learner.enter_for_code(&STEPS.to_string(), FILE).await;
    let command = screen.lines().find_map(|line| line.strip_prefix("  ")).unwrap();
    (learner, command.to_owned())
}

/// Replaces `old`, which must occur in `code`.
#[track_caller]
fn edit(code: &str, old: &str, new: &str) -> String {
    assert!(code.contains(old), "expected {old:?}:\n{code}");
    code.replace(old, new)
}

/// Replaces the shop's sleep with barriers, so that all buyers in a group read before any writes, however
/// busy the machine is. The barriers are folders, so they work across processes. The groups are buyers 1 to
/// 8, who arrive together, buyers 9 to 30, who want the last seat, and the guests of the single-process
/// check.
fn with_barriers(code: &str) -> String {
    const BARRIER_CODE: &str = r#"
import os
MUTEXES = None
def meet(buyer):
    guests = [f"guest {number}" for number in range(8)]
    for group in guests, [*map(str, range(1, 9))], [*map(str, range(9, 31))]:
        if buyer in group:
            os.makedirs(f"{group[0]}/{buyer}", exist_ok=True)
            size = len(group) if not MUTEXES else 1 if group is guests else MUTEXES
            while len(os.listdir(group[0])) < size:
                time.sleep(0.02)
SEATS = 10"#;
    let code = edit(code, "time.sleep(0.1)", "meet(buyer)");
    let code = edit(&code, "DEADLINE_S = 20", "DEADLINE_S = 180");
    edit(&code, "\nSEATS = 10", BARRIER_CODE)
}

/// Makes code from [`with_barriers`] hold a mutex from the read to the commit. Only one buyer per process can
/// then reach a barrier, so `MUTEXES` shrinks the barriers to the number of processes.
fn with_a_mutex(code: &str) -> String {
    const MUTEX_CODE: &str = "MUTEX = threading.Lock()
def buy(db, buyer):
    with MUTEX, db:
        return sell(db, buyer)
def sell(";
    let code = edit(code, "def buy(", MUTEX_CODE);
    edit(&code, "MUTEXES = None", "MUTEXES = 2")
}

/// Runs the command with this code, and checks its exit status and a part of its output. Returns the output,
/// with whitespace collapsed.
async fn assert_output(command: &str, code: &str, status: i32, text: &str) -> String {
    let folder = learner_folder().unwrap();
    save(folder.path(), FILE, code);
    let mut shell = testkit::command("/bin/sh");
    shell.args(["-c", &format!("{command} 2>&1")]).current_dir(&folder);
    let output = shell.env("PATH", folder.path().join(".bin")).output().await.unwrap();
    let printed = collapse_whitespace(&String::from_utf8(output.stdout).unwrap());

    assert!(printed.contains(text), "expected {text:?}:\n{printed}");
    assert_eq!(output.status.code(), Some(status), "{printed}");
    assert!(!printed.contains("Traceback"), "{printed}");
    printed
}

/// Like [`assert_output`], and checks that this is the only verdict in the output.
async fn assert_verdict(command: &str, code: &str, (verdict, status): Verdict, text: &str) -> String {
    let printed = assert_output(command, code, status, text).await;
    let found: Vec<_> = VERDICTS.iter().flat_map(|(words, _)| printed.matches(words)).collect();
    assert_eq!(found, [verdict], "{printed}");
    printed
}

/// The exercise as the workshop presents it.
struct Exercise {
    /// The displayed command, which tests the shop.
    command: String,
    /// The starter code, after [`with_barriers`].
    starter: String,
    /// That code with the displayed solution applied.
    repaired: String,
}

async fn load_exercise(folder: &Path, locale: &str) -> Exercise {
    let (mut learner, command) = open_last_step(folder, &[("LANG", locale)]).await;

    // The key `!` shows the solution.
    let screen = learner.enter_for_code("!", "rowcount").await;
    let solution: Vec<_> = screen.lines().filter(|line| line.starts_with("    ")).collect();

    let starter = with_barriers(&read(folder, FILE));
    let repaired = edit(&starter, UPDATE, &solution.join("\n"));
    Exercise { command, starter, repaired }
}

#[tokio::test]
async fn the_shop_oversells_until_its_update_has_a_condition_and_the_changed_rows_are_counted() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, starter, repaired } = load_exercise(folder.path(), "C").await;
    let ignores_the_count = edit(&repaired, ".rowcount == 0", " is None");

    let (_, _, passed) = tokio::join!(
        assert_verdict(&command, &starter, OVERSOLD, "lost updates"),
        assert_verdict(&command, &ignores_the_count, OVERSOLD, "check the update's `rowcount`"),
        assert_verdict(&command, &repaired, NO_OVERSELL, "your shop sold 10 tickets for 10 seats"),
    );

    let (_, confirmation) = passed.split_once("/sold").unwrap();
    assert!(confirmation.split(' ').count() <= 30, "{passed}");
    assert!(!confirmation.contains("--"), "the learner needs no flags: {passed}");
}

#[tokio::test]
async fn a_mutex_fails_because_the_shop_runs_as_two_processes() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, starter, .. } = load_exercise(folder.path(), "C").await;
    assert_verdict(&command, &with_a_mutex(&starter), OVERSOLD, "each process has its own").await;
}

#[tokio::test]
async fn a_ticket_that_is_inserted_before_the_update_gets_one_verdict_with_its_cause() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, repaired, .. } = load_exercise(folder.path(), "C").await;
    // Move the insert in front of the solution's update, whose SQL is in the variable `take`.
    let code = edit(&repaired, INSERT, "ticket");
    let code = edit(&code, "    take = ", &format!("    ticket = {INSERT}\n    take = "));
    let printed = assert_verdict(&command, &code, OVERSOLD, "Insert the ticket only after the update").await;
    assert!(printed.contains("31 tickets for 10 seats"), "{printed}");
}

#[tokio::test]
async fn a_plain_begin_gets_the_learners_line_and_the_advice_to_begin_immediate() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, repaired, .. } = load_exercise(folder.path(), "C").await;
    let code = edit(&repaired, READ, &format!("    db.execute('begin')\n{READ}"));

    let line = 1 + code.lines().position(|line| line.contains("db.execute(take)")).unwrap();
    let error = format!("{line}: if db.execute(take).rowcount == 0: OperationalError: database is locked");
    let printed = assert_verdict(&command, &code, NOT_REPAIRED, &error).await;
    assert!(printed.contains("Write `begin immediate`"), "{printed}");
}

#[tokio::test]
#[ignore = "slow"]
async fn the_verdicts_are_in_the_learners_language() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, starter, repaired } = load_exercise(folder.path(), "es_MX").await;
    let mutex = with_a_mutex(&starter);

    let (failed, passed) = tokio::join!(
        assert_verdict(&command, &mutex, SOBREVENTA, "cada proceso tiene el suyo"),
        assert_verdict(&command, &repaired, SIN_SOBREVENTA, "10 boletos para 10 asientos"),
    );
    // Neither English text nor a language marker may remain.
    for printed in [failed, passed] {
        assert!([" the ", " en: ", " es: "].iter().all(|text| !printed.contains(text)), "{printed}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn other_correct_repairs_pass() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, starter, repaired } = load_exercise(folder.path(), "C").await;
    // With `begin immediate`, buyers read one at a time, so a barrier would block forever.
    let immediate = edit(&starter, "    meet(buyer)\n", "");
    let immediate = edit(&immediate, READ, &format!("    db.execute('begin immediate')\n{READ}"));
    let needless_mutex = with_a_mutex(&repaired);
    tokio::join!(
        assert_verdict(&command, &immediate, NO_OVERSELL, "Your repair works"),
        assert_verdict(&command, &needless_mutex, NO_OVERSELL, "Your repair works"),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_repair_that_does_other_damage_is_rejected_with_its_cause() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, repaired, .. } = load_exercise(folder.path(), "C").await;
    let refusal = "== 0:\n        return None";
    let ignores_the_count = edit(&repaired, ".rowcount == 0", " is None");

    // The faulty code, its verdict, and a part of the explanation.
    let repairs = [
        (edit(&repaired, "seats >= 1", "seats > 1"), NOT_REPAIRED, "seats = 1, tickets = 0, id = None"),
        (edit(&repaired, "seats >= 1", "seats >= 0"), OVERSOLD, "must require a free seat"),
        (edit(&repaired, "seats >= 1\"", "seats = %d\" % seats"), NOT_REPAIRED, "seats were still free"),
        (edit(&repaired, refusal, "== 0:\n        return 'no'"), NOT_REPAIRED, "It must return None"),
        (edit(&repaired, refusal, "== 0:\n        return none"), NOT_REPAIRED, "return none NameError"),
        (edit(&repaired, ".lastrowid", ".rowcount"), NOT_REPAIRED, "the same ticket id"),
        (edit(&ignores_the_count, EARLY_REFUSAL, ""), OVERSOLD, "check the update's `rowcount`"),
    ];
    join_all(repairs.iter().map(|(code, verdict, text)| assert_verdict(&command, code, *verdict, text)))
        .await;
}

#[tokio::test]
async fn without_evidence_the_verdict_is_unknown() {
    let Some(folder) = learner_folder() else { return };
    let Exercise { command, repaired, .. } = load_exercise(folder.path(), "C").await;
    let hangs = edit(&repaired, "    meet(buyer)", "    threading.Event().wait()");
    let hangs = edit(&hangs, "DEADLINE_S = 180", "DEADLINE_S = 0");
    assert_verdict(&command, &hangs, UNKNOWN, "did not end in time").await;

    // Only the load test's buyers have numeric names.
    let hangs_later = edit(&repaired, "    meet(buyer)", "    buyer.isdigit() and threading.Event().wait()");
    let hangs_later = edit(&hangs_later, "communicate(timeout=DEADLINE_S)", "communicate(timeout=0.5)");
    assert_verdict(&command, &hangs_later, UNKNOWN, "did not end in time").await;

    let succeeds_without_buyers = "python3 sql-shop.py python3 -c pass race";
    assert_verdict(succeeds_without_buyers, &repaired, UNKNOWN, "did not confirm").await;
}

#[tokio::test]
async fn a_typing_error_is_reported_once_and_the_learners_file_is_kept() {
    let Some(folder) = learner_folder() else { return };
    let (mut learner, command) = open_last_step(folder.path(), &[("LANG", "es_MX")]).await;
    let starter = read(folder.path(), FILE);
    assert!(!starter.lines().any(|line| line.contains("# ") && line.contains(" the ")), "{starter}");
    assert_output("python3 sql-shop.py", &starter, 1, "Usa el comando").await;
    assert_output("python3 sql-shop.py lodtest race", &starter, 1, "No se encontró: lodtest").await;

    let mistyped = edit(&starter, "update stock", "update stok");
    let printed = assert_verdict(&command, &mistyped, SIN_REPARAR, "db.execute(\"update stok").await;
    assert_eq!(printed.matches("no such table").count(), 1, "{printed}");

    // Reopening the step from the list does not overwrite the learner's file.
    save(folder.path(), FILE, &mistyped);
    learner.enter("l", "→").await;
    learner.enter_for_code("", FILE).await;
    assert_eq!(read(folder.path(), FILE), mistyped);
}

#[tokio::test]
async fn the_load_test_command_matches_how_the_workshop_was_started() {
    let cargo = service_kit::profile::cargo("run");
    let by_cargo = format!("python3 my-workshop/sql-shop.py {cargo} --bin loadtest -- race");
    let by_compose = "docker compose run --rm workshop python3 sql-shop.py loadtest race";

    // The variable that reveals how the workshop was started, the folder of its files, and the command.
    for (variable, subfolder, expected) in [
        (("CARGO_PKG_NAME", "last-ticket"), "my-workshop", by_cargo.as_str()),
        (("WORKSHOP_IN_COMPOSE", "true"), ".", by_compose),
    ] {
        let Some(folder) = learner_folder() else { return };
        save(folder.path(), "README.md", "");
        let (_learner, command) = open_last_step(folder.path(), &[variable]).await;
        assert_eq!(command, expected);
        for file in [FILE, "my-service.md"] {
            assert!(read(&folder.path().join(subfolder), file).contains(expected), "{file}");
        }
    }

    // Without either variable, the command uses the installed `loadtest`.
    let empty = tempfile::tempdir().unwrap();
    let installed = super::lab_command(&["worksheet"]).current_dir(&empty).output().unwrap();
    assert!(String::from_utf8_lossy(&installed.stdout).contains("\npython3 sql-shop.py loadtest race\n"));
}
