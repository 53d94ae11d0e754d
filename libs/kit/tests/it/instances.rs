//! Tests load balancing and failover across a fixed list of instances.

use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::routing::{get, put};
use axum::{Json, Router};
use service_kit::instances::Status;
use service_kit::{CallError, Hosts, HttpService, Peer, http_client};
use testkit::DEADLINE;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::support::{client_without_timeout, local_and_network_urls, service, start_with};

/// A timeout that no test reaches.
const NEVER: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Healthy,
    Unready(&'static str),
    Frozen,
}

/// Instances that respond to each call with their position in the list.
struct Service {
    modes: Vec<watch::Sender<Mode>>,
    urls: Vec<String>,
}

impl Service {
    fn start(modes: &[Mode]) -> Self {
        let modes: Vec<_> = modes.iter().copied().map(watch::Sender::new).collect();
        let start = |at: usize| {
            let answer = async move |State(mut mode): State<watch::Receiver<Mode>>, uri: Uri| {
                let mode = *mode.wait_for(|mode| *mode != Mode::Frozen).await.unwrap();
                match (mode, uri.path()) {
                    (Mode::Unready(why), "/readyz") => {
                        let problem = service_kit::Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready");
                        Err(problem.detail(format!("not ready: {why}")))
                    }
                    _ => Ok(Json(at)),
                }
            };
            let router = Router::new().fallback(answer).with_state(modes[at].subscribe());
            let listener = service_kit::bind(([127, 0, 0, 1], 0).into()).unwrap();
            let running = service_kit::serve(listener, router, Hosts::default(), CancellationToken::new());
            format!("http://{}", running.addr)
        };
        Self { urls: (0..modes.len()).map(start).collect(), modes }
    }

    /// Returns a peer whose view of the instances changes only when the test checks them.
    fn peer(&self) -> Peer {
        Peer::checked_by_caller(&http_client(), "demo", &self.urls, NEVER).unwrap()
    }
}

fn statuses(peer: &Peer) -> Vec<Status> {
    peer.instances().list().iter().map(|instance| instance.status()).collect()
}

async fn check_until(peer: &Peer, expected: &[Status]) {
    testkit::eventually(DEADLINE, &format!("{expected:?}"), async || {
        peer.instances().check(&http_client()).await;
        (statuses(peer) == expected).then_some(())
    })
    .await;
}

/// Repeats the steps if a stall made them so slow that an identity check may have timed out.
async fn repeat_if_late<T>(steps: impl AsyncFn() -> T) -> T {
    /// How long a peer waits for `/healthz`.
    const IDENTITY_TIMEOUT: Duration = Duration::from_secs(1);
    testkit::repeat_until("the steps end before the timeout", async || {
        let began = Instant::now();
        let result = steps().await;
        (began.elapsed() < IDENTITY_TIMEOUT).then_some(result)
    })
    .await
}

async fn call(peer: &Peer) -> Result<usize, CallError> {
    Ok(peer.put("/work").send().await?.body)
}

/// Returns how many of six calls each instance gets.
async fn shares(peer: &Peer) -> Vec<usize> {
    let mut shares = vec![0; peer.base_urls().len()];
    for _ in 0..6 {
        shares[call(peer).await.unwrap()] += 1;
    }
    shares
}

#[tokio::test]
async fn each_kind_of_call_is_spread_evenly_over_any_number_of_instances() {
    for count in 1..=6 {
        let service = Service::start(&vec![Mode::Healthy; count]);
        let (peer, mut calls) = (service.peer(), vec![[0; 2]; count]);
        for id in 0..10 * count {
            calls[peer.post(format!("/holds/{id}")).send::<usize>().await.unwrap().body][0] += 1;
            calls[peer.post(format!("/holds/{id}/confirm")).send::<usize>().await.unwrap().body][1] += 1;
        }
        assert_eq!(calls, vec![[10, 10]; count]);
    }
}

#[tokio::test]
async fn the_healthiest_instances_share_the_calls_also_if_none_is_ready() {
    use Status::{Serving, Stopping, Unready};
    let (healthy, unready, stopping) =
        (Mode::Healthy, Mode::Unready("database"), Mode::Unready("it is stopping"));
    let service = Service::start(&[healthy; 3]);
    let peer = service.peer();
    for (modes, expected, calls) in [
        ([healthy, unready, healthy], [Serving, Unready, Serving], [3, 0, 3]),
        ([healthy, unready, stopping], [Serving, Unready, Stopping], [6, 0, 0]),
        ([unready, unready, stopping], [Unready, Unready, Stopping], [0, 0, 6]),
        ([unready; 3], [Unready; 3], [2; 3]),
        ([healthy; 3], [Serving; 3], [2; 3]),
    ] {
        service.modes.iter().zip(modes).for_each(|(instance, mode)| _ = instance.send_replace(mode));
        check_until(&peer, &expected).await;
        assert_eq!(shares(&peer).await, calls, "{expected:?}");
    }
}

