//! PostgreSQL as people run it: with TLS, with limited privileges, with another encoding, behind a pooler.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;

use futures::future::join_all;
use service_db::{Db, with_reader, with_writer};
use testkit::{DEADLINE, Program, TestDb, Tool, eventually, free_ports};
use tokio::net::TcpStream;

use crate::support::{MIGRATIONS, NewAccount, address_of, connect, open_error, query_text, run};

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_url_can_require_tls() {
    let (Some(db), Some(openssl)) = (testkit::own_postgres().await, Tool::OPENSSL.find()) else { return };
    // The server makes its certificate itself, so that the files belong to its user.
    let certificate = "copy (select where false) to program \
        'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -subj /CN=localhost -addext subjectAltName=DNS:localhost \
        -addext basicConstraints=critical,CA:FALSE -keyout server.key -out server.crt'";
    db.administer(&[certificate, "alter system set ssl = on", "select pg_reload_conf()"]).await;
    let (plain, admin) = (db.url().to_owned(), format!("postgres://postgres@{}", address_of(&db)));
    let url = format!("{plain}?sslmode=require");
    let server = &db;
    let db = eventually(DEADLINE, "a connection with TLS", async || Db::connect(&url, MIGRATIONS).await.ok())
        .await;
    const HAS_TLS: &str = "select ssl from pg_stat_ssl where pid = pg_backend_pid()";
    let has_tls: bool = with_reader!(db, c => sqlx::query_scalar(HAS_TLS).fetch_one(c).await).unwrap();
    assert!(has_tls);

    // Only the modes that begin with `verify` check the server's certificate.
    let other = tempfile::tempdir().unwrap();
    let request =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout key -out root";
    let mut openssl = testkit::blocking_command(openssl);
    assert!(openssl.args(request.split(' ')).current_dir(&other).output().unwrap().status.success());
    let foreign = format!("sslrootcert={}/root", other.path().display());
    Db::connect(&format!("{url}&{foreign}"), MIGRATIONS).await.unwrap();
    let open_error = open_error(&format!("{plain}?sslmode=verify-ca&{foreign}")).await;
    assert!(open_error.contains("certificate"), "{open_error}");
    let waited = Db::wait_for_server(&format!("{plain}?sslmode=verify-ca&{foreign}"), DEADLINE).await;
    waited.expect("a refused certificate is no reason to wait");

    let root = format!("{}/server.crt", query_text(&admin, "show data_directory").await);
    let own = other.path().join("own");
    std::fs::copy(root, &own).unwrap();
    for (host, mode, works) in [
        ("localhost", "verify-full", true),
        ("127.0.0.1", "verify-full", false),
        ("127.0.0.1", "verify-ca", true),
        ("127.0.0.1", "require", true),
    ] {
        let url = format!("{plain}?host={host}&sslmode={mode}&sslrootcert={}", own.display());
        let opened = Db::connect(&url, MIGRATIONS).await;
        assert_eq!(opened.is_ok(), works, "{host}, {mode}: {opened:?}");
    }
    a_certificate_of_version_1_is_refused_with_remedies_that_work(server).await;
}

