//! Tests discovery against real servers. The tests supply the DNS answers and run each round themselves,
//! instead of waiting for discovery's timers.

use std::assert_matches;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use axum::Router;
use testkit::DEADLINE;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::discovery::{INSTANCES_MAX, MISSES_MAX};
use super::*;
use crate::calling::identity::Identity;
use crate::calling::outgoing::{NoResponse, Outgoing};
use crate::connecting::client::{http_client, http_client_builder};
use crate::serving::hosts::Hosts;
use crate::serving::server::{Running, bind, serve};
use crate::serving::service::HttpService;

const HOST: &str = "demo.shop.test";

/// A service instance on a local port. It keeps running when dropped.
struct Server {
    running: Running,
    shutdown: CancellationToken,
}

impl Server {
    fn demo(instance: &str) -> Self {
        Self::start(HttpService::new("demo", instance), HOST)
    }

    fn start(service: HttpService, host: &str) -> Self {
        let router = service.router((Router::new(), Default::default()));
        let shutdown = CancellationToken::new();
        let running = serve(listener(), router, Hosts::default().and(host), shutdown.clone());
        Self { running, shutdown }
    }

    fn addr(&self) -> SocketAddr {
        self.running.addr
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.running.join().await.unwrap();
    }
}

/// Listens on a port that no other test gets, even after its server has stopped.
fn listener() -> TcpListener {
    bind(([127, 0, 0, 1], testkit::free_ports(1)[0]).into()).unwrap()
}

/// Forwards each connection to the next of these addresses, like a Kubernetes Service.
fn load_balancer(targets: Vec<SocketAddr>) -> SocketAddr {
    let listener = listener();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for target in targets.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut server = TcpStream::connect(target).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    address
}

/// A client of the service `demo`: its discovery, and the resulting list of instances.
struct Caller {
    discovery: Discovery,
    instances: Instances,
}

impl Caller {
    fn with_dns_answer(addresses: &[SocketAddr]) -> Self {
        let discovery = Discovery::new(DnsName::parse("demo", &format!("dns+http://{HOST}:1")).unwrap());
        discovery.record_lookup(Ok(addresses.to_vec()));
        Self {
            instances: Instances {
                urls: Vec::new(),
                known: discovery.subscribe(),
                discovery: None,
                identified: tokio::sync::OnceCell::new(),
                checks: OnceLock::new(),
            },
            discovery,
        }
    }

    /// Runs rounds of discovery and health checks until `is_done`.
    async fn discover_until(&self, what: &str, is_done: impl Fn() -> bool) {
        testkit::eventually(DEADLINE, what, async || {
            self.discovery.find_new().await;
            self.discovery.confirm_known().await;
            self.instances.check(&http_client()).await;
            is_done().then_some(())
        })
        .await;
    }

    async fn wait_for_statuses(&self, statuses: &[Status]) {
        let statuses_match =
            || self.instances.list().iter().map(|instance| instance.status()).eq(statuses.iter().copied());
        self.discover_until(&format!("{statuses:?}"), statuses_match).await;
    }

    /// Returns the name of the instance that each of `calls` consecutive calls would try first.
    fn first_choices(&self, calls: usize) -> Vec<String> {
        let first = |call_number| self.instances.round_robin(call_number)[0].name().unwrap().to_owned();
        (0..calls).map(first).collect()
    }
}

/// Returns the identity of a process that once had `address`.
fn earlier_process(run_id: u64, address: SocketAddr) -> Identity {
    Identity { service: "demo".into(), instance: "a".into(), run_id, address, stopping: false }
}

#[tokio::test]
async fn one_address_leads_to_all_instances_behind_it_also_while_dns_is_down() {
    let names = ["demo-7", "demo-8", "demo-9", "demo-10", "demo-11", "demo-12"];
    let addresses = names.map(|name| Server::demo(name).addr());
    let caller = Caller::with_dns_answer(&[load_balancer(addresses.to_vec())]);
    caller.discovery.record_lookup(Err("DNS is down".into()));

    caller.wait_for_statuses(&[Status::Serving; 6]).await;
    assert_eq!(caller.first_choices(6), names);
    assert_eq!(caller.instances.list()[0].url(), format!("http://{}", addresses[0]));
}

#[tokio::test]
async fn an_instance_stays_known_while_it_responds_whatever_dns_says() {
    let [a, b, c] = ["a", "b", "c"].map(Server::demo);
    let caller = Caller::with_dns_answer(&[a.addr(), b.addr(), c.addr()]);
    caller.wait_for_statuses(&[Status::Serving; 3]).await;

    // DNS now lists only b, which is the instance that will stop.
    caller.discovery.record_lookup(Ok(vec![b.addr()]));
    // On a slow machine, b may have missed a round already. The count below must begin at 0.
    caller.instances.list()[1].reset_misses();

    b.stop().await;
    let result = caller.instances.list()[1].send(&http_client(), &Outgoing::get("/"), DEADLINE).await;
    assert_matches!(result, Err(NoResponse::NotSent(_)));
    assert_eq!(caller.first_choices(4), ["a", "c", "a", "c"], "b is skipped after one refused connection");

    // Discovery forgets b after its last allowed miss, and keeps a and c.
    for _ in 0..MISSES_MAX {
        assert_eq!(caller.instances.list().len(), 3);
        caller.discovery.confirm_known().await;
    }
    assert_eq!(caller.instances.list().len(), 2);
}

