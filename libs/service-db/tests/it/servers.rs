//! PostgreSQL as people run it: with TLS, with limited privileges, with another encoding, behind a pooler.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use futures::future::join_all;
use service_db::{Db, with_reader, with_writer};
use testkit::{DEADLINE, Program, TestDb, Tool, eventually, free_ports};
use tokio::net::TcpStream;

use crate::support::{
    MIGRATIONS, NewAccount, address_of, connect, open_error, query_text, run_sql, suggested_sql,
};

/// `copy … to program` runs a shell command on the server, so that the files belong to its user.
const CREATE_CERTIFICATE: &str = "copy (select where false) to program \
    'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
    -subj /CN=localhost -addext subjectAltName=DNS:localhost \
    -addext basicConstraints=critical,CA:FALSE -keyout server.key -out server.crt'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_url_can_require_tls() {
    let (Some(server), Some(openssl)) = (testkit::own_postgres().await, Tool::OPENSSL.find()) else { return };
    if std::env::home_dir().is_some_and(|home| home.join(".postgresql/root.crt").exists()) {
        return testkit::skip("a home folder without .postgresql/root.crt");
    }
    server.administer(&[CREATE_CERTIFICATE, "alter system set ssl = on", "select pg_reload_conf()"]).await;

    let url = format!("{}?sslmode=require", server.url());
    let db = eventually(DEADLINE, "a connection with TLS", async || Db::connect(&url, MIGRATIONS).await.ok())
        .await;
    const HAS_TLS: &str = "select ssl from pg_stat_ssl where pid = pg_backend_pid()";
    let has_tls: bool = with_reader!(db, c => sqlx::query_scalar(HAS_TLS).fetch_one(c).await).unwrap();
    assert!(has_tls);

    let dir = tempfile::tempdir().unwrap();
    assert_a_root_certificate_is_checked(&server, &openssl, dir.path()).await;
    assert_a_renewed_certificate_needs_no_restart(&server, dir.path()).await;
    assert_a_ca_as_server_is_refused_with_a_working_remedy(&server, dir.path()).await;
    assert_x509_v1_is_refused_with_working_remedies(&server).await;
}

async fn assert_a_root_certificate_is_checked(server: &TestDb, openssl: &Path, dir: &Path) {
    let base_url = server.url();

    // Trust a CA that has not signed the server's certificate.
    let request =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout key -out root";
    let mut openssl = testkit::blocking_command(openssl);
    assert!(openssl.args(request.split(' ')).current_dir(dir).output().unwrap().status.success());
    let wrong_ca = format!("sslrootcert={}/root", dir.display());
    Db::connect(&format!("{base_url}?sslmode=prefer&{wrong_ca}"), MIGRATIONS).await.unwrap();
    for mode in ["require", "verify-ca"] {
        let error = open_error(&format!("{base_url}?sslmode={mode}&{wrong_ca}")).await;
        assert!(error.contains("has not signed the server's certificate"), "{mode}: {error}");
    }
    let wait = Db::server_wait(&format!("{base_url}?sslmode=verify-ca&{wrong_ca}"), DEADLINE).unwrap();
    wait.unwrap().until_running().await.expect("a refused certificate is not a reason to wait");

    // With an empty file, the driver has no CA at all. So it adds no public ones.
    std::fs::write(dir.join("empty"), "").unwrap();
    let error =
        open_error(&format!("{base_url}?sslmode=verify-ca&sslrootcert={}/empty", dir.display())).await;
    assert!(error.contains("no root trust anchors"), "{error}");
    assert!(error.contains("PEM format"), "{error}");

    // Trust the server's own certificate.
    let admin_url = format!("postgres://postgres@{}", address_of(server));
    let server_certificate = format!("{}/server.crt", query_text(&admin_url, "show data_directory").await);
    let trusted_ca = dir.join("own");
    std::fs::copy(server_certificate, &trusted_ca).unwrap();
    // The certificate names only `localhost`. Columns: host, sslmode, whether the connection succeeds.
    let cases = [
        ("localhost", "verify-full", true),
        ("127.0.0.1", "verify-full", false),
        ("localhost&hostaddr=127.0.0.1", "verify-full", true),
        ("other.invalid&hostaddr=127.0.0.1", "verify-full", false),
        ("other.invalid&hostaddr=127.0.0.1", "verify-ca", true),
        ("127.0.0.1", "verify-ca", true),
        ("127.0.0.1", "require", true),
    ];
    for (host, mode, should_connect) in cases {
        let url = format!("{base_url}?host={host}&sslmode={mode}&sslrootcert={}", trusted_ca.display());
        let result = Db::connect(&url, MIGRATIONS).await;
        assert_eq!(result.is_ok(), should_connect, "{host}, {mode}: {result:?}");
    }
}

