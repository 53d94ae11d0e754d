//! Tests PostgreSQL URLs against psql: the shop must open the same session, or reject the URL with a reason.

use std::future::ready;
use std::os::unix::fs::MetadataExt as _;

use futures::{StreamExt as _, stream};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use service_db::{per_service_url, with_reader};
use testkit::{DEADLINE, Relay, TestDb, eventually, free_ports, repeat_until};
use tokio::net::TcpListener;

use crate::support::{address_of, connect, open_error, query_text, run_sql, try_connect};

/// Describes a session in one line, for comparison. It omits the two clients' default application names.
const DESCRIBE_SESSION: &str = "select concat_ws(' | ', current_user, current_database(), inet_server_port(),
    current_setting('work_mem'), nullif(nullif(current_setting('application_name'), 'psql'), 'last-ticket'))";

/// URLs that work. `{closed}` refuses connections, `{silent}` never responds, `{ipv6}` is the server on
/// `[::1]`.
const BOTH_ACCEPT: &[&str] = &[
    "postgresql://postgres@{server}/shop",
    "postgres://postgres@{server}",
    "postgres://postgres@{server}/?",
    "postgres://postgres:@localhost:{port}/shop?sslmode=disable&",
    "postgres://%70ostgres@127.0.0.%31:{port}/%73hop",
    "postgres://postgres@{server}/a%20b%2Fc%3F%40é",
    "postgres://postgres@{server}/a#b",
    "postgres://postgres@{server}/other?dbname=shop",
    "postgres://postgres@{ipv6}/shop",
    "postgres://postgres@{closed},{ipv6}/shop",
    "postgres://postgres@{closed},{server}/shop?target_session_attrs=primary",
    "postgres://postgres@{silent},{server}/shop?connect_timeout=2",
    "postgres://postgres@{encoded folder}:{port}/shop",
    "postgres://postgres@{encoded folder}:{port}/shop?sslmode=require",
    "postgres://postgres@/shop?host={folder}&port={port}",
    "postgres://postgres@:{port}/shop?host={folder}",
    "postgres:///shop?host={folder}/missing,127.0.0.1&port={port}&user=postgres",
    "postgres://?host=127.0.0.1&port={port}&user=postgres&dbname=shop",
    "postgres://postgres@{encoded folder}:{port}/shop?host=127.0.0.1",
    "postgres://postgres@/shop?hostaddr=127.0.0.1&host={folder}&port={port}",
    "postgres://ana:a?b#c:d+e=f@{server}/anas",
    "postgres://ana@{encoded folder}:{port}/anas?passfile={passwords}",
    "postgres://ana@/anas?host={folder}&port={port}&passfile={passwords}",
    "postgres://ana@localhost:{port}/anas?hostaddr=127.0.0.1&passfile={passwords}",
    "postgres://postgres@{server}/shop?passfile={folder}/missing",
    "postgres://ana:a%3Fb%23c%3Ad%2Be%3Df@{server}/anas",
    "postgres://{server}/anas?user=ana&password=a?b#c:d+e%3Df",
    "postgres://postgres@{server}/shop?options=-c%20work_mem%3D7MB&application_name=a+b",
    "postgres://postgres@{server}/shop?fallback_application_name=till&application_name=door",
    "postgres://postgres@{server}/shop?sslmode=allow&gssencmode=disable&channel_binding=prefer",
    "postgres://postgres@{server}/shop?keepalives=1&keepalives_idle=30&client_encoding=LATIN1&connect_timeout=0",
];