#[tokio::test]
async fn an_instance_gets_requests_only_while_it_is_ready() {
    let is_ready = Arc::new(AtomicBool::new(false));
    let service =
        HttpService::new("demo", "b").ready_if("database", is_ready.clone(), |is_ready| async move {
            if is_ready.load(SeqCst) { Ok(()) } else { Err("not yet") }
        });
    let caller = Caller::with_dns_answer(&[Server::demo("a").addr(), Server::start(service, HOST).addr()]);
    caller.wait_for_statuses(&[Status::Serving, Status::Starting]).await;
    assert_eq!(caller.first_choices(2), ["a", "a"]);

    is_ready.store(true, SeqCst);
    caller.wait_for_statuses(&[Status::Serving; 2]).await;
    assert_eq!(caller.first_choices(2), ["a", "b"]);

    is_ready.store(false, SeqCst);
    caller.wait_for_statuses(&[Status::Serving, Status::Unready]).await;
    assert_eq!(caller.first_choices(2), ["a", "a"]);
}

#[tokio::test]
async fn a_stale_error_is_not_reported_for_a_new_outage() {
    let server = Server::demo("a");
    let caller = Caller::with_dns_answer(&[server.addr()]);
    caller.discovery.record_lookup(Err("DNS is down".into()));
    caller.wait_for_statuses(&[Status::Serving]).await;

    server.stop().await;
    caller.wait_for_statuses(&[]).await;

    let reason = caller.instances.why_none().unwrap();
    assert!(reason.contains("is not responding"), "{reason}");
}

#[tokio::test]
async fn another_service_or_shop_is_ignored_with_a_reason() {
    for (service, host, reason) in [
        ("billing", HOST, "is \"billing\", not demo"),
        ("demo", "demo.other.test", "does not have demo.shop.test in its --allowed-hosts"),
    ] {
        let server = Server::start(HttpService::new(service, "a"), host);
        let caller = Caller::with_dns_answer(&[server.addr()]);
        caller.discover_until(reason, || caller.instances.why_none().unwrap().ends_with(reason)).await;
    }
}

#[tokio::test]
async fn the_next_owner_of_an_address_executes_no_request_for_the_previous_one() {
    let caller = Caller::with_dns_answer(&[]);
    let previous = caller.discovery.add(&earlier_process(0, Server::demo("a").addr())).unwrap();
    let result = previous.send(&http_client(), &Outgoing::get("/healthz"), DEADLINE).await;
    assert_matches!(result, Err(NoResponse::NotSent(_)));
    caller.wait_for_statuses(&[]).await;
}

#[tokio::test]
async fn a_request_to_an_instance_that_vanishes_ends_with_an_unknown_outcome() {
    let caller = Caller::with_dns_answer(&[]);
    let listener = listener();
    let instance = caller.discovery.add(&earlier_process(0, listener.local_addr().unwrap())).unwrap();
    let request = tokio::spawn(async move {
        instance.send(&http_client_builder().build().unwrap(), &Outgoing::get("/"), DEADLINE).await
    });

    // Like a machine that has vanished, the instance neither responds nor closes the connection.
    let _open_and_silent = listener.accept().await.unwrap();
    drop(listener);
    caller.wait_for_statuses(&[]).await;

    let result = request.await.unwrap();
    assert_matches!(result, Err(NoResponse::Lost(_)));
}

#[tokio::test]
async fn the_number_of_instances_has_a_limit() {
    let caller = Caller::with_dns_answer(&[]);
    let address = listener().local_addr().unwrap();

    let added = (0..100).filter_map(|run_id| caller.discovery.add(&earlier_process(run_id, address)));
    assert_eq!(added.count(), INSTANCES_MAX);
}

#[tokio::test]
async fn a_dns_url_is_a_name_and_a_port_and_stands_alone() {
    for valid in ["dns+http://demo:1", " DNS+HTTP://Demo:1/ ", "dns+http://demo", "dns+http://[::1]:1"] {
        assert!(is_dns_url(valid), "{valid}");
        assert!(DnsName::parse("demo", valid).is_ok(), "{valid}");
    }

    for invalid in [
        "dns+",
        "dns+https://localhost:1",
        "dns+http://localhost:1/v1",
        "dns+http://me:secret@localhost:1",
        "dns+http://localhost:1,http://localhost:2",
    ] {
        let urls: Vec<_> = invalid.split(',').map(str::to_owned).collect();
        let error = Instances::new("demo", &urls).unwrap_err().to_string();
        assert!(error.contains("dns+http://"), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}
