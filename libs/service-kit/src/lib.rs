//! How the lock cluster and the services of the shop respond, call each other, start and stop. No SQL, no
//! business rules. What needs no network is in the crate `service-core`.
//!
//! Each part imports only from those below it:
//!
//! | part | what it does | begin with |
//! |---|---|---|
//! | `args.rs` | defines the common flags | [`args`] |
//! | `serving` | turns routes into a complete HTTP service | [`service`], [`server`] |
//! | `calling` | calls another service, and retries; the outcome is done, not done or **unknown** | [`peer`] |
//! | `observing` | writes logs, Prometheus metrics and OpenTelemetry traces | [`telemetry`], [`metrics`], [`traces`] |
//! | `connecting` | creates HTTP clients, and reads responses up to a limit | [`client`], [`response_body`] |
//! | `starting` | raises the open file limit, and turns signals into a shutdown | [`limits`], [`shutdown`] |
//!
//! Starting a service:
//!
//! ```no_run
//! # use service_core::faults::Faults;
//! # use service_kit::{hosts::Hosts, server::{Running, bind, serve}, service::HttpService};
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
mod calling;
mod connecting;
mod observing;
mod serving;
mod starting;

// Other crates name a module without its folder, as in `service_kit::peer`.
pub use calling::{header_check, instances, outgoing, peer, ready};
pub use connecting::{client, response_body};
pub use observing::{machine, metrics, overload, profile, telemetry, traces};
pub use serving::{bearer, connection_slots, extract, hosts, server, service, tasks};
pub use starting::{limits, shutdown};
