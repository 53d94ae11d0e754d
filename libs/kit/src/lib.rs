//! What the lock cluster and the services of the shop have in common: how they respond, call each other,
//! start and stop. No SQL, no business rules.
//!
//! This crate is internal: it is not offered to other programs.
//!
//! | module | what it does |
//! |---|---|
//! | [`problem`] | every error is RFC 9457 `application/problem+json` |
//! | [`extract`] | parses bodies, paths and queries, or says which field is wrong |
//! | [`input`] | durations and URLs as people type them |
//! | [`hosts`] | refuses requests that a foreign web page may have sent |
//! | [`peer`] | calls another service; the outcome is done, not done or **unknown** |
//! | [`instances`] | the instances of another service: a fixed list, or found by DNS |
//! | [`Outgoing`] | one request to one instance, over the network or inside this process |
//! | [`Attempts`] | how often, and after which pauses, something is tried again |
//! | [`faults`], [`breakpoints`] | fault injection at named points; a request that runs step by step |
//! | [`service`] | turns the routes of a service into a complete HTTP service |
//! | [`server`] | binds, serves, drains; [`Slots`] decides which connection is closed when a port is full |
//! | [`free_ports`], [`ReservedPort`] | finds free ports, and keeps a port for a server that starts later |
//! | [`installed_postgres`] | finds the programs of a PostgreSQL server on this computer |
//! | [`ready`] | waits until another service is ready |
//! | [`Tasks`], [`repeat`] | work that must finish although the client has disconnected, and workers |
//! | [`metrics`], [`telemetry`], [`traces`] | Prometheus metrics, logs, OpenTelemetry traces |
//! | [`bearer`], [`secret`] | tokens, and secrets from files or the environment |
//! | [`args`], [`shutdown`], [`limits`] | common flags, signals, the limit of open files |
//! | [`machine`], [`profile`], [`table()`] | the machine, the profile of the build and the style of tables, for reports |
//!
//! The start of a service:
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

pub mod args;
mod attempts;
pub mod bearer;
pub mod breakpoints;
mod client;
mod effect;
pub mod extract;
pub mod faults;
mod health;
pub mod hosts;
mod identity;
mod installed;
pub mod instances;
pub mod limits;
mod lookups;
pub mod machine;
pub mod metrics;
mod outgoing;
pub mod peer;
mod ports;
pub mod problem;
pub mod profile;
pub mod ready;
mod reserved;
pub mod server;
pub mod service;
pub mod shutdown;
pub mod slots;
mod tasks;
pub mod telemetry;
pub mod traces;

pub use args::{LockArgs, LogFormat, PresenterArgs, ServiceArgs, TelemetryArgs};
pub use attempts::{Attempts, pause_after};
pub use effect::{Effect, FaultSpec};
pub use extract::{ApiJson, ApiPath, ApiQuery};
pub use faults::{Faults, RequestFault};
pub use hosts::Hosts;
pub use installed::installed_postgres;
pub use kit_text::{Secret, input, secret, table, table_of_numbers};
pub use machine::Machine;
pub use metrics::Metrics;
pub use outgoing::{NoResponse, Outgoing};
pub use peer::{Answer, CallError, Peer, http_client, http_client_builder};
pub use ports::free_ports;
pub use problem::{Failure, FieldError, Problem};
pub use reserved::ReservedPort;
pub use server::{Remote, Running, Starting, bind, serve};
pub use service::HttpService;
pub use slots::{Slot, Slots};
pub use tasks::{Tasks, repeat};

/// The earlier names of [`Slot`] and [`Slots`].
pub mod seats {
    /// The earlier name of [`Slot`](crate::Slot).
    #[deprecated(since = "0.6.0", note = "use `Slot`")]
    pub type Seat = crate::Slot;
    /// The earlier name of [`Slots`](crate::Slots).
    #[deprecated(since = "0.6.0", note = "use `Slots`")]
    pub type Seats = crate::Slots;
}
pub use seats::*;