async fn a_certificate_of_version_1_is_refused_with_remedies_that_work(server: &TestDb) {
    let without_tls = format!("{}?sslmode=disable", server.url());
    let install = async |command: &str| {
        run(
            &without_tls,
            &format!("copy (select where false) to program '{command}'; select pg_reload_conf()"),
        )
        .await;
    };
    // Since version 3.2, `openssl x509` cannot create an X.509 v1 certificate, and `openssl req` needs a flag
    // for it.
    let sign = "openssl req -new -key server.key -subj /CN=localhost | openssl x509 -req -signkey server.key \
        -out server.crt";
    install(&format!(
        "openssl req -x509v1 -config /dev/null -key server.key -subj /CN=localhost -out server.crt || {sign}"
    ))
    .await;
    let why =
        eventually(DEADLINE, "a refusal", async || Db::check(server.url(), MIGRATIONS).await.err()).await;
    let why = format!("{why:#}");
    assert!(why.contains("sslmode=disable"), "{why}");
    assert!(why.contains("-extfile"), "{why}");
    connect(&without_tls).await;
    install(&format!("echo subjectAltName=DNS:localhost > names; {sign} -extfile names")).await;
    eventually(DEADLINE, "a connection", async || Db::check(server.url(), MIGRATIONS).await.ok()).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_without_createdb_learns_what_to_ask_for_and_then_works() {
    let Some(db) = testkit::own_postgres().await else { return };
    db.administer(&["create role modest login"]).await;
    let url = db.url().replace("postgres://postgres@", "modest:secret@");
    let open_error = open_error(&url).await;
    assert!(open_error.contains("CREATEDB"), "{open_error}");
    assert!(!open_error.contains("secret"), "{open_error}");
    db.administer(&[open_error.split('`').nth(1).unwrap()]).await;
    NewAccount::of("ana", 1).insert(&connect(&url).await).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_in_latin1_says_why_it_refuses_a_name() {
    let Some(db) = testkit::postgres().await else { return };
    db.administer(&["create database {db} encoding 'LATIN1' locale 'C' template template0"]).await;
    let db = connect(db.url()).await;
    NewAccount::of("José", 1).insert(&db).await.unwrap();
    let problem = service_db::problem(&NewAccount::of("美咲", 2).insert(&db).await.unwrap_err());
    assert_eq!(problem.status, 400, "{problem}");
    assert!(problem.to_string().contains("encoding"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pgbouncer_is_named_as_the_cause_in_each_mode_and_nothing_is_changed() {
    let (Some(db), Some(pgbouncer)) = (testkit::postgres().await, Tool::PGBOUNCER.find()) else { return };
    db.administer(&["create database {db}"]).await;
    let (server, name) = (address_of(&db), db.url().rsplit_once('/').unwrap().1);
    for mode in ["session", "transaction"] {
        for ignored in ["", "extra_float_digits", "options", "extra_float_digits,options"] {
            let (dir, port) = (tempfile::tempdir().unwrap(), free_ports(1)[0]);
            let (file, is_root) =
                (dir.path().join("pgbouncer.ini"), dir.path().metadata().unwrap().uid() == 0);
            let settings = format!(
                "[databases]\n\
                 {name} = host={} port={} user=postgres\n\
                 [pgbouncer]\n\
                 listen_addr = 127.0.0.1\n\
                 listen_port = {port}\n\
                 unix_socket_dir =\n\
                 auth_type = any\n\
                 pool_mode = {mode}\n\
                 ignore_startup_parameters = {ignored}\n",
                server.ip(),
                server.port()
            );
            std::fs::write(&file, settings).unwrap();
            let mut command = testkit::command(&pgbouncer);
            command.args(is_root.then_some("--user=nobody")).arg(file);
            let _pooler = Program::spawn("pgbouncer", command).unwrap();
            eventually(DEADLINE, "PgBouncer", async || TcpStream::connect(("127.0.0.1", port)).await.ok())
                .await;
            for database in [name, "not_listed"] {
                let url = format!("postgres://postgres@127.0.0.1:{port}/{database}");
                let checked = format!("{:#}", Db::check(&url, MIGRATIONS).await.unwrap_err());
                for open_error in [checked, open_error(&url).await] {
                    assert!(open_error.contains("PgBouncer"), "{mode}, {ignored:?}: {open_error}");
                }
            }
        }
    }
    assert_eq!(
        query_text(db.url(), "select count(*)::text from pg_tables where schemaname = 'public'").await,
        "0"
    );
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_is_created_in_utf8_also_on_a_latin1_server_and_without_the_database_postgres() {
    let Some(db) = testkit::own_postgres().await else { return };
    // As after `initdb --encoding LATIN1`.
    let template = [
        "alter database template1 is_template false",
        "drop database template1",
        "create database template1 encoding 'LATIN1' template template0",
    ];
    db.administer(&template).await;
    let template1 = format!("{}/template1", db.url().rsplit_once('/').unwrap().0);
    run(&template1, "drop database postgres with (force)").await;
    NewAccount::of("美咲", 1).insert(&connect(db.url()).await).await.unwrap();

    // Only the database in the shop's URL is left to connect to. It is in UTF8, and the template is not.
    run(db.url(), "alter database template1 allow_connections false").await;
    NewAccount::of("美咲", 1).insert(&connect(&db.url_for("billing")).await).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_busy_shops_fit_into_the_default_number_of_connections() {
    /// Two instances of three services, and the payment gateway. A load test starts a second shop.
    const INSTANCES: usize = 2 * 7;
    /// Each instance with a lock cluster has a connection for its `Agreement`.
    const AGREEMENTS: usize = 2 * 6;
    /// PostgreSQL keeps 3 of its 100 for administrators.
    const ALLOWED: usize = 97;
    const SLOW: &str = "select pg_backend_pid() from pg_sleep(0.05)";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let reads = (0..20).map(async |_| with_reader!(db, c => sqlx::query_scalar(SLOW).fetch_one(c).await));
    let writes = (0..20).map(async |_| with_writer!(db, c => sqlx::query_scalar(SLOW).fetch_one(c).await));
    let (reads, writes) = tokio::join!(join_all(reads), join_all(writes));
    let connections: BTreeSet<i32> = reads.into_iter().chain(writes).map(Result::unwrap).collect();
    assert!(connections.len() * INSTANCES + AGREEMENTS <= ALLOWED, "an instance opens {}", connections.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_plan_for_a_small_table_uses_its_index_and_is_not_compiled() {
    let Some(database) = testkit::postgres().await else { return };
    let db = &connect(database.url()).await;
    NewAccount::of("ana", 1).insert(db).await.unwrap();
    with_writer!(db, c => sqlx::query("analyze account").execute(c).await.map(|_| ())).unwrap();
    let plan = async |sql: &'static str| {
        let lines: Vec<String> = with_reader!(db, c => sqlx::query_scalar(sql).fetch_all(c).await).unwrap();
        lines.join("\n")
    };
    let with_index = plan("explain select * from account where guarded and owner = 'ana'").await;
    assert!(with_index.contains("Index Scan"), "{with_index}");
    let without = plan("explain select * from account where balance = 1").await;
    assert!(without.contains("Seq Scan"), "{without}");
    assert!(!without.contains("JIT"), "{without}");
}
