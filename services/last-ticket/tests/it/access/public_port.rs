//! The box office as other machines see it. Administrative routes require the presenter's token, and the
//! services' internal routes cannot be reached at all.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use buyers::{Order, Record, Shop};
use kit_text::Secret;
use last_ticket::Ports;
use reqwest::Method;
use serde_json::{Value, json};
use service_kit::args::defaults;
use service_kit::args::{LockArgs, PresenterArgs};
use service_kit::server::Running;
use testkit::{DEADLINE, eventually, wait_ready};
use ticketing_types::{EventId, Strategy};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::support::client::{ApiClient, assert_audit_passes, send_retrying};
use crate::support::{AllInOne, order};

const TOKEN: &str = "what-the-presenter-knows";

/// The callers that are authorized for a route of the public port.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Caller {
    Anyone,
    Presenter,
    Nobody,
}
use Caller::{Anyone, Nobody, Presenter};

/// The service, route and permitted caller of each route in the services' OpenAPI documents.
const ROUTES: &[(&str, &str, Caller)] = &[
    ("boxoffice", "GET /healthz", Anyone),
    ("boxoffice", "GET /readyz", Anyone),
    ("boxoffice", "GET /metrics", Anyone),
    ("boxoffice", "GET /problems/{name}", Anyone),
    ("boxoffice", "GET /openapi/{document}", Anyone),
    ("boxoffice", "POST /v1/sign-in", Presenter), // with the code of the link instead of the token
    ("boxoffice", "GET /v1/audit", Presenter),
    ("boxoffice", "GET /v1/audit/{event_id}", Anyone),
    ("boxoffice", "GET /v1/faults", Anyone),
    ("boxoffice", "PUT /v1/faults/{point}", Presenter),
    ("boxoffice", "DELETE /v1/faults/{point}", Presenter),
    ("boxoffice", "PUT /v1/breakpoints/{name}", Presenter),
    ("boxoffice", "PUT /v1/lab", Presenter),
    ("boxoffice", "GET /v1/room", Anyone),
    ("boxoffice", "GET /v1/rounds", Anyone),
    ("boxoffice", "POST /v1/rounds", Presenter),
    ("boxoffice", "GET /v1/rounds/{id}", Anyone),
    ("boxoffice", "GET /v1/experiments", Anyone),
    ("boxoffice", "GET /v1/audit/{event_id}/statements", Presenter),
    ("boxoffice", "GET /v1/scene", Anyone),
    ("boxoffice", "PUT /v1/scene", Presenter),
    ("boxoffice", "POST /v1/scene/actions", Presenter),
    ("boxoffice", "POST /v1/scene/votes", Anyone),
    ("boxoffice", "GET /v1/audience", Anyone),
    ("boxoffice", "PUT /v1/poll", Presenter),
    ("boxoffice", "POST /v1/poll/answers", Anyone),
    ("boxoffice", "GET /v1/presenter", Presenter),
    ("boxoffice", "DELETE /v1/stage", Presenter),
    ("boxoffice", "GET /v1/stream", Anyone),
    ("boxoffice", "GET /v1/topology", Anyone),
    ("checkout", "GET /v1/purchases", Nobody),
    ("checkout", "POST /v1/purchases", Anyone),
    ("checkout", "GET /v1/purchases/{id}", Anyone),
    ("checkout", "POST /v1/purchases/{id}/cancel", Anyone),
    ("checkout", "GET /v1/audit-ids", Nobody),
    ("checkout", "GET /v1/counts/pending", Nobody),
    ("checkout", "GET /v1/counts/repeated", Nobody),
    ("checkout", "POST /v1/counts/terms", Nobody),
    ("checkout", "GET /v1/audit-records/{event_id}", Nobody),
    ("checkout", "POST /v1/fence/lookup", Nobody),
    ("inventory", "GET /v1/strategies", Anyone),
    ("inventory", "GET /v1/events/{id}/row", Nobody),
    ("inventory", "GET /v1/events", Anyone),
    ("inventory", "POST /v1/events", Presenter),
    ("inventory", "GET /v1/events/{id}", Anyone),
    ("inventory", "PUT /v1/holds/{id}", Nobody),
    ("inventory", "DELETE /v1/holds/{id}", Nobody),
    ("inventory", "POST /v1/holds/{id}/confirm", Nobody),
    ("inventory", "POST /v1/holds/{id}/cancel", Nobody),
    ("inventory", "GET /v1/audit-ids", Nobody),
    ("inventory", "GET /v1/counts/seats", Nobody),
    ("inventory", "GET /v1/audit-records/{id}", Nobody),
    ("billing", "GET /v1/payments/{id}", Nobody),
    ("billing", "PUT /v1/payments/{id}", Nobody),
    ("billing", "POST /v1/payments/{id}/capture", Nobody),
    ("billing", "POST /v1/captures", Nobody),
    ("billing", "POST /v1/payments/{id}/void", Nobody),
    ("billing", "POST /v1/payments/{id}/refunds", Nobody),
    ("billing", "GET /v1/audit-ids", Nobody),
    ("billing", "POST /v1/audit-records", Nobody),
    ("gateway", "POST /v1/authorizations", Nobody),
    ("gateway", "POST /v1/captures", Nobody),
    ("gateway", "POST /v1/captures/many", Nobody),
    ("gateway", "POST /v1/voids", Nobody),
    ("gateway", "POST /v1/refunds", Nobody),
    ("gateway", "GET /v1/audit-ids", Nobody),
    ("gateway", "GET /v1/counts/repeated", Nobody),
    ("gateway", "POST /v1/ledger/lookup", Nobody),
    ("gateway", "GET /v1/ledger/{reference}", Nobody),
    ("lock-node", "PUT /v1/sessions/{session_id}", Nobody),
    ("lock-node", "DELETE /v1/sessions/{session_id}", Nobody),
    ("lock-node", "POST /v1/sessions/{session_id}/keep-alive", Nobody),
    ("lock-node", "POST /v1/sessions/{session_id}/acquisitions", Nobody),
    ("lock-node", "DELETE /v1/sessions/{session_id}/acquisitions/{acquire_id}", Nobody),
    ("lock-node", "GET /v1/pipe", Nobody),
    ("lock-node", "GET /v1/locks", Anyone),
    ("lock-node", "GET /v1/locks/{name}", Anyone),
    ("lock-node", "POST /v1/locks/{name}/break", Nobody),
    ("lock-node", "GET /v1/cluster", Anyone),
    ("lock-node", "GET /v1/cluster/log", Anyone),
    ("lock-node", "POST /v1/cluster/members", Nobody),
    ("lock-node", "DELETE /v1/cluster/members/{id}", Nobody),
    ("lock-node", "POST /v1/cluster/members/{id}/promote", Nobody),
    ("lock-node", "GET /v1/cluster/backup", Nobody),
    ("lock-node", "POST /v1/cluster/restore", Nobody),
];

