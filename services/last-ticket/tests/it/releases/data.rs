//! The data stored by each release loads intact. `tests/releases/make` recorded it with that release's
//! programs, and chose the buyers, events and locks that are named here.

use std::fs;
use std::path::Path;

use last_ticket::{Shop, ShopConfig};
use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_node::{Node, NodeConfig, Secret};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use sqlx::migrate::MigrateDatabase as _;
use sqlx::{AssertSqlSafe, Connection as _};
use sqlx_postgres::{PgConnection, Postgres};
use sqlx_sqlite::SqliteConnection;
use tempfile::TempDir;
use testkit::{DEADLINE, TestDb, eventually, wait_ready};
use ticketing_types::EventId;
use tokio_util::sync::CancellationToken;

use super::Release;
use crate::support::ApiClient;
use crate::support::client::{LOCK_WAIT, assert_audit_passes, send_retrying};

/// The recorded status of a request during which the shop was killed.
const NO_RESPONSE: u16 = 0;

/// A purchase that the release handled: a line of `purchases.jsonl`.
#[derive(Deserialize)]
struct RecordedPurchase {
    request: Value,
    /// The HTTP status, or [`NO_RESPONSE`].
    status: u16,
    #[serde(rename = "answer")]
    response_body: String,
    #[serde(rename = "ends")]
    final_state: String,
}

/// Starts the current shop on a release's data, and checks that old and new purchases work.
pub(super) async fn assert_shop_continues(dir: &Path, config: ShopConfig) {
    let identity = fs::read_to_string(dir.join("lock-node-1/identity")).unwrap();
    let api = ApiClient::at(&config.ports);
    let shop = Shop::start(config, CancellationToken::new()).await.unwrap();

    let cluster = api.retry_at_lock_leader(Method::GET, "/v1/cluster", |request| request).await.body;
    assert!(identity.contains(cluster["cluster_id"].as_str().unwrap()), "another cluster: {cluster}");

    let purchases = read_purchases(dir);
    assert!(purchases.iter().any(|purchase| purchase.status == NO_RESPONSE), "no purchase was interrupted");
    for purchase in &purchases {
        assert_finishes_and_replays(&api, purchase).await;
    }

    // A stored cart may have more than 10 tickets, and a new one may not.
    let line = json!({"event_id": "gala", "quantity": 6});
    let large_cart = json!({"buyer": "large-cart", "items": [line, line], "card": "card_ok"});
    send_retrying(api.purchase("new", &large_cart)).await.problem(400, "invalid-request");
    let hold = api.request_on(api.ports().inventory[0], Method::PUT, "/v1/holds/new");
    send_retrying(hold.json(&large_cart)).await.is(400);

    // An old purchase can be cancelled, and an old cancellation does not count towards the buyer's limit.
    let finished = purchase_of(&api, "finished").await;
    let cancel_path = format!("/v1/purchases/{}/cancel", finished["id"].as_str().unwrap());
    assert_eq!(api.post(&cancel_path, &json!({})).await.is(200).body["status"], "cancelled");
    for (event, status) in [("gala", 201), ("one-each", 201), ("locked", 201), ("one-seat", 409)] {
        let items = json!([{"event_id": event, "quantity": 1}]);
        let order = json!({"buyer": "cancelled", "items": items, "card": "card_ok"});
        send_retrying(api.purchase(event, &order)).await.is(status);
        // The audit also checks that the new fencing token is not below the stored ones.
        assert_audit_passes(&api.settled_audit(&EventId::parse(event).unwrap()).await);
    }

    api.assert_shop_passes().await;
    crate::observability::metrics::assert_sums_fit_the_audits(&api).await;
    shop.stop().await.unwrap();
}

/// Checks that a recorded purchase reaches its final status, and that a retry replays its response.
async fn assert_finishes_and_replays(api: &ApiClient, recorded: &RecordedPurchase) {
    let buyer = recorded.request["buyer"].as_str().unwrap();
    let final_state = &recorded.final_state;
    let purchase =
        eventually(DEADLINE, &format!("the purchase of {buyer} to be {final_state}"), async || {
            Some(purchase_of(api, buyer).await).filter(|purchase| purchase["status"] == *final_state)
        })
        .await;
    assert_eq!(purchase["items"], recorded.request["items"]);

    // A purchase interrupted during capture becomes `completed` just before its response is stored.
    let replay = eventually(DEADLINE, &format!("a response for {buyer}"), async || {
        let replay = send_retrying(api.purchase(buyer, &recorded.request)).await;
        (replay.slug() != "purchase-in-progress").then_some(replay)
    })
    .await;
    assert_eq!(replay.header("idempotent-replayed"), Some("true"), "{buyer}: {}", replay.body);
    if matches!(recorded.status, NO_RESPONSE | 202) {
        assert_eq!(replay.status == 201, final_state == "completed", "{buyer}: {}", replay.body);
    } else {
        assert_eq!(replay.is(recorded.status).body, recorded.response_body.parse::<Value>().unwrap());
    }
}

