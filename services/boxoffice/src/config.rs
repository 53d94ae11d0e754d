//! The settings of the box office. Clap parses them from flags and environment variables, and prints the doc
//! comments of the flags as `--help`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use kit_text::Secret;
use service_kit::args::ms;
use service_kit::args::{LockArgs, PresenterArgs};
use service_kit::hosts::Hosts;
use ticketing_types::default;

use crate::PublicUrl;

/// Settings of the box office.
#[derive(Debug, Clone, clap::Args)]
pub struct Config {
    /// Address to listen on (IP:PORT; port 0 picks a free port)
    #[arg(long, env = "LISTEN", value_name = "ADDR", default_value = "127.0.0.1:8080")]
    pub listen: SocketAddr,

    /// Instance name in logs, metrics and responses
    #[arg(long, env = "INSTANCE", value_name = "NAME", default_value = "boxoffice-1")]
    pub instance: String,

    /// The host names of this service.
    #[command(flatten)]
    pub hosts: Hosts,

    /// Checkout URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "CHECKOUT_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8101,http://127.0.0.1:8102"
    )]
    pub checkout_urls: Vec<String>,

    /// Inventory URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "INVENTORY_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = default::INVENTORY_URLS
    )]
    pub inventory_urls: Vec<String>,

    /// Billing URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "BILLING_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = default::BILLING_URLS
    )]
    pub billing_urls: Vec<String>,

    /// Payment gateway URL, or dns+http://NAME:PORT for DNS discovery. The audit reads the gateway's ledger
    #[arg(long, env = "GATEWAY_URL", value_name = "URL", default_value = default::GATEWAY_URL)]
    pub gateway_url: String,

    /// How to reach the lock cluster.
    #[command(flatten)]
    pub cluster: LockArgs,

    /// The presenter's token. Without it the box office only listens on the loopback.
    #[command(flatten)]
    pub presenter: PresenterArgs,

    /// Where the files of the page come from.
    #[command(flatten)]
    pub page: PageArgs,

    /// The code of the presenter's link, `/#code=…`. The page exchanges it once for the token.
    #[arg(skip)]
    pub link_code: Option<Secret>,

    /// Where phones reach the box office. A fixed URL needs the presenter's token.
    #[arg(skip)]
    pub public_url: PublicUrl,

    /// Interval between readiness probes of the services
    #[arg(
        long = "probe-every-ms",
        env = "PROBE_EVERY_MS",
        value_name = "MS",
        default_value = "500",
        value_parser = ms(50..=60_000)
    )]
    pub probe_every: Duration,

    /// Timeout for requests forwarded to a service. Keep it above twice the sum of checkout's --lock-wait-ms
    /// and --purchase-budget-ms, so that checkout can report the outcome
    #[arg(
        long = "answer-within-ms",
        env = "ANSWER_WITHIN_MS",
        value_name = "MS",
        default_value = "100000",
        value_parser = ms(1..=600_000)
    )]
    pub answer_within: Duration,
}

/// Where the files of the page come from.
#[derive(Debug, Clone, clap::Args)]
pub struct PageArgs {
    /// Serve the web page from this folder, such as page/public, to see edits without rebuilding [default:
    /// the built-in page]
    // Clap's parser of paths would refuse an empty variable, which counts as not set.
    #[arg(
        long,
        env = "PAGE_DIR",
        value_name = "DIR",
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    pub page_dir: Option<PathBuf>,
}