/// Returns the method and a path of each route that only the presenter may call.
pub(crate) fn presenter_routes() -> impl Iterator<Item = (Method, String)> {
    ROUTES.iter().filter(|(.., caller)| *caller == Presenter).map(|(_, route, _)| {
        let (method, path) = route.split_once(' ').unwrap();
        (method.parse().unwrap(), path.replace(['{', '}'], ""))
    })
}

/// A second box office, with a presenter's token.
struct PublicPort {
    server: Running,
    shutdown: CancellationToken,
    http: reqwest::Client,
}

impl PublicPort {
    async fn open(ports: &Ports) -> Self {
        let urls =
            |ports: &[u16]| ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect::<Vec<_>>();
        let config = boxoffice::Config {
            listen: ([127, 0, 0, 1], 0).into(),
            checkout_urls: urls(&ports.checkout),
            inventory_urls: urls(&ports.inventory),
            billing_urls: urls(&ports.billing),
            gateway_url: urls(&[ports.gateway]).remove(0),
            cluster: LockArgs { lock_urls: urls(&ports.lock_clients), lock_token: None },
            presenter: PresenterArgs { presenter_token: Secret::new(TOKEN) },
            ..defaults()
        };
        let shutdown = CancellationToken::new();
        let server = boxoffice::start(config, shutdown.clone()).await.unwrap();
        let public = Self { server, shutdown, http: reqwest::Client::builder().no_proxy().build().unwrap() };
        // A box office listens before it has checked the instances and found the leader of the lock cluster.
        wait_ready(DEADLINE, &public.url()).await;
        public
    }

    fn url(&self) -> String {
        format!("http://{}", self.server.addr)
    }

    async fn close(self) {
        self.shutdown.cancel();
        self.server.join().await.unwrap();
    }

    /// Sends a request, and returns the status and the `Served-By` header.
    async fn probe(&self, method: &str, path: &str, token: &str) -> (u16, String) {
        let request = self.http.request(method.parse().unwrap(), format!("{}{path}", self.url()));
        let response = request.bearer_auth(token).send().await.unwrap();
        let header = response.headers().get("served-by");
        let served_by = header.and_then(|value| value.to_str().ok()).unwrap_or_default();
        (response.status().as_u16(), served_by.to_owned())
    }

