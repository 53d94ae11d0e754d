//! Lab 13, which races two buyers at each of PostgreSQL's isolation levels. Its results match the tables in
//! the talk and the manual, and it cleans up after itself.
//!
//! The lab's tables show SQLSTATE codes: 40001 is a serialization failure, and 23505 a unique violation.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use exercises::plan::SHORT;
use sqlx::{Connection as _, Executor as _};
use sqlx_postgres::PgConnection;
use tempfile::TempDir;
use testkit::{DEADLINE, TestDb, eventually};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::answer_first::assert_answers_first;
use super::learner::{Learner, PANEL_SIZE, learner_folder};
use super::workshop::{read, take_lab};
use super::{EXIT_COULD_NOT_RUN, collapse_whitespace, hide_postgres, shop_address};
use crate::support::AllInOne;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// The index of the line in `postmaster.pid` that has the server's TCP address.
const LISTEN_ADDRESS_LINE: usize = 5;
/// A Markdown table starts with its headings and a separator.
const HEADER_LINES: usize = 2;
const COUNT_LAB_SCHEMAS: &str = "select count(*) from pg_namespace where nspname like 'last_ticket_lab%'";

fn lab(flags: &[&str]) -> Command {
    let mut lab = Command::from(super::lab_command(&["13", "--no-pause"]));
    lab.args(flags).kill_on_drop(true);
    lab
}

/// Runs the lab, checks its exit status, and returns its output with whitespace collapsed.
async fn run_expecting(status: i32, lab: &mut Command) -> String {
    let output = timeout(DEADLINE, lab.output()).await.unwrap().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{printed}");
    if status == 0 && printed.starts_with("Lab") {
        assert_answers_first(&printed);
    }
    collapse_whitespace(&printed)
}

/// Returns a new database, its URL, and a connection to it.
async fn database() -> Option<(TestDb, String, PgConnection)> {
    let db = testkit::postgres().await?;
    db.administer(&["create database {db}"]).await;
    let connection = PgConnection::connect(db.url()).await.unwrap();
    let url = format!("{}?connect_timeout=60", db.url());
    Some((db, url, connection))
}

async fn query_number(sql: &'static str, connection: &mut PgConnection) -> i64 {
    sqlx::query_scalar(sql).fetch_one(connection).await.unwrap()
}

/// Returns a folder with `/tmp`'s permissions, because root runs the server as the user `postgres`.
fn world_writable_folder() -> TempDir {
    // The space in the name tests the lab's quoting.
    let folder = TempDir::with_prefix("a b").unwrap();
    fs::set_permissions(&folder, Permissions::from_mode(0o1777)).unwrap();
    folder
}