#[tokio::test]
async fn a_call_stops_waiting_for_a_frozen_instance_only_if_another_one_answers() {
    let (all_frozen, one_frozen) =
        (Service::start(&[Mode::Frozen; 2]), Service::start(&[Mode::Healthy, Mode::Frozen]));
    let without_choice = async {
        let peer = all_frozen.peer();
        let thaw = async {
            for _ in 0..2 {
                check_until(&peer, &[Status::Silent; 2]).await;
            }
            tokio::task::yield_now().await;
            all_frozen.modes.iter().for_each(|instance| _ = instance.send_replace(Mode::Healthy));
        };
        tokio::join!(call(&peer), thaw).0.unwrap();
    };
    let with_choice = async {
        let peer = Peer::new(&http_client(), "demo", &one_frozen.urls, NEVER).unwrap();
        let calls = tokio::join!(call(&peer), call(&peer));
        let (Ok(0), Err(error)) = (calls.0.clone().or(calls.1.clone()), calls.0.and(calls.1)) else {
            panic!("two calls at once must go to two instances")
        };
        assert!(matches!(error, CallError::Unknown { .. }), "{error}");
        assert_eq!(statuses(&peer)[1], Status::Silent);

        one_frozen.modes[1].send_replace(Mode::Healthy);
        testkit::eventually(DEADLINE, "its return", async || (shares(&peer).await == [3, 3]).then_some(()))
            .await;
    };
    let both = async { tokio::join!(without_choice, with_choice) };
    tokio::time::timeout(DEADLINE, both).await.expect("a call still waits");
}

#[tokio::test]
async fn a_url_of_another_service_gets_no_work_and_is_named_by_the_caller() {
    let work = |answer: usize| Router::new().route("/work", put(async move || Json(answer)));
    let (right, wrong) =
        (start_with(work(0), service()), start_with(work(1), HttpService::new("other", "other-1")));
    for wrong_url in local_and_network_urls(&wrong) {
        let peer_of = |urls: &[String]| {
            Peer::checked_by_caller(&client_without_timeout(), "demo", urls, NEVER).unwrap().only_to("demo")
        };
        let urls = [right.url.clone(), wrong_url.clone()];
        let why = format!("{wrong_url}: it is other");
        let first_shares = repeat_if_late(async || shares(&peer_of(&urls)).await).await;
        assert_eq!(first_shares, [6, 0], "from the first call on");

        let readiness =
            async |url: &str| testkit::send(http_client().get(format!("{url}/readyz"))).await.text;
        let (peer, caller, first_readiness) = repeat_if_late(async || {
            let peer = peer_of(&urls);
            let caller =
                start_with(Router::new(), HttpService::new("caller", "caller-1").calls(peer.clone()));
            let first_readiness = readiness(&caller.url).await;
            (peer, caller, first_readiness)
        })
        .await;
        assert!(first_readiness.contains(&why), "before any check");
        assert_eq!(shares(&peer).await, [6, 0]);
        check_until(&peer, &[Status::Serving, Status::Unreachable]).await;
        let later_readiness = repeat_if_late(async || readiness(&caller.url).await).await;
        assert!(later_readiness.contains(&why), "after a check");

        let alone = call(&peer_of(&[wrong_url])).await.unwrap_err();
        assert!(matches!(&alone, CallError::Unreachable { reason, .. } if reason.contains(&why)), "{alone}");
    }
}

#[tokio::test]
async fn a_proxy_that_answers_a_check_itself_does_not_make_its_url_wrong() {
    for (path, status, body) in [
        ("/readyz", StatusCode::FORBIDDEN, "<html>"),
        ("/healthz", StatusCode::OK, "ok"),
        ("/healthz", StatusCode::OK, r#"{"status": "ok", "service": "proxy"}"#),
    ] {
        let behind_proxy = |at: usize| {
            let work = Router::new().route("/work", put(async move || Json(at)));
            let instance = service().router((work, Default::default()));
            let proxy =
                Router::new().route(path, get(async move || (status, body))).fallback_service(instance);
            let listener = service_kit::bind(([127, 0, 0, 1], 0).into()).unwrap();
            let running = service_kit::serve(listener, proxy, Hosts::default(), CancellationToken::new());
            format!("http://{}", running.addr)
        };
        let urls = [0, 1].map(behind_proxy);
        let peer = Peer::checked_by_caller(&http_client(), "demo", &urls, NEVER).unwrap().only_to("demo");
        let checked = if status.is_success() { Status::Serving } else { Status::Unready };
        // Only the first call probes /healthz. So the latest probe is /healthz in the first pass, and /readyz
        // in the second.
        for _ in 0..2 {
            check_until(&peer, &[checked; 2]).await;
            assert_eq!(shares(&peer).await, [3, 3], "{path}: {body}");
        }
    }
}
