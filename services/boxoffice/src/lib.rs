//! The shop's box office (edge service): the only port that buyers need.
//!
//! It serves the page, proxies requests to the services, and audits them. `domain/access_policy.rs` lists who
//! may call each route. `stage/` has the parts that only talks and workshops need. The box office has no
//! database: a restart loses only in-memory state, such as the recent rounds. The *presenter* is the person
//! who controls the shop, and whose token serves as its admin password.
//!
//! | path | what it does |
//! |---|---|
//! | `/`, `/notes`, `/explore`, `/buy`, `/assets/…` | the page: the talk, its notes, "Explore", the phone |
//! | `/v1/purchases`, `/v1/events` | proxied to an instance of checkout or inventory (`upstream.rs`) |
//! | `/v1/cluster`, `/v1/locks` | read from the leader of the lock cluster |
//! | `/v1/cluster/log` | the last log entries of each member of the lock cluster |
//! | `/v1/faults` | fault injection on all instances |
//! | `/v1/topology` | all instances and their health |
//! | `/v1/audit/{event_id}` | reads the records of all services and checks the invariants (`domain/audit/`) |
//! | `/metrics` | also has the oversold seats and double charges of the whole shop (`counts/`) |
//! | `/v1/rounds` | a burst of buyers and a retry storm, with a verdict (the crate `buyers`) |
//! | `/v1/scene` | two purchases that the presenter runs step by step (`buyers::scene`) |
//! | `/v1/experiments` | the judge's verdict on each round, scene and other experiment |
//! | `/v1/poll`, `/v1/audience` | the question for the phones, and their answers |
//! | `/v1/room` | the sale for the phones, and the seats that were sold more than once |
//! | `/v1/stage` | clears the page |
//! | `/v1/lab` | shows a lab of the workshop on the page |
//! | `/v1/stream` | server-sent events for the page |
//! | `/v1/presenter` | says whether the caller may present |
//! | `/v1/sign-in` | exchanges the code of the presenter's link for the token |
//! | `/docs`, `/openapi/{service}.json` | the API of the box office, and of the services |
//! | `/problems/{name}` | explains an error |

mod breakpoints;
mod config;
mod counts;
mod domain;
mod event_log;
mod example;
mod http;
mod load_shedding;
mod page_files;
mod public_url;
mod records;
mod stage;
mod state;
mod statements;
mod upstream;
mod workers;

pub use config::{Config, PageArgs};
pub use example::first_purchase;
pub use public_url::PublicUrl;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::Context as _;
use axum::Router;
use service_kit::server::{Running, Starting};
use service_kit::service::HttpService;
use tokio_util::sync::CancellationToken;

use crate::counts::Counts;
use crate::page_files::PageFiles;
use crate::stage::Stage;
use crate::state::AppState;

/// Starts a box office: listens, and checks the instances behind it. It stops when `shutdown` is cancelled.
///
/// # Errors
/// The address is in use, other machines can reach it but there is no presenter's token, or `--page-dir` does
/// not contain the page.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(serve(config, shutdown))
}

async fn serve(config: Config, shutdown: CancellationToken) -> anyhow::Result<Running> {
    check_access(&config)?;
    let page_files = PageFiles::new(config.page.page_dir.as_deref())?;
    let listener = service_kit::server::bind(config.listen)?;
    let addr = listener.local_addr().context("a listening socket has an address")?;

    // The stage's simulated buyers call this box office like any other client, with the presenter's token.
    let shop = buyers::Shop::new(&format!("http://{}", reachable(addr)))?;
    let shop = shop.authorized(config.presenter.authorization()?);
    let state = AppState::new(&config, shutdown.clone())?;
    for upstream in state.upstreams() {
        upstream.peer.instances().log_as(&config.instance);
    }
    let stage = Stage::new(state.clone(), shop);
    let router = build_router(&config, &state, &stage, page_files);
    let hosts = config.hosts.with_public_url(config.public_url.fixed());

    let prober = tokio::spawn(workers::prober::run(state.clone(), config.probe_every));
    let overload_logger =
        tokio::spawn(async move { state.shedder.log_rejections(&config.instance, &state.shutdown).await });
    let server =
        service_kit::server::serve(listener, router, hosts, shutdown).also(prober).also(overload_logger);
    Ok(stage.start_workers(server))
}

/// Combines the box office's routes with the health checks, the metrics and the middleware.
fn build_router(config: &Config, state: &AppState, stage: &Stage, page_files: PageFiles) -> Router {
    let presenter_token = config.presenter.presenter_token.clone();
    let public_url = config.public_url.fixed();
    let (routes, document) = http::router(state.clone(), stage.clone(), page_files, presenter_token);
    let known_input = http::KnownInput::from_document(&document);
    let curl_examples = http::CurlExamples::from_document(&document, public_url);

    let counts = Counts::new(state.clone());
    let service = HttpService::new("boxoffice", &config.instance);
    let metrics = service.metrics.clone();
    state.shedder.register_metrics(&metrics);
    let router = service
        .documented_at("/docs")
        .samples(move || counts.clone().samples())
        .with_readiness_reasons()
        .ready_if("suite", state.clone(), |state| async move {
            let reasons = state.unready_reasons();
            if reasons.is_empty() { Ok(()) } else { Err(reasons.join(", ")) }
        })
        .router((routes, document));

    // Each step wraps the previous one, so load shedding sees a request first.
    let router = known_input.report_ignored(router);
    let router = curl_examples.add_to_errors(router);
    let router = http::add_origin_to_document(router, public_url);
    http::add_load_shedding(router, state.clone(), metrics)
}

/// Rejects settings that would let guests act as the presenter.
fn check_access(config: &Config) -> anyhow::Result<()> {
    let has_token = config.presenter.presenter_token.is_some();
    let public_url = config.public_url.fixed();
    let is_local_only = config.listen.ip().is_loopback() && public_url.is_none();
    anyhow::ensure!(
        has_token || is_local_only,
        "other machines can reach the box office at {}, so it needs --presenter-token-file",
        public_url.map_or(config.listen.to_string(), str::to_owned)
    );
    Ok(())
}

/// Returns the address at which this process reaches itself: loopback replaces a wildcard such as 0.0.0.0.
pub fn reachable(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(match addr.ip() {
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        });
    }
    addr
}
