//! Where the shop keeps its data: data folders with unusual names, empty variables, and `PG*` variables.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use testkit::{DEADLINE, Program};

use crate::support::program;
use crate::support::{ApiClient, free_ports};

const DATABASE_FILES: [&str; 4] = ["billing.db", "checkout.db", "gateway.db", "inventory.db"];

/// Starts a shop with `dir` as its working directory, runs `work` against it, and stops it.
async fn with_shop(
    dir: &Path,
    data_dir: &OsStr,
    variables: &[(&str, &str)],
    work: impl AsyncFnOnce(ApiClient),
) {
    let ports = free_ports();
    let mut command = program::command(Path::new(data_dir), &ports);
    command.current_dir(dir).envs(variables.iter().copied());
    let mut shop = Program::spawn("last-ticket", command).unwrap();
    shop.ready(DEADLINE).await;
    work(ApiClient::at(&ports)).await;
    assert!(shop.terminate(DEADLINE).await.success());
}

fn file_names(dir: &Path) -> Vec<OsString> {
    dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_data_folder_can_have_any_name() {
    // These names have characters that are special in an SQLite URL. The second is not even UTF-8.
    let names: [&[u8]; 2] = [b"file:a %41 #b", b" what?mode=ro#%41\n\xff\xfe "];
    for name in names.map(OsStr::from_bytes) {
        if cfg!(target_os = "macos") && name.to_str().is_none() {
            testkit::skip_on_this_system("a file system that accepts a name that is not UTF-8");
            continue;
        }

        let dir = tempfile::tempdir().unwrap();
        with_shop(dir.path(), name, &[], async |api| drop(api.event("gala", 1).await)).await;
        assert_eq!(file_names(dir.path()), [name]);
        assert!(DATABASE_FILES.iter().all(|file| dir.path().join(name).join(file).exists()), "{name:?}");

        // A second start finds the same data.
        with_shop(dir.path(), name, &[], async |api| drop(api.get("/v1/events/gala").await.is(200))).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn an_empty_variable_counts_as_not_set() {
    let dir = tempfile::tempdir().unwrap();
    let names = [
        "DATABASE_URL",
        "REDIS_URL",
        "ETCD_URLS",
        "CONSUL_URL",
        "LOCK_CLIENT_TOKEN_FILE",
        "PRESENTER_TOKEN_FILE",
    ];
    with_shop(dir.path(), OsStr::new("shop"), &names.map(|name| (name, "")), async |_| ()).await;
    assert!(DATABASE_FILES.iter().all(|file| dir.path().join("shop").join(file).exists()));

    // A single service also falls back to its default database.
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args(["gateway", "--listen", "127.0.0.1:0"]).env("DATABASE_URL", "").current_dir(&dir);
    Program::spawn("gateway", command).unwrap().ready(DEADLINE).await;
    assert!(dir.path().join("data/gateway.db").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn non_empty_psql_variables_complete_a_database_url() {
    let Some(db) = testkit::postgres().await else { return };
    let server: sqlx_postgres::PgConnectOptions = db.url().parse().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let port = server.get_port().to_string();
    let url = format!("postgres://?dbname={}", server.get_database().unwrap());
    let variables = [
        ("DATABASE_URL", url.as_str()),
        ("PGHOST", server.get_host()),
        ("PGPORT", &port),
        ("PGUSER", server.get_username()),
        ("PGHOSTADDR", ""),
        ("PGSSLMODE", ""),
        ("PGOPTIONS", ""),
    ];

    with_shop(dir.path(), OsStr::new("shop"), &variables, async |api| drop(api.event("gala", 1).await)).await;

    // The event was stored on the server that the variables name.
    let inventory = sqlx_postgres::PgPool::connect(&db.url_for("inventory")).await.unwrap();
    sqlx::query("select 1 from event where event_id = 'gala'").fetch_one(&inventory).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn hostaddr_in_a_url_takes_precedence_over_its_variable() {
    let Some(db) = testkit::own_postgres().await else { return };
    let start_gateway = |parameters: &str| {
        let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
        command.args(["gateway", "--listen", "127.0.0.1:0"]);
        // The server does not listen on this address.
        command.env("DATABASE_URL", format!("{}?{parameters}", db.url())).env("PGHOSTADDR", "127.0.0.2");
        command
    };
    Program::spawn("gateway", start_gateway("hostaddr=127.0.0.1")).unwrap().ready(DEADLINE).await;

    let refused = start_gateway("host=localhost,localhost&hostaddr=127.0.0.1,").output().await.unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("hostaddr has an empty value"), "{error}");
}
