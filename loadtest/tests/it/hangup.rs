//! Closing the terminal (SIGHUP) stops `loadtest` like SIGTERM, unless it runs under `nohup`.

use std::path::Path;
use std::process::Stdio;

use testkit::DEADLINE;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use crate::exit;
use crate::toy::ToyShop;

/// The tests themselves may run under `nohup`.
const IN_TERMINAL: &str = "env --default-signal=HUP";

/// Starts `loadtest` behind `wrapper`, and sends it SIGHUP once its log contains `marker`. Returns the exit
/// status and the rest of the log. The temporary files are in `dir/tmp`.
async fn hang_up(wrapper: &str, args: &str, marker: &str, dir: &Path) -> (Option<i32>, String) {
    std::fs::create_dir(dir.join("tmp")).unwrap();
    let mut wrapper = wrapper.split(' ');
    let mut command = testkit::command(wrapper.next().unwrap());
    command.args(wrapper).arg(env!("CARGO_BIN_EXE_loadtest")).args(args.split(' ')).current_dir(dir);
    command.env("TMPDIR", dir.join("tmp")).env("RUST_LOG", "goose=info").kill_on_drop(true);
    let mut process = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
    while !log.next_line().await.unwrap().expect(marker).contains(marker) {}
    testkit::signal(process.id().unwrap(), "HUP");

    let mut rest = String::new();
    tokio::time::timeout(DEADLINE, log.into_inner().read_to_string(&mut rest)).await.unwrap().unwrap();
    (process.wait().await.unwrap().code(), rest)
}

fn temporary_files(dir: &Path) -> usize {
    dir.join("tmp").read_dir().unwrap().count()
}

#[tokio::test]
async fn a_sale_removes_its_shops_folder_and_names_its_databases() {
    let Some(db) = testkit_db::postgres().await else { return };
    let dir = tempfile::tempdir().unwrap();
    let sale = format!("sale --users 1 --run-time 10m --database-url {}", db.url());

    let (status, log) = hang_up(IN_TERMINAL, &sale, "has begun", dir.path()).await;

    assert_eq!(status, Some(exit::ERROR), "{log}");
    assert!(log.contains("these databases were kept"), "{log}");
    assert_eq!(temporary_files(dir.path()), 0);
}

#[tokio::test]
async fn a_race_leaves_no_files() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("count.sh"), "kill -s HUP \"$(cat pid)\"; sleep 600").unwrap();
    let toy = ToyShop::start(None).await;
    std::fs::create_dir(dir.path().join("tmp")).unwrap();

    // The count command sends the signal, so the run has begun by then.
    let mut command = testkit::command("sh");
    command.args([
        "-c",
        &format!("echo $$ >pid; exec {IN_TERMINAL} \"$@\""),
        "sh",
        env!("CARGO_BIN_EXE_loadtest"),
    ]);
    command.args(["race", &toy.base(), "--seats", "1", "--count-command", "sh count.sh"]);
    let (status, output) = crate::run(command.current_dir(&dir).env("TMPDIR", dir.path().join("tmp"))).await;

    assert_eq!(status, Some(exit::ERROR), "{output}");
    assert!(output.contains("interrupted"), "{output}");
    assert_eq!(temporary_files(dir.path()), 0);
}

#[tokio::test]
async fn a_script_runs_its_teardown() {
    let dir = tempfile::tempdir().unwrap();
    let script = "import { sleep } from 'k6';
        export default () => { console.log('has begun'); sleep(600); };
        export const teardown = () => console.log('has cleaned up');";
    std::fs::write(dir.path().join("sleep.js"), script).unwrap();

    let (_, log) = hang_up(IN_TERMINAL, "run sleep.js", "has begun", dir.path()).await;

    assert!(log.contains("has cleaned up"), "{log}");
}

#[tokio::test]
async fn under_nohup_a_sale_runs_to_its_end() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let sale =
        format!("sale --users 2 --run-time 2s --timeout 60s --threshold sold>0 --target {}", toy.base());

    let (status, log) = hang_up("nohup", &sale, "has begun", dir.path()).await;

    assert_eq!(status, Some(exit::OK), "{log}");
}