    /// Probes a route's authorization. Retries inconclusive box office errors, such as "not ready".
    async fn caller(&self, service: &str, method: &str, path: &str) -> Caller {
        let path = fill_parameters(path, || "x".to_owned());
        eventually(DEADLINE, &format!("the callers of {method} {path} to be known"), async || {
            match self.probe(method, &path, "a-guess").await {
                (401, _) => Some(Presenter),
                (200, _) => Some(Anyone),
                (_, served_by) if served_by.starts_with(service) => Some(Anyone),
                (404 | 405, _) => Some(Nobody),
                _ => None,
            }
        })
        .await
    }
}

/// Replaces each parameter in a path, such as `{id}`, with a result of `value`.
fn fill_parameters(path: &str, value: impl Fn() -> String) -> String {
    let fill = |segment: &str| if segment.starts_with('{') { value() } else { segment.to_owned() };
    path.split('/').map(fill).collect::<Vec<_>>().join("/")
}

/// Returns the service, method and path of every route in the services' OpenAPI documents.
async fn all_routes(api: &ApiClient) -> Vec<(&'static str, String, String)> {
    let ports = api.ports();
    let mut routes = Vec::new();
    for (service, port) in [
        ("boxoffice", ports.box_office),
        ("checkout", ports.checkout[0]),
        ("inventory", ports.inventory[0]),
        ("billing", ports.billing[0]),
        ("gateway", ports.gateway),
        ("lock-node", ports.lock_clients[0]),
    ] {
        let openapi = send_retrying(api.request_on(port, Method::GET, "/openapi.json")).await.is(200).body;
        for (path, methods) in openapi["paths"].as_object().expect("paths") {
            let methods = methods.as_object().expect("methods").keys();
            routes.extend(methods.map(|method| (service, method.to_uppercase(), path.clone())));
        }
    }
    routes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_of_every_service_is_public_only_if_this_table_says_so() {
    let shop = AllInOne::on_sqlite().await;
    let public = PublicPort::open(shop.api.ports()).await;
    for (service, method, path) in all_routes(&shop.api).await {
        let route = format!("{method} {path}");
        // The box office's document also lists the routes that it proxies.
        let row = ROUTES.iter().find(|&&(owner, listed_route, caller)| {
            let is_proxied = service == "boxoffice" && caller != Nobody;
            listed_route == route && (owner == service || is_proxied)
        });
        let &(service, _, caller) =
            row.unwrap_or_else(|| panic!("add {route} of {service} to the table: is it public?"));
        assert_eq!(public.caller(service, &method, &path).await, caller, "{service}: {route}");
    }
    public.close().await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phones_reach_the_box_office_only() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("127.0.0.2");
    }
    let presenter = PresenterArgs { presenter_token: Secret::new(TOKEN) };
    let shop = AllInOne::with_config(|config| {
        config.phones = true;
        config.presenter = presenter;
    })
    .await;
    let ports = shop.api.ports().clone();

    // 127.0.0.2 stands in for an external address: it does not reach listeners bound to 127.0.0.1.
    let can_connect = |port| std::net::TcpStream::connect(("127.0.0.2", port)).is_ok();
    assert!(can_connect(ports.box_office));
    let internal_ports = [ports.checkout, ports.inventory, ports.billing].concat();
    let internal_ports =
        [&internal_ports[..], &[ports.gateway], &ports.lock_clients, &ports.lock_peers].concat();
    for port in internal_ports {
        assert!(!can_connect(port), "port {port} can be reached");
    }

    shop.api.get("/buy").await.is(200);
    shop.api.post("/v1/rounds", &json!({})).await.problem(401, "unauthorized");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_room_without_a_lock_in_the_cart_does_not_oversell_another_event() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let public = PublicPort::open(shop.api.ports()).await;
    // A room is an event for the audience. This one's id selects the strategy `none`.
    let room = api.event("room-none-1", 100).await;
    let gala = api.event("gala", 1).await;

    // Without a lock, all buyers would read the stock before the first one writes it.
    let delay_fault = api.request(Method::PUT, "/v1/faults/inventory.critical-section");
    send_retrying(delay_fault.json(&json!({ "effect": "delay=100ms" }))).await.is(200);
    let buy = |buyer: usize, events: &[&EventId]| {
        let items: Value = events.iter().map(|id| json!({ "event_id": id, "quantity": 1 })).collect();
        let body = json!({ "buyer": buyer.to_string(), "items": items, "card": "card_ok" });
        let request = public.http.post(format!("{}/v1/purchases", public.url()));
        send_retrying(request.header("idempotency-key", "k").json(&body))
    };

    let carts = [[&room, &gala], [&gala, &room]];
    let responses = futures::future::join_all((0..30).map(|buyer| buy(buyer, &carts[buyer % 2]))).await;
    assert_eq!(responses.iter().filter(|response| response.status == 201).count(), 1, "{responses:#?}");
    assert_audit_passes(&api.settled_audit(&gala).await);
    assert_eq!(buy(30, &[&room]).await.is(201).body["charge_strategy"], "unique");
    public.close().await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_locks_can_be_read_without_learning_the_id_of_a_purchase_or_a_session() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let public = PublicPort::open(shop.api.ports()).await;

    // Open a session, and lock an event and a payment.
    let session = Uuid::new_v4().to_string();
    let purchase = "0b6b1f3e-5c1d-4a9e-8f5b-2d1c3b4a5968";
    // An event id is public, even if it is a UUID.
    let event = format!("event/{}", EventId::random());
    let names = json!([event, format!("payment/{purchase}")]);
    let path = format!("/v1/sessions/{session}");
    for (method, path, body) in [
        (Method::PUT, path.clone(), json!({ "ttl_ms": 60_000, "label": "a-holder" })),
        (Method::POST, path + "/acquisitions", json!({ "acquire_id": 1, "names": names, "wait_ms": 0 })),
    ] {
        let reply = api.retry_at_lock_leader(method, &path, |request| request.json(&body)).await;
        assert!(reply.is_success(), "{reply:?}");
    }

    let get = |path: &str| send_retrying(public.http.get(format!("{}{path}", public.url())));
    for (path, expected) in [
        ("/v1/cluster", "members"),
        ("/v1/locks", event.as_str()),
        ("/v1/locks?prefix=pay", "payment/…4a5968"),
        ("/v1/locks?prefix=payment/&limit=1", "payment/…4a5968"),
        (format!("/v1/locks/{event}").as_str(), "a-holder"),
    ] {
        // The box office says 503 during an election.
        let try_get = async || Some(get(path).await).filter(|reply| reply.status != 503);
        let text = testkit::repeat_until("the lock cluster responds", try_get).await.is(200).body.to_string();
        assert!(text.contains(expected), "{path}: {text}");
        assert!(!text.contains(purchase), "{path}: {text}");
        assert!(!text.contains(&session), "{path}: {text}");
    }

    // A prefix with part of an id would reveal that id character by character. `limit=0` is invalid too.
    for query in
        ["prefix=payment/0", "prefix=payment/f", "prefix=payment%2F0", "prefix=&prefix=payment/0", "limit=0"]
    {
        get(&format!("/v1/locks?{query}")).await.problem(400, "invalid-request");
    }

    let (status, _) = public.probe("POST", &format!("/v1/locks/{event}/break"), TOKEN).await;
    assert_eq!(status, 405, "not even the presenter changes locks here");
    public.close().await;
    shop.stop().await;
}

