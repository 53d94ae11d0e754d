//! Tests discovery against real servers. The tests supply the DNS answers and run each round themselves, so
//! none waits for a timer.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use axum::Router;
use testkit::DEADLINE;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::discovery::{INSTANCES_MAX, MISSES_MAX};
use super::*;
use crate::serving::identity::Identity;
use crate::{
    Hosts, HttpService, NoResponse, Outgoing, Running, bind, http_client, http_client_builder, serve,
};

const HOST: &str = "demo.shop.test";

struct Server(Running, CancellationToken);

impl Server {
    fn demo(instance: &str) -> Self {
        Self::start(HttpService::new("demo", instance), HOST)
    }

    fn start(service: HttpService, host: &str) -> Self {
        let router = service.router((Router::new(), Default::default()));
        let stop = CancellationToken::new();
        Self(serve(listener(), router, Hosts::default().and(host), stop.clone()), stop)
    }

    async fn stop(self) {
        self.1.cancel();
        self.0.join().await.unwrap();
    }
}

/// No other test gets this port, also after its server has stopped.
fn listener() -> TcpListener {
    bind(([127, 0, 0, 1], testkit::free_ports(1)[0]).into()).unwrap()
}

/// Forwards each connection to the next of these addresses, like a Kubernetes Service.
fn load_balancer(targets: Vec<SocketAddr>) -> SocketAddr {
    let listener = listener();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for target in targets.into_iter().cycle() {
            let (mut near, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect(target).await?).await
            });
        }
    });
    address
}

struct Caller {
    discovery: Discovery,
    instances: Instances,
}