/// Starts the current lock cluster member on a release's data, and checks its locks and its backup.
pub(super) async fn assert_node_continues(dir: &Path) {
    let config = NodeConfig { admin_token: Secret::new("admin"), ..NodeConfig::alone(dir.join("node")) };
    let node = Node::start(config).await.unwrap();
    wait_ready(DEADLINE, node.client_url()).await;
    let config = || ClientConfig::new([node.client_url()]);
    let client = LockClient::connect(config()).await.unwrap();
    let next_token =
        async || client.acquire(&["released".to_owned()], LOCK_WAIT).await.unwrap().fencing_token();

    // The recorded locks are still held, and the fencing tokens continue after theirs.
    let cluster = ClusterClient::new(config()).unwrap();
    for (name, token) in [("early", 2), ("late", 3)] {
        let holder = cluster.lock(name).await.unwrap().and_then(|lock| lock.holder).expect(name);
        assert_eq!(holder.label.as_str(), "holder");
        assert_eq!(holder.fencing_token, token);
    }
    assert_eq!(next_token().await, 4);

    // The release's backup can be restored.
    let mut restore = testkit::command(testkit::binary("lockctl"));
    restore.args(["--url", node.client_url(), "restore"]).arg(dir.join("backup"));
    let output = restore.env("LOCK_ADMIN_TOKEN", "admin").output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("last token is 3)"), "{output:?}");
    assert!((1 << 32..1 << 53).contains(&next_token().await), "the restore has raised the tokens");
    let grant = client.acquire(&["new".to_owned()], LOCK_WAIT).await.unwrap();
    assert_eq!(cluster.lock("new").await.unwrap().unwrap().holder.unwrap().acquire_id, grant.acquire_id());

    // A truncated backup is rejected.
    let backup = fs::read(dir.join("backup")).unwrap();
    fs::write(dir.join("backup"), &backup[..backup.len() - 1]).unwrap();
    assert_eq!(restore.output().await.unwrap().status.code(), Some(1), "a damaged backup is refused");
    client.close().await;
    node.shutdown().await;
}

/// Unpacks the shop of a release for the engine of `db`. Returns its folder, and the settings that open it.
pub(crate) async fn stored_shop(release: Release, db: &TestDb) -> (TempDir, ShopConfig) {
    let is_sqlite = db.url().starts_with("sqlite:");
    let dir = release.unpack(if is_sqlite { "sqlite" } else { "postgres" });
    let mut config = ShopConfig::on_free_ports(dir.path()).unwrap();
    if !is_sqlite {
        config.database_url = Some(db.url().to_owned());
        for service in ["checkout", "inventory", "billing", "gateway"] {
            let dump = fs::read_to_string(dir.path().join(format!("{service}.sql"))).unwrap();
            Postgres::create_database(&db.url_for(service)).await.unwrap();
            execute(&config, service, &dump).await.unwrap();
        }
    }
    (dir, config)
}

/// Runs statements in the database of a service.
pub(crate) async fn execute(config: &ShopConfig, service: &str, sql: &str) -> sqlx::Result<()> {
    let sql = sqlx::raw_sql(AssertSqlSafe(sql));
    if let Some(server) = &config.database_url {
        let mut connection = PgConnection::connect(&service_db::per_service_url(server, service)).await?;
        return sql.execute(&mut connection).await.map(drop);
    }

    let url = format!("sqlite://{}/{service}.db", config.data_dir.display());
    let mut connection = SqliteConnection::connect(&url).await?;
    sql.execute(&mut connection).await?;
    connection.close().await
}

fn read_purchases(dir: &Path) -> Vec<RecordedPurchase> {
    let lines = fs::read_to_string(dir.join("purchases.jsonl")).unwrap();
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Returns the only purchase of a buyer.
async fn purchase_of(api: &ApiClient, buyer: &str) -> Value {
    let list = api.request_on(api.ports().checkout[0], Method::GET, &format!("/v1/purchases?buyer={buyer}"));
    let list = send_retrying(list).await.is(200).body;
    let [purchase] = list["purchases"].as_array().unwrap().as_slice() else { panic!("{buyer}: {list}") };
    purchase.clone()
}