fn files_in(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Returns the cells of each row, from all tables of a page that have a column for each isolation level.
fn isolation_table_rows(page: &Path) -> Vec<Vec<String>> {
    let text = fs::read_to_string(page).unwrap().replace('*', "");
    let lines: Vec<_> = text.lines().collect();
    let tables = lines.split(|line| !line.starts_with('|'));
    let tables =
        tables.filter(|table| table.first().is_some_and(|header| header.contains("repeatable read")));
    let cells = |row: &&str| row.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect();
    tables.flat_map(|table| &table[HEADER_LINES..]).map(cells).collect()
}

/// Lists a row's ticket counts. After the row's label, each cell starts with that one-digit count.
fn ticket_counts(row: &[String]) -> String {
    row[1..].iter().map(|cell| &cell[..1]).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
#[ignore = "slow"]
async fn concurrent_labs_reproduce_the_published_results_and_leave_user_tables_alone() {
    let Some((_db, url, mut user)) = database().await else { return };
    user.execute("create table event as select 7::bigint as available; create table ticket ()")
        .await
        .unwrap();

    // Run the lab in both languages at once. Each must print the four tables of its own text.
    let repository = Path::new(REPOSITORY);
    let run_and_check = async |lang: &str, control_result: &str| {
        let printed =
            run_expecting(0, &mut lab(&["--lang", lang, "--details", "--database-url", &url])).await;
        let rows = isolation_table_rows(&repository.join(format!("workshop/labs/{lang}/lab-13.md")));
        assert_eq!(rows.len(), 9);
        for table in [&rows[..1], &rows[1..3], &rows[3..6], &rows[6..]] {
            assert!(printed.contains(&table.concat().join(" ")), "{table:?}\n{printed}");
        }
        let levels = printed.find("- repeatable read: ").expect(&printed);
        assert!(levels < printed.find("(40001)").unwrap(), "the levels are explained before their table");
        assert!(printed.contains(control_result), "{printed}");
        assert!(printed.contains("database is locked"), "{printed}");
        rows
    };
    let (measured, _) = tokio::join!(run_and_check("en", " 0 of 9 "), run_and_check("es", " 0 de 9 "));

    // The user's tables are unchanged, and the labs have dropped their schemas.
    let seats_plus_tickets = "select available + (select count(*) from ticket) from event";
    assert_eq!(query_number(seats_plus_tickets, &mut user).await, 7);
    assert_eq!(query_number(COUNT_LAB_SCHEMAS, &mut user).await, 0);

    assert_published_copies_match(repository, &measured);
}

/// Checks that the tables in the talk and the manual have the measured ticket counts.
fn assert_published_copies_match(repository: &Path, measured: &[Vec<String>]) {
    let talk = read(repository, "page/public/talk/isolation-table.js");
    for row in &measured[..3] {
        assert!(talk.contains(&format!(" {}: [{}],", row[0], ticket_counts(row))), "{row:?}\n{talk}");
    }
    let pages = ["", "docs", "docs/decisions", "workshop", "workshop/teacher"]
        .map(|dir| files_in(repository.join(dir)));
    for page in
        pages.iter().flatten().filter(|file| file.extension().is_some_and(|extension| extension == "md"))
    {
        for (copy, row) in isolation_table_rows(page).iter().zip(measured) {
            assert_eq!(ticket_counts(copy), ticket_counts(row), "{page:?}: {copy:?}");
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn ctrl_c_deletes_the_schema() {
    // The lab waits in its first `create table`, until this session releases the lock.
    const BREAKPOINT: &str = "select pg_advisory_lock(13);
        create function wait() returns event_trigger language plpgsql as 'begin perform pg_advisory_xact_lock(13); end';
        create event trigger wait on ddl_command_start when tag in ('CREATE TABLE') execute function wait()";
    let Some((db, url, mut user)) = database().await else { return };
    user.execute(BREAKPOINT).await.unwrap();

    let mut lab = lab(&["--database-url", &url]).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdout = BufReader::new(lab.stdout.take().unwrap());
    let mut printed = String::new();
    while !printed.contains("http://") {
        assert_ne!(timeout(DEADLINE, stdout.read_line(&mut printed)).await.unwrap().unwrap(), 0, "{printed}");
    }
    let shop = shop_address(&printed);
    let count_schemas =
        async || query_number(COUNT_LAB_SCHEMAS, &mut PgConnection::connect(db.url()).await.unwrap()).await;
    eventually(DEADLINE, "the schema", async || (count_schemas().await == 1).then_some(())).await;

    testkit::signal(lab.id().unwrap(), "INT");
    eventually(DEADLINE, "the end of the shop", async || TcpStream::connect(shop).await.err()).await;
    timeout(Duration::from_secs(2), lab.wait()).await.expect_err("the lab stays until it can clean up");

    // Closing the session releases the advisory lock.
    user.close().await.unwrap();
    assert_eq!(timeout(DEADLINE, lab.wait()).await.unwrap().unwrap().code(), Some(EXIT_COULD_NOT_RUN));
    assert_eq!(count_schemas().await, 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_temporary_server_ignores_foreign_variables_and_is_deleted_afterwards() {
    if testkit::Tool::POSTGRES.find().is_none() {
        return;
    }
    let temp_dir = world_writable_folder();
    let mut lab = lab(&[]);
    lab.envs([("DATABASE_URL", "other:"), ("PGUSER", "other"), ("PGSSLMODE", "require")]);

    let printed = run_expecting(0, lab.env("TMPDIR", temp_dir.path())).await;
    assert!(printed.contains("counter 2 1 (40001) 1 (40001)"), "{printed}");
    assert!(
        printed.contains("counter + condition 1 count + unique 1 (23505) counter + for update 1 "),
        "{printed}"
    );
    assert!(!printed.contains("counter + check"), "this variant needs --details: {printed}");
    assert!(!printed.contains(" of 9 "), "this count needs --details: {printed}");
    assert_eq!(files_in(&temp_dir).len(), 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_installed_server_is_private_and_ends_with_a_killed_lab() {
    if testkit::Tool::POSTGRES.find().is_none() {
        return;
    }
    let temp_dir = world_writable_folder();
    let mut lab = lab(&[]);
    // This option blocks the lab on its first connection.
    lab.env("PGOPTIONS", "-c post_auth_delay=600").env("TMPDIR", temp_dir.path());
    let mut lab = lab.stdout(Stdio::null()).spawn().unwrap();

    let read_pid_file = |folder: &Path| read(folder, "data/postmaster.pid");
    let find_ready_server =
        async || files_in(&temp_dir).into_iter().find(|folder| read_pid_file(folder).contains("\nready"));
    let folder = eventually(DEADLINE, "the server", find_ready_server).await;
    let pid_file = read_pid_file(&folder);
    assert_eq!(pid_file.lines().nth(LISTEN_ADDRESS_LINE), Some(""), "the server has a TCP address");
    assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o077, 0, "only the owner has access");

    lab.kill().await.unwrap();
    // An exited process has an empty command line, even while it is a zombie.
    let process = Path::new("/proc").join(pid_file.lines().next().unwrap());
    let is_gone = || !folder.exists() && read(&process, "cmdline").is_empty();
    eventually(DEADLINE, "the end of the server", async || is_gone().then_some(())).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn without_a_server_the_lab_runs_on_sqlite_and_says_what_it_has_not_measured() {
    let bin_dir = world_writable_folder();
    hide_postgres(bin_dir.path());

    let printed = run_expecting(0, lab(&[]).env("PATH", bin_dir.path())).await;
    for text in [
        "database is locked",
        "did not start",
        "initdb",
        "- serializable: ",
        "NOT measured",
        "--database-url",
    ] {
        assert!(printed.contains(text), "{text}: {printed}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_wrong_url_is_an_error_without_its_password() {
    let url = format!("postgres://me:hunter2@127.0.0.1:{}/mine", testkit::free_ports(1)[0]);
    let printed = run_expecting(EXIT_COULD_NOT_RUN, lab(&[]).env("LAB_DATABASE_URL", url)).await;
    assert!(printed.contains("cannot connect"), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
}

#[tokio::test]
#[ignore = "slow"]
async fn the_workshop_passes_the_url_on_fits_a_panel_and_keeps_earlier_progress() {
    const EARLIER_PROGRESS: &str =
        "lang: es\nlanguage: python\nplan: short\nat: lab 5\ndone: lab 1\ndone: exercise 6\n";
    let Some((_db, url, _)) = database().await else { return };
    let Some(folder) = learner_folder() else { return };
    let folder = folder.path();
    hide_postgres(&folder.join(".bin"));
    fs::write(folder.join("workshop-progress.txt"), EARLIER_PROGRESS).unwrap();
    let mut learner = Learner::start_in(PANEL_SIZE, folder, &[], &["--database-url", &url]);
    learner.wait_for(&format!("2 de {}", SHORT.len() - 1)).await;

    // Page through the lab until it shows a serialization failure (SQLSTATE 40001).
    learner.enter("lab 13", "C. ").await;
    let mut screen = learner.enter("c", "").await;
    while !screen.contains("(40001)") {
        assert!(!screen.ends_with("> "), "{screen}");
        screen = learner.enter("", "").await;
    }
    take_lab(&mut learner, folder, 13, "").await;
    assert_eq!(
        read(folder, "workshop-progress.txt"),
        EARLIER_PROGRESS.replace("lab 1\n", "lab 1\ndone: lab 13\n")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_by_hand_block_works_with_a_shop_on_postgres() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    let url = format!("http://127.0.0.1:{}", shop.api.ports().box_office);
    let printed = run_expecting(0, &mut super::by_hand::block(13, &shop, &url)).await;
    assert!(printed.contains("transaction: sold "), "{printed}");
    assert!(printed.contains("serializable: sold 10 of 10"), "{printed}");
    shop.stop().await;
}
