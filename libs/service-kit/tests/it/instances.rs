//! Tests load balancing and failover across a fixed list of instances.

use std::assert_matches;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::routing::{get, put};
use axum::{Json, Router};
use service_core::problem::Problem;
use service_kit::client::http_client;
use service_kit::hosts::Hosts;
use service_kit::instances::Status;
use service_kit::peer::{CallError, Peer};
use service_kit::service::HttpService;
use testkit::DEADLINE;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::support::{client_without_timeout, local_and_network_urls, service, start_with};

/// A timeout that no test reaches.
const NO_TIMEOUT: Duration = Duration::from_secs(3600);

/// How a fake instance behaves.
#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Healthy,
    /// `/readyz` fails with this reason, but calls still succeed.
    Unready(&'static str),
    /// All requests hang until the mode changes.
    Frozen,
}

/// Instances that respond to each call with their position in the list.
struct FakeService {
    modes: Vec<watch::Sender<Mode>>,
    urls: Vec<String>,
}

impl FakeService {
    fn start(modes: &[Mode]) -> Self {
        let modes: Vec<_> = modes.iter().copied().map(watch::Sender::new).collect();
        let start_instance = |index: usize| {
            let handler = move |State(mode), uri| respond(index, mode, uri);
            serve(Router::new().fallback(handler).with_state(modes[index].subscribe()))
        };
        Self { urls: (0..modes.len()).map(start_instance).collect(), modes }
    }

    fn set_modes(&self, modes: &[Mode]) {
        for (mode_tx, &mode) in self.modes.iter().zip(modes) {
            mode_tx.send_replace(mode);
        }
    }

    /// Returns a peer without background health checks.
    fn peer(&self) -> Peer {
        Peer::checked_by_caller(&http_client(), "demo", &self.urls, NO_TIMEOUT).unwrap()
    }
}

/// Handles any request to the fake instance with this index.
async fn respond(index: usize, mut mode_rx: watch::Receiver<Mode>, uri: Uri) -> Result<Json<usize>, Problem> {
    let mode = *mode_rx.wait_for(|mode| *mode != Mode::Frozen).await.unwrap();
    if let Mode::Unready(reason) = mode
        && uri.path() == "/readyz"
    {
        let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready");
        return Err(problem.detail(format!("not ready: {reason}")));
    }
    Ok(Json(index))
}

/// Serves `router` until the test ends, and returns its URL.
fn serve(router: Router) -> String {
    let listener = service_kit::server::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let running = service_kit::server::serve(listener, router, Hosts::default(), CancellationToken::new());
    format!("http://{}", running.addr)
}

fn statuses(peer: &Peer) -> Vec<Status> {
    peer.instances().list().iter().map(|instance| instance.status()).collect()
}

/// Runs health checks until the instances have these statuses.
async fn check_until(peer: &Peer, expected: &[Status]) {
    testkit::eventually(DEADLINE, &format!("{expected:?}"), async || {
        peer.instances().check(&http_client()).await;
        (statuses(peer) == expected).then_some(())
    })
    .await;
}

/// Runs the steps, and repeats them if they were so slow that a peer's `/healthz` request may have timed out.
/// The peer would then not know which service is at a URL.
async fn repeat_if_slow<T>(steps: impl AsyncFn() -> T) -> T {
    const HEALTHZ_TIMEOUT: Duration = Duration::from_secs(1);
    testkit::repeat_until("the steps end before the timeout", async || {
        let started = Instant::now();
        let result = steps().await;
        (started.elapsed() < HEALTHZ_TIMEOUT).then_some(result)
    })
    .await
}

/// Makes one call, and returns the index of the instance that responded.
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
        let service = FakeService::start(&vec![Mode::Healthy; count]);
        let peer = service.peer();

        // Two kinds of call alternate, as in a purchase.
        let mut holds = vec![0; count];
        let mut confirmations = vec![0; count];
        for id in 0..10 * count {
            let index: usize = peer.post(format!("/holds/{id}")).send().await.unwrap().body;
            holds[index] += 1;
            let index: usize = peer.post(format!("/holds/{id}/confirm")).send().await.unwrap().body;
            confirmations[index] += 1;
        }

        assert_eq!(holds, vec![10; count]);
        assert_eq!(confirmations, vec![10; count]);
    }
}

#[tokio::test]
async fn the_healthiest_instances_share_the_calls_also_if_none_is_ready() {
    use Status::{Serving, Stopping, Unready};
    let healthy = Mode::Healthy;
    let unready = Mode::Unready("database");
    let stopping = Mode::Unready("it is stopping");
    let service = FakeService::start(&[healthy; 3]);
    let peer = service.peer();

    // For each instance: (its mode, its expected status, its share of six calls)
    let steps = [
        ([healthy, unready, healthy], [Serving, Unready, Serving], [3, 0, 3]),
        ([healthy, unready, stopping], [Serving, Unready, Stopping], [6, 0, 0]),
        ([unready, unready, stopping], [Unready, Unready, Stopping], [0, 0, 6]),
        ([unready; 3], [Unready; 3], [2; 3]),
        ([healthy; 3], [Serving; 3], [2; 3]),
    ];
    for (modes, expected, calls) in steps {
        service.set_modes(&modes);
        check_until(&peer, &expected).await;
        assert_eq!(shares(&peer).await, calls, "{expected:?}");
    }
}