impl Caller {
    fn with_dns_answer(addresses: &[SocketAddr]) -> Self {
        let discovery = Discovery::new(DnsName::parse("demo", &format!("dns+http://{HOST}:1")).unwrap());
        discovery.note_lookup(Ok(addresses.to_vec()));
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

    async fn discover_until(&self, what: &str, is_done: impl Fn() -> bool) {
        testkit::eventually(DEADLINE, what, async || {
            self.discovery.find_new().await;
            self.discovery.confirm_known().await;
            self.instances.check(&http_client()).await;
            is_done().then_some(())
        })
        .await;
    }

    async fn expect(&self, statuses: &[Status]) {
        let has_them = || self.instances.list().iter().map(|it| it.status()).eq(statuses.iter().copied());
        self.discover_until(&format!("{statuses:?}"), has_them).await;
    }

    /// The names of the instances that get the next calls.
    fn first_choices(&self, calls: usize) -> Vec<String> {
        let first = |turn| self.instances.round_robin(turn)[0].name().unwrap().to_owned();
        (0..calls).map(first).collect()
    }
}

fn earlier_process(run_id: u64, address: SocketAddr) -> Identity {
    Identity { service: "demo".into(), instance: "a".into(), run_id, address, stopping: false }
}

#[tokio::test]
async fn one_address_leads_to_all_instances_behind_it_also_while_dns_is_down() {
    let names = ["demo-7", "demo-8", "demo-9", "demo-10", "demo-11", "demo-12"];
    let addresses = names.map(|name| Server::demo(name).0.addr);
    let caller = Caller::with_dns_answer(&[load_balancer(addresses.to_vec())]);
    caller.discovery.note_lookup(Err("DNS is down".into()));
    caller.expect(&[Status::Serving; 6]).await;
    assert_eq!(caller.first_choices(6), names);
    assert_eq!(caller.instances.list()[0].url(), format!("http://{}", addresses[0]));
}

#[tokio::test]
async fn an_instance_stays_known_while_it_answers_whatever_dns_says() {
    let [a, b, c] = ["a", "b", "c"].map(Server::demo);
    let caller = Caller::with_dns_answer(&[a.0.addr, b.0.addr, c.0.addr]);
    caller.expect(&[Status::Serving; 3]).await;
    caller.discovery.note_lookup(Ok(vec![b.0.addr]));
    // After a stall, the instance may have missed a round already. The count below must begin at 0.
    caller.instances.list()[1].note_presence();

    b.stop().await;
    let refused = caller.instances.list()[1].send(&http_client(), &Outgoing::get("/"), DEADLINE).await;
    assert!(matches!(refused, Err(NoResponse::NotSent(_))), "{refused:?}");
    assert_eq!(caller.first_choices(4), ["a", "c", "a", "c"], "one refusal is enough to skip it");
    for _ in 0..MISSES_MAX {
        assert_eq!(caller.instances.list().len(), 3);
        caller.discovery.confirm_known().await;
    }
    assert_eq!(caller.instances.list().len(), 2);
}

#[tokio::test]
async fn an_instance_gets_requests_only_while_it_is_ready() {
    let is_ready = Arc::new(AtomicBool::new(false));
    let slow = HttpService::new("demo", "b").ready_if("database", is_ready.clone(), |is_ready| async move {
        if is_ready.load(SeqCst) { Ok(()) } else { Err("not yet") }
    });
    let caller = Caller::with_dns_answer(&[Server::demo("a").0.addr, Server::start(slow, HOST).0.addr]);
    caller.expect(&[Status::Serving, Status::Starting]).await;
    assert_eq!(caller.first_choices(2), ["a", "a"]);
    is_ready.store(true, SeqCst);
    caller.expect(&[Status::Serving; 2]).await;
    assert_eq!(caller.first_choices(2), ["a", "b"]);
    is_ready.store(false, SeqCst);
    caller.expect(&[Status::Serving, Status::Unready]).await;
    assert_eq!(caller.first_choices(2), ["a", "a"]);
}

#[tokio::test]
async fn a_stale_error_is_not_reported_for_a_new_outage() {
    let server = Server::demo("a");
    let caller = Caller::with_dns_answer(&[server.0.addr]);
    caller.discovery.note_lookup(Err("DNS is down".into()));
    caller.expect(&[Status::Serving]).await;
    server.stop().await;
    caller.expect(&[]).await;
    let reason = caller.instances.why_none().unwrap();
    assert!(reason.contains("is not responding"), "{reason}");
}

#[tokio::test]
async fn another_service_or_shop_is_ignored_with_a_reason() {
    for (service, host, reason) in [
        ("billing", HOST, "is \"billing\", not demo"),
        ("demo", "demo.other.test", "does not have demo.shop.test in its --allowed-hosts"),
    ] {
        let caller = Caller::with_dns_answer(&[Server::start(HttpService::new(service, "a"), host).0.addr]);
        caller.discover_until(reason, || caller.instances.why_none().unwrap().ends_with(reason)).await;
    }
}

#[tokio::test]
async fn the_next_owner_of_an_address_executes_no_request_for_the_previous_one() {
    let caller = Caller::with_dns_answer(&[]);
    let previous = caller.discovery.add(&earlier_process(0, Server::demo("a").0.addr)).unwrap();
    let result = previous.send(&http_client(), &Outgoing::get("/healthz"), DEADLINE).await;
    assert!(matches!(result, Err(NoResponse::NotSent(_))), "{result:?}");
    caller.expect(&[]).await;
}

#[tokio::test]
async fn a_request_to_an_instance_that_vanishes_ends_with_an_unknown_outcome() {
    let (caller, listener) = (Caller::with_dns_answer(&[]), listener());
    let instance = caller.discovery.add(&earlier_process(0, listener.local_addr().unwrap())).unwrap();
    let request = tokio::spawn(async move {
        instance.send(&http_client_builder().build().unwrap(), &Outgoing::get("/"), DEADLINE).await
    });
    let _open_and_silent = listener.accept().await.unwrap();
    drop(listener);
    caller.expect(&[]).await;
    let result = request.await.unwrap();
    assert!(matches!(result, Err(NoResponse::Lost(_))), "{result:?}");
}

#[tokio::test]
async fn the_number_of_instances_has_a_limit() {
    let (caller, address) = (Caller::with_dns_answer(&[]), listener().local_addr().unwrap());
    let added = (0..100).filter_map(|run_id| caller.discovery.add(&earlier_process(run_id, address)));
    assert_eq!(added.count(), INSTANCES_MAX);
}

#[tokio::test]
async fn a_dns_url_is_a_name_and_a_port_and_stands_alone() {
    for good in ["dns+http://demo:1", " DNS+HTTP://Demo:1/ ", "dns+http://demo", "dns+http://[::1]:1"] {
        assert!(is_dns_url(good), "{good}");
        assert!(DnsName::parse("demo", good).is_ok(), "{good}");
    }
    for bad in [
        "dns+",
        "dns+https://localhost:1",
        "dns+http://localhost:1/v1",
        "dns+http://me:secret@localhost:1",
        "dns+http://localhost:1,http://localhost:2",
    ] {
        let urls: Vec<_> = bad.split(',').map(str::to_owned).collect();
        let error = Instances::new("demo", &urls).unwrap_err().to_string();
        assert!(error.contains("dns+http://"), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}