/// Every id-like string in the responses that the stranger received.
#[derive(Clone, Default)]
struct SeenIds(Arc<Mutex<HashSet<String>>>);

impl SeenIds {
    /// Collects the words in `text` that could be ids.
    fn scan(&self, text: &str) {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let ids = words
            .filter(|word| (4..=64).contains(&word.len()) && word.contains(|c: char| c.is_ascii_digit()));
        self.0.lock().unwrap().extend(ids.map(str::to_owned));
    }

    /// Picks a collected id at random, or makes one up.
    fn pick(&self) -> String {
        let seen = self.0.lock().unwrap();
        let random = Uuid::new_v4();
        let index = random.as_u128() as usize % (seen.len() + 1);
        seen.iter().nth(index).cloned().unwrap_or_else(|| random.to_string())
    }
}

/// Returns a request body that combines the fields of many routes, so that it gets past their validation.
fn universal_body(seen: &SeenIds) -> Value {
    json!({
        "buyer": "stranger",
        "items": [{ "event_id": "gala", "quantity": 1 }],
        "card": "card_ok",
        "id": seen.pick(),
        "name": "Mine",
        "capacity": 1,
        "price": { "amount_minor": 1, "currency": "EUR" },
        "amount": { "amount_minor": 5000, "currency": "EUR" },
        "reference": seen.pick(),
        "ttl_ms": 5000,
        "acquire_id": 1,
        "names": ["event/gala"],
        "wait_ms": 0,
        "fencing_token": 1,
    })
}