async fn assert_a_renewed_certificate_needs_no_restart(server: &TestDb, dir: &Path) {
    let unverified = format!("{}?sslmode=require", server.url());
    let root_cert = dir.join("renewed");
    let trust_the_server = async || {
        std::fs::write(&root_cert, query_text(&unverified, "select pg_read_file('server.crt')").await)
            .unwrap();
    };
    trust_the_server().await;
    let verified = format!("{unverified}&application_name=renewed&sslrootcert={}", root_cert.display());
    let db = connect(&verified).await;
    let read = async || with_reader!(db, c => sqlx::query("select 1").execute(c).await.map(drop)).ok();
    read().await.unwrap();

    server.administer(&[CREATE_CERTIFICATE, "select pg_reload_conf()"]).await;
    trust_the_server().await;
    eventually(DEADLINE, "the new certificate", async || Db::check(&verified, MIGRATIONS).await.ok()).await;
    let disconnect =
        "select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'renewed'";
    server.administer(&[disconnect]).await;
    eventually(DEADLINE, "a new connection", read).await;
}

async fn assert_a_ca_as_server_is_refused_with_a_working_remedy(server: &TestDb, dir: &Path) {
    // PostgreSQL's manual creates such a certificate, and psql accepts it as its own root certificate.
    let create_certificate = "copy (select where false) to program \
        'openssl req -x509 -key server.key -subj /CN=localhost -config /dev/null \
        -addext basicConstraints=critical,CA:TRUE -out server.crt'";
    server.administer(&[create_certificate, "select pg_reload_conf()"]).await;
    let unverified = format!("{}?sslmode=require", server.url());
    let root_cert = dir.join("ca");
    std::fs::write(&root_cert, query_text(&unverified, "select pg_read_file('server.crt')").await).unwrap();

    // Until the reload, the server presents its earlier certificate, which gets another error.
    let verified = format!("{unverified}&sslrootcert={}", root_cert.display());
    let error = eventually(DEADLINE, "the advice to reissue the certificate", async || {
        Some(open_error(&verified).await).filter(|error| error.contains("Reissue it with CA:FALSE"))
    })
    .await;
    assert!(error.contains("remove sslrootcert"), "{error}");
    connect(&unverified).await;
}