/// URLs that psql accepts and the shop does not, each with an expected error substring.
const ONLY_PSQL_ACCEPTS: &[(&str, &str)] = &[
    ("postgres://postgres@{server}/shop?target_session_attrs=prefer-standby", "target_session_attrs"),
    ("postgres://postgres@{server}/shop?replication=database", "replication"),
    ("postgres://postgres@{server}/shop?sslcrl={folder}/revoked", "sslcrl"),
    ("postgres://postgres@{server}/shop?ssl_min_protocol_version=TLSv1.3", "ssl_min_protocol_version"),
    ("postgres://postgres@{encoded folder}:{port}/shop?requirepeer={owner}", "requirepeer"),
    ("postgres://postgres@{server}/a@b", "%40"),
    ("postgres://postgres@{server}/shop?options=-cdefault_transaction_read_only%3Don", "read-only"),
];

/// URLs that both reject, each with a substring of the shop's error.
const BOTH_REJECT: &[(&str, &str)] = &[
    ("postgres://postgres@{server}/shop?sslmod=require", "sslmod"),
    ("postgres://postgres@{server}/shop?sslmode=required", "sslmode"),
    ("postgres://postgres@{server}/shop?sslmode", "="),
    ("postgres://postgres@{server}/shop?ssl=true", "TLS"),
    ("postgres://postgres@{server}/shop?requiressl=1", "TLS"),
    ("postgres://postgres@{server}/shop?requiressl=1%20", "TLS"),
    ("postgres://postgres@{server}/shop?sslmode=verify-full&sslrootcert={folder}/missing", "sslrootcert"),
    ("postgres://postgres@{server}/shop?sslmode=require&sslrootcert={folder}/missing", "sslrootcert"),
    ("postgres://postgres@{server}/shop?sslmode=require&sslcert={folder}/missing", "sslcert"),
    ("postgres://postgres@{server}/shop?channel_binding=require", "channel_binding"),
    ("postgres://postgres@{server}/shop?target_session_attrs=standby", "target_session_attrs"),
    ("postgres://postgres@{server}/shop?connect_timeout=soon", "connect_timeout"),
    ("postgres://postgres@{server}/shop?port={port},{port}", "ports"),
    ("postgres://postgres@{server}/shop?hostaddr=localhost", "hostaddr"),
    ("postgres://postgres@{server}/sh%00op", "%00"),
    ("postgres://postgres@127.0.0.1:70000/shop", "port"),
    ("postgres://postgres@[::1/shop", "]"),
    ("postgres://postgres@{silent}/shop?connect_timeout=2", "did not respond"),
    ("postgres://ana@{server}/anas?passfile={passwords}", "password"),
    ("postgres://ana:wrong@{server}/anas", "password"),
];

/// A URL of the tables above, with the expected results.
struct Case {
    url: &'static str,
    psql_accepts: bool,
    /// A substring of the shop's error, or `None` if the shop must get the same session as psql.
    shop_error: Option<&'static str>,
}

impl Case {
    fn all() -> Vec<Self> {
        let mut cases = Vec::new();
        for &url in BOTH_ACCEPT {
            cases.push(Self { url, psql_accepts: true, shop_error: None });
        }
        for &(url, error) in ONLY_PSQL_ACCEPTS {
            cases.push(Self { url, psql_accepts: true, shop_error: Some(error) });
        }
        for &(url, error) in BOTH_REJECT {
            cases.push(Self { url, psql_accepts: false, shop_error: Some(error) });
        }
        cases
    }

    /// Connects with psql and with the shop. Describes both results if either is unexpected.
    async fn find_mismatch(self, placeholders: &[(&str, String)]) -> Option<String> {
        let mut url = self.url.to_owned();
        for (name, value) in placeholders {
            url = url.replace(name, value);
        }
        let [psql, shop] = psql_and_shop(&url, self.psql_accepts).await;

        let is_psql_right = psql.is_ok() == self.psql_accepts;
        let is_shop_right = match self.shop_error {
            None => shop == psql,
            Some(expected) => shop.as_ref().is_err_and(|error| error.contains(expected)),
        };
        if is_psql_right && is_shop_right {
            return None;
        }
        Some(format!("{url}\n  psql: {psql:?}\n  shop: {shop:?}"))
    }
}