#[tokio::test]
async fn a_call_stops_waiting_for_a_frozen_instance_only_if_another_one_responds() {
    let all_frozen = FakeService::start(&[Mode::Frozen; 2]);
    let one_frozen = FakeService::start(&[Mode::Healthy, Mode::Frozen]);

    // With no instance to fail over to, the call outlasts two missed checks, and succeeds after the thaw.
    let without_failover = async {
        let peer = all_frozen.peer();
        let thaw = async {
            for _ in 0..2 {
                check_until(&peer, &[Status::Silent; 2]).await;
            }
            tokio::task::yield_now().await;
            all_frozen.set_modes(&[Mode::Healthy; 2]);
        };
        let (result, ()) = tokio::join!(call(&peer), thaw);
        result.unwrap();
    };

    // If another instance is healthy, the call to the frozen one is aborted.
    let with_failover = async {
        let peer = Peer::new(&http_client(), "demo", &one_frozen.urls, NO_TIMEOUT).unwrap();
        let error = match tokio::join!(call(&peer), call(&peer)) {
            (Ok(0), Err(error)) | (Err(error), Ok(0)) => error,
            results => panic!("two calls at once must go to two instances: {results:?}"),
        };
        assert_matches!(error, CallError::Unknown { .. }, "{error}");
        assert_eq!(statuses(&peer)[1], Status::Silent);

        one_frozen.modes[1].send_replace(Mode::Healthy);
        testkit::eventually(DEADLINE, "the recovered instance to get calls again", async || {
            (shares(&peer).await == [3, 3]).then_some(())
        })
        .await;
    };

    let both = async { tokio::join!(without_failover, with_failover) };
    tokio::time::timeout(DEADLINE, both).await.expect("a call still waits");
}

#[tokio::test]
async fn a_url_of_another_service_gets_no_work_and_is_named_by_the_caller() {
    let work = |index: usize| Router::new().route("/work", put(async move || Json(index)));
    let right = start_with(work(0), service());
    let wrong = start_with(work(1), HttpService::new("other", "other-1"));
    for wrong_url in local_and_network_urls(&wrong) {
        let new_peer = |urls: &[String]| {
            Peer::checked_by_caller(&client_without_timeout(), "demo", urls, NO_TIMEOUT)
                .unwrap()
                .only_to("demo")
        };
        let urls = [right.url.clone(), wrong_url.clone()];
        let expected_reason = format!("{wrong_url}: it is other");

        let first_shares = repeat_if_slow(async || shares(&new_peer(&urls)).await).await;
        assert_eq!(first_shares, [6, 0], "the wrong service is skipped from the first call on");

        // A service that calls this peer names the wrong URL in its own `/readyz`.
        let readiness =
            async |url: &str| testkit::send(http_client().get(format!("{url}/readyz"))).await.text;
        let (peer, caller, first_readiness) = repeat_if_slow(async || {
            let peer = new_peer(&urls);
            let caller =
                start_with(Router::new(), HttpService::new("caller", "caller-1").calls(peer.clone()));
            let first_readiness = readiness(&caller.url).await;
            (peer, caller, first_readiness)
        })
        .await;
        assert!(first_readiness.contains(&expected_reason), "before any check");
        assert_eq!(shares(&peer).await, [6, 0]);
        check_until(&peer, &[Status::Serving, Status::Unreachable]).await;
        let later_readiness = repeat_if_slow(async || readiness(&caller.url).await).await;
        assert!(later_readiness.contains(&expected_reason), "after a check");

        // If the wrong URL is the only one, the call fails with the same reason.
        let error = call(&new_peer(&[wrong_url])).await.unwrap_err();
        assert_matches!(&error, CallError::Unreachable { reason, .. } if reason.contains(&expected_reason),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_proxy_that_responds_to_a_check_itself_does_not_make_its_url_wrong() {
    for (path, status, body) in [
        ("/readyz", StatusCode::FORBIDDEN, "<html>"),
        ("/healthz", StatusCode::OK, "ok"),
        ("/healthz", StatusCode::OK, r#"{"status": "ok", "service": "proxy"}"#),
    ] {
        let behind_proxy = |index: usize| {
            let work = Router::new().route("/work", put(async move || Json(index)));
            let instance = service().router((work, Default::default()));
            let proxy =
                Router::new().route(path, get(async move || (status, body))).fallback_service(instance);
            serve(proxy)
        };
        let urls = [0, 1].map(behind_proxy);
        let peer =
            Peer::checked_by_caller(&http_client(), "demo", &urls, NO_TIMEOUT).unwrap().only_to("demo");

        let expected_status = if status.is_success() { Status::Serving } else { Status::Unready };
        // Only the first call probes /healthz. So the latest probe is /healthz in the first pass, and /readyz
        // in the second.
        for _ in 0..2 {
            check_until(&peer, &[expected_status; 2]).await;
            assert_eq!(shares(&peer).await, [3, 3], "{path}: {body}");
        }
    }
}
