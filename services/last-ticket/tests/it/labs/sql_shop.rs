//! The shop that a learner repairs with SQL, tested with the command and the solution on her screen.

use std::path::Path;

use super::learner::{Learner, folder};
use super::workshop::{STEPS, read, save};

const FILE: &str = "sql-shop.py";
const UPDATE: &str = r#"    db.execute("update stock set seats = ? where id = 1", (seats - 1,))"#;
const EARLY_REFUSAL: &str = "    if seats < 1:\n        return None\n";

/// Goes to the last step. Returns the learner, and the command that she sees.
async fn at_the_last_step(folder: &Path, variables: &[(&str, &str)]) -> (Learner, String) {
    let mut learner = Learner::starts_in((80, 24), folder, variables, &["--language=py"]);
    learner.sees("").await;
    let screen = learner.enters_for_code(&STEPS.to_string(), FILE).await;
    let command = screen.lines().find_map(|line| line.strip_prefix("  ")).unwrap();
    (learner, command.to_owned())
}

#[track_caller]
fn edit(code: &str, old: &str, new: &str) -> String {
    assert!(code.contains(old), "expected {old:?}:\n{code}");
    code.replace(old, new)
}

/// Replaces the shop's pause by barriers. Then the buyers 9 to 30, who want the last seat, all read before
/// one of them writes, however busy the machine is. So do the two buyers of the shop's own check.
fn without_luck(code: &str) -> String {
    let code = edit(code, "time.sleep(0.1)", "if buyer in map(str, range(9, 31)): RUSH.wait()");
    let code = edit(&code, "RUSH.wait()", "RUSH.wait()\n    if buyer in ('ben', 'cleo'): PAIR.wait()");
    edit(&code, "SEATS = 10", "SEATS = 10\nRUSH = threading.Barrier(22)\nPAIR = threading.Barrier(2)")
}

/// Runs the command with this code, and checks its exit status and a part of its output.
async fn assert_result(command: &str, code: &str, status: i32, text: &str) -> String {
    let folder = folder().unwrap();
    save(folder.path(), FILE, code);
    let mut shell = testkit::command("/bin/sh");
    shell.args(["-c", &format!("{command} 2>&1")]).current_dir(&folder);
    let run = shell.env("PATH", folder.path().join(".bin")).output().await.unwrap();
    let said = String::from_utf8(run.stdout).unwrap();
    assert!(said.contains(text), "expected {text:?}:\n{said}");
    assert_eq!(run.status.code(), Some(status), "{said}");
    said
}

/// Returns the learner's command, her file, and that file with the solution from her screen.
async fn before_and_after(folder: &Path) -> [String; 3] {
    let (mut learner, command) = at_the_last_step(folder, &[]).await;
    let screen = learner.enters_for_code("!", "rowcount").await;
    let solution: Vec<_> = screen.lines().filter(|line| line.starts_with("    ")).collect();

    let starter = without_luck(&read(folder, FILE));
    let repaired = edit(&starter, UPDATE, &solution.join("\n"));
    [command, starter, repaired]
}

#[tokio::test]
async fn the_shop_oversells_until_its_update_has_a_condition_and_the_changed_rows_are_counted() {
    let Some(folder) = folder() else { return };
    let [command, starter, repaired] = before_and_after(folder.path()).await;
    let ignores_the_count = edit(&repaired, ".rowcount == 0", " is None");
    let never_refuses = edit(&ignores_the_count, EARLY_REFUSAL, "");
    tokio::join!(
        assert_result(&command, &starter, 1, "Oversold: "),
        assert_result(&command, &repaired, 0, "No oversell: your shop sold 10 tickets for 10 seats"),
        assert_result(&command, &ignores_the_count, 1, "Oversold: your shop sold 31 tickets for 10 seats"),
        assert_result(&command, &never_refuses, 1, "Oversold: "),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_repair_that_does_other_damage_is_refused() {
    let Some(folder) = folder() else { return };
    let [command, starter, repaired] = before_and_after(folder.path()).await;
    let keeps_a_seat = edit(&repaired, "seats >= 1", "seats > 1");
    assert_result(&command, &keeps_a_seat, 1, "With 1 free seat, `buy` must").await;
    let gives_up = edit(&repaired, "seats >= 1\"", "seats = %d\" % seats");
    assert_result(&command, &gives_up, 1, "2 buyers wanted 2 free seats").await;
    let subtracts_first = edit(
        &starter,
        UPDATE,
        "    db.execute('update stock set seats = seats - 1')\n    if count(db)[1] < 0: return None",
    );
    assert_result(&command, &subtracts_first, 1, "Sin reparar: tickets = 10, seats = -21").await;
    let crashes = edit(&repaired, "== 0:\n        return None", "== 0:\n        return none");
    let said = assert_result(&command, &crashes, 1, "Repair this first").await;
    assert_eq!(said.matches("NameError").count(), 1, "{said}");
}

#[tokio::test]
async fn a_typing_error_is_reported_once_and_the_learners_file_is_kept() {
    let Some(folder) = folder() else { return };
    let (mut learner, command) = at_the_last_step(folder.path(), &[("LANG", "es_MX")]).await;
    let starter = read(folder.path(), FILE);
    assert!(!starter.lines().any(|line| line.contains("# ") && line.contains(" the ")), "{starter}");
    assert_result("python3 sql-shop.py", &starter, 1, "Usa el comando").await;
    assert_result("python3 sql-shop.py lodtest race", &starter, 1, "No se encontró: lodtest").await;

    let mistyped = edit(&starter, "update stock", "update stok");
    let said = assert_result(&command, &mistyped, 1, "db.execute(\"update stok").await;
    assert_eq!(said.matches("no such table").count(), 1, "{said}");

    save(folder.path(), FILE, &mistyped);
    learner.enters("l", "→").await;
    learner.enters_for_code("", FILE).await;
    assert_eq!(read(folder.path(), FILE), mistyped);
}

#[tokio::test]
async fn the_command_starts_the_load_test_in_the_way_in_which_the_workshop_was_started() {
    let cargo = service_kit::profile::cargo("run");
    let by_cargo = format!("python3 my-workshop/sql-shop.py {cargo} --bin loadtest -- race");
    let by_compose = "docker compose run --rm workshop python3 sql-shop.py loadtest race";
    for (variable, place, expected) in [
        (("CARGO_PKG_NAME", "last-ticket"), "my-workshop", by_cargo.as_str()),
        (("WORKSHOP_IN_COMPOSE", "true"), ".", by_compose),
    ] {
        let Some(folder) = folder() else { return };
        save(folder.path(), "README.md", "");
        let (_learner, command) = at_the_last_step(folder.path(), &[variable]).await;
        assert_eq!(command, expected);
        for file in [FILE, "my-service.md"] {
            assert!(read(&folder.path().join(place), file).contains(expected), "{file}");
        }
    }
    let empty = tempfile::tempdir().unwrap();
    let installed = super::command(&["worksheet"]).current_dir(&empty).output().unwrap();
    assert!(String::from_utf8_lossy(&installed.stdout).contains("\npython3 sql-shop.py loadtest race\n"));
}