/// Starts a server with the databases of the URLs above, and a role that needs a password.
async fn start_server() -> Option<TestDb> {
    let db = testkit::own_postgres().await?;
    db.administer(&[
        "create role ana login password 'a?b#c:d+e=f'",
        "create database anas owner ana",
        "create database shop",
        "create database \"a b/c?@é\"",
        "create database \"a#b\"",
        "create database \"a@b\"",
        "copy (values ('host all ana all scram-sha-256'), ('local all ana scram-sha-256'),
            ('host all all all trust'), ('local all all trust'))
            to program 'cat > pg_hba.conf'",
        "select pg_reload_conf()",
    ])
    .await;
    let without_password = format!("postgres://ana@{}/anas", address_of(&db));
    eventually(DEADLINE, "the new rules for passwords", async || psql_session(&without_password).await.err())
        .await;
    Some(db)
}

/// Returns the description of psql's session, or its error.
async fn psql_session(url: &str) -> Result<String, String> {
    let mut psql = testkit::command(kit_host::installed_postgres().unwrap().join("psql"));
    // `-XAtw`: no psqlrc, unaligned output, no header, and no password prompt.
    let output = psql
        .args(["-XAtw", "-c", DESCRIBE_SESSION, url])
        .env("PGCLIENTENCODING", "UTF8")
        .output()
        .await
        .unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

/// Returns the description of the shop's session, or its error without the outermost context, which may
/// repeat the URL.
async fn shop_session(url: &str) -> Result<String, String> {
    let db = try_connect(url)
        .await
        .map_err(|error| error.chain().skip(1).map(|cause| format!("{cause}. ")).collect::<String>())?;
    let session = with_reader!(db, c => sqlx::query_scalar(DESCRIBE_SESSION).fetch_one(c).await);
    session.map_err(|error| error.to_string())
}

/// Returns what psql and the shop make of a URL: the session, or the error.
async fn psql_and_shop(url: &str, has_live_host: bool) -> [Result<String, String>; 2] {
    repeat_until(&format!("a host of {url} responds in time"), async || {
        let (psql, shop) = tokio::join!(psql_session(url), tokio::time::timeout(DEADLINE, shop_session(url)));
        let shop = shop.expect(url);
        // The short timeout is meant for the silent host, but during a stall it also expires for a live one.
        let may_be_late = has_live_host && url.contains("connect_timeout=2");
        let psql_gave_up = psql.as_ref().is_err_and(|error| error.contains("timeout expired"));
        let shop_gave_up = shop.as_ref().is_err_and(|error| error.contains("did not respond"));
        let was_late = may_be_late && (psql_gave_up || shop_gave_up);
        (!was_late).then_some([psql, shop])
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_url_means_what_it_means_to_psql_or_is_refused_with_the_cause() {
    // Some of the URLs leave out what these variables would add.
    if !testkit::shell_lacks(&["PGAPPNAME", "PGDATABASE", "PGPASSWORD"]) {
        return;
    }
    let Some(db) = start_server().await else { return };

    // Set up what the placeholders in the URLs stand for.
    let server = address_of(&db);
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let folder =
        query_text(&format!("postgres://postgres@{server}/postgres"), "show unix_socket_directories").await;
    let owner_uid = std::fs::metadata(&folder).unwrap().uid().to_string();
    let owner = testkit::command("id").args(["-nu", &owner_uid]).output().await.unwrap().stdout;
    let ipv6 = Relay::start("[::1]:0", server).await.map(|relay| relay.address).unwrap_or_else(|_| {
        testkit::skip_on_this_system("IPv6, for two of its URLs");
        server
    });
    // Ana's password, with its colon escaped, follows a comment and an entry for another port.
    let passwords = tempfile::NamedTempFile::new().unwrap();
    let lines = [&folder, "localhost"].map(|host| format!("{host}:*:anas:ana:a?b#c\\:d+e=f\r\n"));
    std::fs::write(&passwords, format!("# a comment\n*:1:*:*:wrong\n{}", lines.concat())).unwrap();
    let placeholders = [
        ("{passwords}", passwords.path().display().to_string()),
        ("{server}", server.to_string()),
        ("{port}", server.port().to_string()),
        ("{closed}", format!("127.0.0.1:{}", free_ports(1)[0])),
        ("{silent}", silent.local_addr().unwrap().to_string()),
        ("{ipv6}", ipv6.to_string()),
        ("{encoded folder}", utf8_percent_encode(&folder, NON_ALPHANUMERIC).to_string()),
        ("{folder}", folder),
        ("{owner}", String::from_utf8(owner).unwrap().trim().to_owned()),
    ];

    let mut cases = Case::all();
    // Two URLs wait for a silent host. They come first, and the others are checked meanwhile.
    cases.sort_by_key(|case| !case.url.contains("{silent}"));
    let results = stream::iter(cases).map(|case| case.find_mismatch(&placeholders)).buffer_unordered(3);
    let mismatches: Vec<_> = results.filter_map(ready).collect().await;
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// Unlike psql. Both can decide which database or schema holds the data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_accumulate_and_line_breaks_are_ignored() {
    let Some(db) = testkit::postgres().await else { return };
    for query in ["options=-cwork_mem%3D7MB&options=-cjit%3Doff", "options=-cwork_mem%3D7\nMB\n"] {
        let session = shop_session(&format!("{}?{query}", db.url())).await.unwrap();
        let work_mem = session.split(" | ").nth(3);
        assert_eq!(work_mem, Some("7MB"), "{query}: {session}");
    }
}

#[tokio::test]
async fn an_oversized_password_or_certificate_file_is_rejected_before_connecting() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(2 << 30).unwrap();
    let path = file.path().display();
    for keyword in ["passfile", "sslrootcert", "sslcert", "sslkey"] {
        let error =
            open_error(&format!("postgres://me@127.0.0.1:1/shop?sslmode=require&{keyword}={path}")).await;
        assert!(error.contains(&format!("{path} is too large: the limit is 1 MiB")), "{keyword}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_prefix_that_leaves_no_room_for_the_name_of_a_service_is_named_as_the_cause() {
    let Some(db) = testkit::postgres().await else { return };
    // PostgreSQL truncates names to 63 bytes, so with this prefix all services get the same database.
    let prefix = format!("{}{}", db.url(), "x".repeat(30));
    connect(&per_service_url(&prefix, "gateway")).await;
    run_sql(&prefix, "update _sqlx_migrations set checksum = 'of another service'").await;
    let error = open_error(&per_service_url(&prefix, "inventory")).await;
    assert!(error.contains("63 bytes"), "{error}");
}

#[test]
fn every_service_gets_a_database_of_its_own() {
    // Columns: the shop's URL, and the URL that billing gets.
    let cases = [
        ("postgres://u@h:5", "postgres://u@h:5/billing"),
        ("postgres://u@h:5/", "postgres://u@h:5/billing"),
        ("postgres://u@h/demo", "postgres://u@h/demo_billing"),
        ("postgres://u@h/demo?x=1", "postgres://u@h/demo_billing?x=1"),
        ("u@h/demo", "u@h/demo_billing"),
        ("postgres://u:p?q@h,i/demo", "postgres://u:p?q@h,i/demo_billing"),
        ("postgres://h:5?user=a@b", "postgres://h:5/billing?user=a@b"),
        ("postgres://?host=/tmp", "postgres:///billing?host=/tmp"),
        ("postgres://h?dbname=demo&user=u", "postgres://h/billing?dbname=demo_billing&user=u"),
        ("postgres://h/a?db%6Eame=demo", "postgres://h/a_billing?db%6Eame=demo_billing"),
        ("sqlite:///data/shop?mode=rwc", "sqlite:///data/shop_billing?mode=rwc"),
    ];
    for (server, billing) in cases {
        assert_eq!(per_service_url(server, "billing"), billing);
    }
}
