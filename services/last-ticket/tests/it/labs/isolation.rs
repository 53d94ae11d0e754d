//! Lab 13: its results match the tables in the talk and the manual, and it cleans up after itself.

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
use super::learner::{Learner, folder};
use super::workshop::{read, take_lab};
use crate::support::AllInOne;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const SCHEMAS: &str = "select count(*) from pg_namespace where nspname like 'last_ticket_lab%'";

fn lab(flags: &[&str]) -> Command {
    let mut lab = Command::from(super::command(&["13", "--no-pause"]));
    lab.args(flags).kill_on_drop(true);
    lab
}

/// Runs the lab, checks its exit status, and returns its output with whitespace collapsed.
async fn ends_with(status: i32, lab: &mut Command) -> String {
    let run = timeout(DEADLINE, lab.output()).await.unwrap().unwrap();
    let printed = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
    assert_eq!(run.status.code(), Some(status), "{printed}");
    if status == 0 && printed.starts_with("Lab") {
        assert_answers_first(&printed);
    }
    printed.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a new database, its URL, and a connection to it.
async fn database() -> Option<(TestDb, String, PgConnection)> {
    let db = testkit::postgres().await?;
    db.administer(&["create database {db}"]).await;
    let connection = PgConnection::connect(db.url()).await.unwrap();
    let url = format!("{}?connect_timeout=60", db.url());
    Some((db, url, connection))
}

async fn number(sql: &'static str, connection: &mut PgConnection) -> i64 {
    sqlx::query_scalar(sql).fetch_one(connection).await.unwrap()
}

/// Returns a folder with `/tmp`'s permissions, because root runs the server as the user `postgres`.
fn world_writable_folder() -> TempDir {
    let folder = TempDir::with_prefix("a b").unwrap();
    fs::set_permissions(&folder, Permissions::from_mode(0o1777)).unwrap();
    folder
}

fn files_in(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Returns the cells of each row, from all tables of a page that have a column for each isolation level.
fn rows_of(page: &Path) -> Vec<Vec<String>> {
    let text = fs::read_to_string(page).unwrap().replace('*', "");
    let lines: Vec<_> = text.lines().collect();
    let tables = lines.split(|line| !line.starts_with('|'));
    let tables = tables.filter(|table| table.first().is_some_and(|heads| heads.contains("repeatable read")));
    let cells = |row: &&str| row.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect();
    tables.flat_map(|table| &table[2..]).map(cells).collect()
}

fn tickets(row: &[String]) -> String {
    row[1..].iter().map(|cell| &cell[..1]).collect::<Vec<_>>().join(", ")
}

#[thorough::only]
#[tokio::test]
async fn concurrent_labs_reproduce_the_published_results_and_leave_user_tables_alone() {
    let Some((_db, url, mut user)) = database().await else { return };
    user.execute("create table event as select 7::bigint as available; create table ticket ()")
        .await
        .unwrap();
    let repository = Path::new(REPOSITORY);
    let learner = async |lang: &str, control: &str| {
        let printed = ends_with(0, &mut lab(&["--lang", lang, "--details", "--database-url", &url])).await;
        let rows = rows_of(&repository.join(format!("workshop/labs/{lang}/lab-13.md")));
        assert_eq!(rows.len(), 9);
        for table in [&rows[..1], &rows[1..3], &rows[3..6], &rows[6..]] {
            assert!(printed.contains(&table.concat().join(" ")), "{table:?}\n{printed}");
        }
        let levels = printed.find("- repeatable read: ").expect(&printed);
        assert!(levels < printed.find("(40001)").unwrap(), "the levels are explained before their table");
        assert!(printed.contains(control), "{printed}");
        assert!(printed.contains("database is locked"), "{printed}");
        rows
    };
    let (measured, _) = tokio::join!(learner("en", " 0 of 9 "), learner("es", " 0 de 9 "));
    assert_eq!(number("select available + (select count(*) from ticket) from event", &mut user).await, 7);
    assert_eq!(number(SCHEMAS, &mut user).await, 0);

    let talk = read(repository, "page/public/talk/isolation-table.js");
    for row in &measured[..3] {
        assert!(talk.contains(&format!(" {}: [{}],", row[0], tickets(row))), "{row:?}\n{talk}");
    }
    let pages = ["", "docs", "docs/decisions", "workshop", "workshop/teacher"]
        .map(|it| files_in(repository.join(it)));
    for page in pages.iter().flatten().filter(|file| file.extension().is_some_and(|it| it == "md")) {
        for (copy, row) in rows_of(page).iter().zip(&measured) {
            assert_eq!(tickets(copy), tickets(row), "{page:?}: {copy:?}");
        }
    }
}

#[thorough::only]
#[tokio::test]
async fn ctrl_c_deletes_the_schema() {
    // The lab waits in its first `create table`, until this session releases the lock.
    const BREAKPOINT: &str = "select pg_advisory_lock(13);
        create function wait() returns event_trigger language plpgsql as 'begin perform pg_advisory_xact_lock(13); end';
        create event trigger wait on ddl_command_start when tag in ('CREATE TABLE') execute function wait()";
    let Some((db, url, mut user)) = database().await else { return };
    user.execute(BREAKPOINT).await.unwrap();
    let mut lab = lab(&["--database-url", &url]).stdout(Stdio::piped()).spawn().unwrap();
    let (mut output, mut printed) = (BufReader::new(lab.stdout.take().unwrap()), String::new());
    while !printed.contains("http://") {
        assert_ne!(timeout(DEADLINE, output.read_line(&mut printed)).await.unwrap().unwrap(), 0, "{printed}");
    }
    let shop = printed.split("http://").nth(1).unwrap().split('/').next().unwrap();
    let schemas = async || number(SCHEMAS, &mut PgConnection::connect(db.url()).await.unwrap()).await;
    eventually(DEADLINE, "the schema", async || (schemas().await == 1).then_some(())).await;

    testkit::signal(lab.id().unwrap(), "INT");
    eventually(DEADLINE, "the end of the shop", async || TcpStream::connect(shop).await.err()).await;
    timeout(Duration::from_secs(2), lab.wait()).await.expect_err("the lab stays until it can clean up");
    user.close().await.unwrap();
    assert_eq!(timeout(DEADLINE, lab.wait()).await.unwrap().unwrap().code(), Some(3));
    assert_eq!(schemas().await, 0);
}

#[thorough::only]
#[tokio::test]
async fn a_temporary_server_ignores_foreign_variables_and_is_deleted_afterwards() {
    if testkit::Tool::POSTGRES.find().is_none() {
        return;
    }
    let (temporary, mut lab) = (world_writable_folder(), lab(&[]));
    lab.envs([("DATABASE_URL", "other:"), ("PGUSER", "other"), ("PGSSLMODE", "require")]);
    let printed = ends_with(0, lab.env("TMPDIR", temporary.path())).await;
    assert!(printed.contains("counter 2 1 (40001) 1 (40001)"), "{printed}");
    assert!(
        printed.contains("counter + condition 1 count + unique 1 (23505) counter + for update 1 "),
        "{printed}"
    );
    assert!(!printed.contains("counter + check"), "these need --details: {printed}");
    assert!(!printed.contains(" of 9 "), "these need --details: {printed}");
    assert_eq!(files_in(&temporary).len(), 0);
}

#[thorough::only]
#[tokio::test]
async fn an_installed_server_is_private_and_ends_with_a_killed_lab() {
    if testkit::Tool::POSTGRES.find().is_none() {
        return;
    }
    let (temporary, mut lab) = (world_writable_folder(), lab(&[]));
    // This option blocks the lab on its first connection.
    lab.env("PGOPTIONS", "-c post_auth_delay=600").env("TMPDIR", temporary.path());
    let mut lab = lab.stdout(Stdio::null()).spawn().unwrap();
    let state = |folder: &Path| read(folder, "data/postmaster.pid");
    let ready = async || files_in(&temporary).into_iter().find(|folder| state(folder).contains("\nready"));
    let folder = eventually(DEADLINE, "the server", ready).await;
    let state = state(&folder);
    assert_eq!(state.lines().nth(5), Some(""), "the server has a TCP address");
    assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o077, 0);

    lab.kill().await.unwrap();
    // An exited process has an empty command line, even while it is a zombie.
    let process = Path::new("/proc").join(state.lines().next().unwrap());
    let is_gone = || !folder.exists() && read(&process, "cmdline").is_empty();
    eventually(DEADLINE, "the end of the server", async || is_gone().then_some(())).await;
}

#[thorough::only]
#[tokio::test]
async fn without_a_server_the_lab_runs_on_sqlite_and_says_what_it_has_not_measured() {
    let programs = world_writable_folder();
    for program in ["initdb", "pg_ctl", "postgres"] {
        fs::write(programs.path().join(program), "").unwrap();
    }
    let printed = ends_with(0, lab(&[]).env("PATH", programs.path())).await;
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

#[thorough::only]
#[tokio::test]
async fn a_wrong_url_is_an_error_without_its_password() {
    let url = format!("postgres://me:hunter2@127.0.0.1:{}/mine", testkit::free_ports(1)[0]);
    let printed = ends_with(3, lab(&[]).env("LAB_DATABASE_URL", url)).await;
    assert!(printed.contains("cannot connect"), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
}

#[thorough::only]
#[tokio::test]
async fn the_workshop_passes_the_url_on_fits_a_panel_and_keeps_earlier_progress() {
    const EARLIER: &str =
        "lang: es\nlanguage: python\nplan: short\nat: lab 5\ndone: lab 1\ndone: exercise 6\n";
    let (Some((_db, url, _)), Some(folder)) = (database().await, folder()) else { return };
    let folder = folder.path();
    // These hide the installed server.
    for program in ["initdb", "pg_ctl", "postgres"] {
        fs::write(folder.join(".bin").join(program), "").unwrap();
    }
    fs::write(folder.join("workshop-progress.txt"), EARLIER).unwrap();
    let mut learner = Learner::starts_in((60, 14), folder, &[], &["--database-url", &url]);
    learner.sees(&format!("2 de {}", SHORT.len() - 1)).await;
    learner.enters("lab 13", "C. ").await;
    let mut screen = learner.enters("c", "").await;
    while !screen.contains("(40001)") {
        assert!(!screen.ends_with("> "), "{screen}");
        screen = learner.enters("", "").await;
    }
    take_lab(&mut learner, folder, 13, "").await;
    assert_eq!(read(folder, "workshop-progress.txt"), EARLIER.replace("lab 1\n", "lab 1\ndone: lab 13\n"));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_by_hand_block_works_with_a_shop_on_postgres() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    let url = format!("http://127.0.0.1:{}", shop.api.ports().front_door);
    let printed = ends_with(0, &mut super::by_hand::block(13, &shop, &url)).await;
    assert!(printed.contains("transaction: sold "), "{printed}");
    assert!(printed.contains("serializable: sold 10 of 10"), "{printed}");
    shop.stop().await;
}
