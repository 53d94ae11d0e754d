//! A lock cluster that requires a token from its clients: services with the token work, services without it
//! say why they do not, and the public topology does not reveal the token.

use guard::GuardArgs;
use kit_text::Secret;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use service_kit::args::defaults;
use service_kit::args::{LockArgs, ServiceArgs};
use testkit::DEADLINE;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::support::AllInOne;
use crate::support::client::{ApiClient, BEFORE_HOLDS_EXPIRE, assert_audit_passes, local_url, send_retrying};

const TOKEN: &str = "la-contraseña-de-los-clientes";

fn token() -> Secret {
    Secret::new(TOKEN).unwrap()
}

/// Builds a request to hold one seat at the inventory instance on `port`.
fn hold_request(api: &ApiClient, port: u16, event: &str, strategy: &str) -> RequestBuilder {
    let path = format!("/v1/holds/{}", Uuid::new_v4());
    api.request_on(port, Method::PUT, &path)
        .header("lock-strategy", strategy)
        .json(&json!({ "buyer": "ann", "items": [{ "event_id": event, "quantity": 1 }] }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_shop_uses_the_lock_client_token_and_does_not_expose_it() {
    let shop = AllInOne::with_lock_token(token()).await;
    let api = &shop.api;
    let event = api.event("gala", 3).await;
    let order =
        json!({ "buyer": "ann", "card": "card_ok", "items": [{ "event_id": "gala", "quantity": 2 }] });
    send_retrying(api.purchase("k-1", &order).header("lock-strategy", "raft")).await.is(201);
    assert_audit_passes(&api.settled_audit_within(&event, BEFORE_HOLDS_EXPIRE).await);

    // A member rejects requests without the token.
    let session_path = format!("/v1/sessions/{}", Uuid::new_v4());
    let requests = [
        (Method::PUT, session_path.as_str(), Some(json!({ "ttl_ms": 5000 }))),
        (Method::GET, "/v1/locks", None),
    ];
    for (method, path, body) in requests {
        let send_with_token = async |token: Option<&str>| {
            let customize = |mut request: RequestBuilder| {
                if let Some(body) = &body {
                    request = request.json(body);
                }
                if let Some(token) = token {
                    request = request.header("authorization", format!("Bearer {token}").into_bytes());
                }
                request
            };
            api.retry_at_lock_leader(method.clone(), path, customize).await
        };
        send_with_token(None).await.problem(401, "unauthorized");
        send_with_token(Some("a-guess")).await.problem(401, "unauthorized");
        let reply = send_with_token(Some(TOKEN)).await;
        assert!(reply.is_success(), "{reply:?}");
    }

    // The box office can read the cluster's state, but does not reveal the token.
    let topology = testkit::eventually(DEADLINE, "a topology with the leader", async || {
        let topology = api.get("/v1/topology").await.is(200).body;
        topology["cluster"]["leader"].is_u64().then_some(topology)
    })
    .await;
    assert!(!topology.to_string().contains(TOKEN), "{topology}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_without_the_token_returns_503_for_raft_but_sells_with_atomic() {
    let shop = AllInOne::with_lock_token(token()).await;
    let api = &shop.api;
    api.event("gala", 3).await;
    let lock_urls = api.ports().lock_clients.map(local_url).to_vec();

    for lock_token in [None, Secret::new("a-guess")] {
        // Start a third inventory instance on the shop's database, with a missing or wrong token.
        let shutdown = CancellationToken::new();
        let database = format!("sqlite://{}", shop.data_dir().join("inventory.db").display());
        let cluster = LockArgs { lock_urls: lock_urls.clone(), lock_token };
        let unauthorized = inventory::Config {
            service: ServiceArgs::new("inventory-3", database),
            guard: GuardArgs { cluster: cluster.clone(), ..defaults() },
            ..defaults()
        };
        let unauthorized = inventory::start(unauthorized, shutdown.clone()).await.unwrap();

        // The `raft` strategy needs the lock cluster, while `atomic` needs only the database.
        let reply = send_retrying(hold_request(api, unauthorized.addr.port(), "gala", "raft")).await;
        let reply = reply.problem(503, "lock-unavailable");
        assert_eq!(reply.header("retry-after"), Some("60"), "a rejected token is not a transient error");
        assert!(reply.body["detail"].as_str().unwrap().contains("client token"), "{}", reply.body);
        send_retrying(hold_request(api, unauthorized.addr.port(), "gala", "atomic")).await.is(201);

        // A box office with the same settings is not ready, and names the variable to set.
        let ports = api.ports();
        let box_office = boxoffice::Config {
            listen: ([127, 0, 0, 1], 0).into(),
            checkout_urls: ports.checkout.map(local_url).to_vec(),
            inventory_urls: ports.inventory.map(local_url).to_vec(),
            billing_urls: ports.billing.map(local_url).to_vec(),
            gateway_url: local_url(ports.gateway),
            cluster,
            ..defaults()
        };
        let box_office = boxoffice::start(box_office, shutdown.clone()).await.unwrap();
        let status = testkit::eventually(DEADLINE, "the box office to report the refusal", async || {
            let readiness =
                send_retrying(api.request_on(box_office.addr.port(), Method::GET, "/readyz")).await;
            let detail = readiness.body["checks"]["suite"]["detail"].as_str().unwrap_or_default();
            detail.contains("LOCK_CLIENT_TOKEN").then_some(readiness.status)
        })
        .await;
        assert_eq!(status, 503);

        shutdown.cancel();
        for service in [unauthorized, box_office] {
            service.join().await.unwrap();
        }
    }
    shop.stop().await;
}