async fn assert_x509_v1_is_refused_with_working_remedies(server: &TestDb) {
    let without_tls = format!("{}?sslmode=disable", server.url());
    let run_and_reload = async |command: &str| {
        run_sql(
            &without_tls,
            &format!("copy (select where false) to program '{command}'; select pg_reload_conf()"),
        )
        .await;
    };
    // Since version 3.2, `openssl x509` cannot create an X.509 v1 certificate, and `openssl req` needs a flag
    // for it.
    let sign = "openssl req -new -key server.key -subj /CN=localhost | openssl x509 -req -signkey server.key \
        -out server.crt";
    run_and_reload(&format!(
        "openssl req -x509v1 -config /dev/null -key server.key -subj /CN=localhost -out server.crt || {sign}"
    ))
    .await;
    let error =
        eventually(DEADLINE, "a refusal", async || Db::check(server.url(), MIGRATIONS).await.err()).await;
    let error = format!("{error:#}");
    assert!(error.contains("sslmode=disable"), "{error}");
    assert!(error.contains("-extfile"), "{error}");

    // Both suggested remedies work.
    connect(&without_tls).await;
    run_and_reload(&format!("echo subjectAltName=DNS:localhost > names; {sign} -extfile names")).await;
    eventually(DEADLINE, "a connection", async || Db::check(server.url(), MIGRATIONS).await.ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_role_without_createdb_learns_what_to_ask_for_and_then_works() {
    let Some(db) = testkit::own_postgres().await else { return };
    db.administer(&["create role modest login"]).await;
    let url = db.url().replace("postgres://postgres@", "modest:secret@");
    let error = open_error(&url).await;
    assert!(error.contains("CREATEDB"), "{error}");
    assert!(!error.contains("secret"), "{error}");

    db.administer(&[suggested_sql(&error)]).await;
    NewAccount::new("ana", 1).insert(&connect(&url).await).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_role_with_only_createdb_drops_its_database_despite_its_sessions_and_autovacuum() {
    const VACUUMS: &str =
        "select exists (select from pg_stat_progress_vacuum where datname = current_database())";
    let Some(db) = testkit::own_postgres().await else { return };
    let setup = ["create role modest login createdb", "create database {db} owner modest"];
    db.administer(&setup).await;
    db.administer(&["alter system set autovacuum_naptime = 1", "select pg_reload_conf()"]).await;
    let url = db.url().replace("postgres://postgres@", "postgres://modest@");

    // With these settings, autovacuum needs minutes for the table.
    let mut session = service_db::connect_to_postgres(&url).await.unwrap();
    let slow_table =
        "create table slow with (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)
        as select generate_series(1, 200000); delete from slow";
    sqlx::raw_sql(slow_table).execute(&mut session).await.unwrap();
    testkit::eventually(testkit::DEADLINE, "autovacuum runs", async || {
        sqlx::query_scalar::<_, bool>(VACUUMS).fetch_one(&mut session).await.unwrap().then_some(())
    })
    .await;

    service_db::drop_postgres_database(&url).await.unwrap();
    db.administer(&[
        "do $$ begin assert not exists (select from pg_database where datname = '{db}'); end $$",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_in_latin1_says_why_it_refuses_a_name() {
    let Some(db) = testkit::postgres().await else { return };
    db.administer(&["create database {db} encoding 'LATIN1' locale 'C' template template0"]).await;
    let db = connect(db.url()).await;
    NewAccount::new("José", 1).insert(&db).await.unwrap();

    let problem = service_db::problem(&NewAccount::new("美咲", 2).insert(&db).await.unwrap_err());
    assert_eq!(problem.status, 400, "{problem}");
    assert!(problem.to_string().contains("encoding"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pgbouncer_is_named_as_the_cause_in_each_mode_and_nothing_is_changed() {
    let (Some(db), Some(pgbouncer)) = (testkit::postgres().await, Tool::PGBOUNCER.find()) else { return };
    db.administer(&["create database {db}"]).await;
    let server = address_of(&db);
    let name = db.url().rsplit_once('/').unwrap().1;
    for mode in ["session", "transaction"] {
        for ignored_parameters in ["", "extra_float_digits", "options", "extra_float_digits,options"] {
            let dir = tempfile::tempdir().unwrap();
            let port = free_ports(1)[0];
            let file = dir.path().join("pgbouncer.ini");
            let is_root = dir.path().metadata().unwrap().uid() == 0;
            let settings = pgbouncer_config(server, name, port, mode, ignored_parameters);
            std::fs::write(&file, settings).unwrap();
            let mut command = testkit::command(&pgbouncer);

            // PgBouncer refuses to run as root.
            command.args(is_root.then_some("--user=nobody")).arg(file);
            let _pooler = Program::spawn("pgbouncer", command).unwrap();
            eventually(DEADLINE, "PgBouncer", async || TcpStream::connect(("127.0.0.1", port)).await.ok())
                .await;

            for database in [name, "not_listed"] {
                let url = format!("postgres://postgres@127.0.0.1:{port}/{database}");
                let check_error = format!("{:#}", Db::check(&url, MIGRATIONS).await.unwrap_err());
                for error in [check_error, open_error(&url).await] {
                    assert!(error.contains("PgBouncer"), "{mode}, {ignored_parameters:?}: {error}");
                }
            }
        }
    }

    let count_tables = "select count(*)::text from pg_tables where schemaname = 'public'";
    assert_eq!(query_text(db.url(), count_tables).await, "0");
}

/// Returns a `pgbouncer.ini` that listens on `port`, and forwards the database `name` to `server`.
fn pgbouncer_config(
    server: SocketAddr,
    name: &str,
    port: u16,
    mode: &str,
    ignored_parameters: &str,
) -> String {
    format!(
        "[databases]\n\
         {name} = host={} port={} user=postgres\n\
         [pgbouncer]\n\
         listen_addr = 127.0.0.1\n\
         listen_port = {port}\n\
         unix_socket_dir =\n\
         auth_type = any\n\
         pool_mode = {mode}\n\
         ignore_startup_parameters = {ignored_parameters}\n",
        server.ip(),
        server.port()
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_database_is_created_in_utf8_also_on_a_latin1_server_and_without_the_database_postgres() {
    let Some(db) = testkit::own_postgres().await else { return };
    // As after `initdb --encoding LATIN1`.
    let recreate_template = [
        "alter database template1 is_template false",
        "drop database template1",
        "create database template1 encoding 'LATIN1' template template0",
    ];
    db.administer(&recreate_template).await;
    let template1 = format!("{}/template1", db.url().rsplit_once('/').unwrap().0);
    run_sql(&template1, "drop database postgres with (force)").await;
    NewAccount::new("美咲", 1).insert(&connect(db.url()).await).await.unwrap();

    // Only the database in the shop's URL is left to connect to. It is in UTF8, and the template is not.
    run_sql(db.url(), "alter database template1 allow_connections false").await;
    NewAccount::new("美咲", 1).insert(&connect(&db.url_for("billing")).await).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_busy_shops_fit_into_the_default_number_of_connections() {
    /// Two instances of three services, and the payment gateway. A load test starts a second shop.
    const INSTANCES: usize = 2 * 7;
    /// Each instance with a lock cluster has a connection for its `Agreement`.
    const AGREEMENTS: usize = 2 * 6;
    /// PostgreSQL keeps 3 of its 100 for administrators.
    const CONNECTIONS_MAX: usize = 97;
    const SLOW_PID: &str = "select pg_backend_pid() from pg_sleep(0.05)";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;

    // Overlapping slow queries fill both pools. Each connection has its own process id.
    let reads = (0..20).map(async |_| with_reader!(db, c => sqlx::query_scalar(SLOW_PID).fetch_one(c).await));
    let writes =
        (0..20).map(async |_| with_writer!(db, c => sqlx::query_scalar(SLOW_PID).fetch_one(c).await));
    let (reads, writes) = tokio::join!(join_all(reads), join_all(writes));
    let connections: BTreeSet<i32> = reads.into_iter().chain(writes).map(Result::unwrap).collect();
    assert!(
        connections.len() * INSTANCES + AGREEMENTS <= CONNECTIONS_MAX,
        "an instance opens {}",
        connections.len()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_plan_for_a_small_table_uses_its_index_and_is_not_compiled() {
    let Some(database) = testkit::postgres().await else { return };
    let db = &connect(database.url()).await;
    NewAccount::new("ana", 1).insert(db).await.unwrap();
    with_writer!(db, c => sqlx::query("analyze account").execute(c).await.map(|_| ())).unwrap();
    let plan = async |sql: &'static str| {
        let lines: Vec<String> = with_reader!(db, c => sqlx::query_scalar(sql).fetch_all(c).await).unwrap();
        lines.join("\n")
    };

    let with_index = plan("explain select * from account where guarded and owner = 'ana'").await;
    assert!(with_index.contains("Index Scan"), "{with_index}");

    let without_index = plan("explain select * from account where balance = 1").await;
    assert!(without_index.contains("Seq Scan"), "{without_index}");
    assert!(!without_index.contains("JIT"), "{without_index}");
}