/// Calls each path with the five common methods until the deadline, reusing the ids found in responses.
async fn call_all_routes(url: String, paths: Vec<String>, seen: SeenIds, deadline: Instant) {
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    while Instant::now() < deadline {
        for path in &paths {
            for method in [Method::GET, Method::POST, Method::PUT, Method::DELETE, Method::PATCH] {
                let path = fill_parameters(path, || seen.pick());
                let request = http.request(method, format!("{url}{path}")).json(&universal_body(&seen));
                let request = request.header("idempotency-key", seen.pick()).timeout(Duration::from_secs(5));
                let Ok(mut response) = request.send().await else { continue };

                seen.scan(&format!("{:?}", response.headers()));
                // Limit the read time, because an event stream never ends.
                let read_body = async {
                    while let Ok(Some(part)) = response.chunk().await {
                        seen.scan(&String::from_utf8_lossy(&part))
                    }
                };
                let _ = tokio::time::timeout(Duration::from_millis(300), read_body).await;
            }
        }
    }
}

/// Buys one ticket after another until the deadline, and at least once.
async fn buy_tickets(shop: Shop, event: EventId, fan: u32, deadline: Instant) -> Vec<Record> {
    let mut records = Vec::new();
    while Instant::now() < deadline || records.is_empty() {
        let order = order(Strategy::Raft, "fan", fan, &[(&event, 1)]);
        let order = Order { idempotency_key: Uuid::new_v4().to_string(), ..order };
        let sent_at = Instant::now();
        let response = shop.buy(&order, DEADLINE).await;
        records.push(Record::new(&order, 0, Duration::ZERO, sent_at.elapsed(), response));
    }
    records
}

/// A stranger is a client without a token. Runs for three seconds, or for `STRANGER_SECONDS`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_stranger_on_the_public_port_changes_nothing_but_their_own_purchases() {
    let seconds =
        std::env::var("STRANGER_SECONDS").map_or(3, |text| text.parse().expect("a number of seconds"));
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let event = api.event("gala", 1_000_000).await;
    let public = PublicPort::open(api.ports()).await;
    let mut paths: Vec<_> = all_routes(api).await.into_iter().map(|(.., path)| path).collect();
    paths.extend(["/", "/docs/", "/healthz", "/readyz", "/metrics", "/openapi.json"].map(str::to_owned));
    paths.sort();
    paths.dedup();

    // Four strangers call every route, each starting elsewhere in the list, while four fans buy tickets.
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let seen = SeenIds::default();
    let mut strangers = JoinSet::new();
    let mut fans = JoinSet::new();
    for index in 0..4 {
        let quarter = paths.len() / 4;
        paths.rotate_left(quarter);
        strangers.spawn(call_all_routes(public.url(), paths.clone(), seen.clone(), deadline));
        fans.spawn(buy_tickets(Shop::new(&public.url()).unwrap(), event.clone(), index, deadline));
    }
    strangers.join_all().await;
    let records: Vec<Record> = fans.join_all().await.into_iter().flatten().collect();

    // The fans got and kept their tickets, and their purchase ids stayed secret.
    let failures: Vec<_> = records.iter().filter(|record| !record.response.is_completed()).collect();
    assert!(failures.is_empty(), "sales did not continue: {failures:#?}");
    let kept = api.shop.check_kept(&records).await;
    assert!(kept.lost.is_empty(), "{kept:?}");
    assert_eq!(kept.unreadable, 0, "{kept:?}");
    for record in &records {
        let id = record.response.purchase_id.as_ref().expect("a sale has an id").as_str();
        assert!(!seen.0.lock().unwrap().contains(id), "the stranger has seen {id}");
    }
    assert_audit_passes(&api.settled_audit(&event).await);

    // The strangers created no event, armed no fault and started no round.
    let events = api.get("/v1/events").await.is(200).body;
    assert_eq!(events["events"].as_array().map(Vec::len), Some(1), "{events}");
    let faults = api.get("/v1/faults").await.is(200).body;
    let is_armed = |point: &Value| point["armed"] != 0;
    assert!(!faults["points"].as_array().expect("points").iter().any(is_armed), "{faults}");
    assert_eq!(api.get("/v1/rounds").await.is(200).body, json!({ "rounds": [] }));

    eprintln!(
        "{seconds} s: {} tickets sold to others, {} ids seen",
        records.len(),
        seen.0.lock().unwrap().len()
    );
    public.close().await;
    shop.stop().await;
}
