//! What the lock cluster and the services of the shop have in common: how they respond, call each other,
//! start and stop. No SQL, no business rules.
//!
//! | folder | what it does | begin with |
//! |---|---|---|
//! | `serving` | turns routes into a complete HTTP service, whose errors are problems (RFC 9457) | [`HttpService`], [`Problem`] |
//! | `calling` | calls another service, and retries; the outcome is done, not done or **unknown** | [`Peer`], [`Attempts`] |
//! | `experiments` | injects faults at named points, and runs a request step by step | [`faults`], [`breakpoints`] |
//! | `observing` | writes logs, Prometheus metrics and OpenTelemetry traces | [`telemetry`], [`metrics`], [`traces`] |
//! | `starting` | reads the common flags, finds ports, and turns signals into a shutdown | [`args`], [`shutdown`] |
//!
//! [`mod@file`], [`input`], [`secret`], [`shell_word`] and [`table()`] come from the crate `kit-text`.
//!
//! Starting a service:
//!
//! ```no_run
//! # use service_kit::*;
//! # use tokio_util::sync::CancellationToken;
//! # async fn start(shutdown: CancellationToken) -> anyhow::Result<Running> {
//! # let (routes, openapi) = (axum::Router::new(), utoipa::openapi::OpenApi::default());
//! let router = HttpService::new("inventory", "inventory-1")
//!     .faults(Faults::new(true, &["inventory.critical-section"]))
//!     .router((routes, openapi));
//! Ok(serve(bind("127.0.0.1:8201".parse()?)?, router, Hosts::default(), shutdown))
//! # }
//! ```

mod calling;
mod experiments;
mod observing;
mod serving;
mod starting;

// Other crates name a module without its folder, as in `service_kit::faults`.
pub use calling::{instances, peer, ready, response_body};
pub use experiments::{breakpoints, faults};
pub use observing::{machine, metrics, profile, telemetry, traces};
pub use serving::{bearer, extract, hosts, problem, server, service};
pub use starting::{args, limits, shutdown};

pub use calling::header_check::HeaderCheck;
pub use calling::outgoing::{NoResponse, Outgoing};
pub use calling::peer::{CallError, Peer, PeerResponse, http_client, http_client_builder};
pub use calling::retries::{Attempts, backoff_after};
pub use experiments::fault_syntax::{Effect, FaultSpec};
pub use experiments::faults::{Faults, RequestFault};
pub use kit_text::{Secret, address, file, input, secret, shell_word, table, table_of_numbers};
pub use observing::machine::Machine;
pub use observing::metrics::Metrics;
pub use observing::overload::{OverloadClock, report_overload};
pub use serving::connection_slots::{Slot, Slots};
pub use serving::extract::{ApiJson, ApiPath, ApiQuery};
pub use serving::hosts::Hosts;
pub use serving::problem::{Failure, FieldError, Problem};
pub use serving::server::{Remote, Running, Starting, bind, serve};
pub use serving::service::HttpService;
pub use serving::tasks::{Tasks, repeat};
pub use starting::args::{LockArgs, LogFormat, PresenterArgs, ServiceArgs, TelemetryArgs};
pub use starting::free_ports::free_ports;
pub use starting::installed_postgres::installed_postgres;
pub use starting::reserved_port::ReservedPort;
