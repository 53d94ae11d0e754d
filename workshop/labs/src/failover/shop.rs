//! The shop of lab 4's failover experiment, and its two buyers, Ana and Ben.
//!
//! The shop is a separate process with a cleared environment, so it uses only the lab's Redis and databases.
//! Ana and Ben each call their own inventory instance: within one instance, Ben would queue behind Ana
//! without asking the lock service.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use buyers::{Plan, ProcessGroup, RunId, Shop, Stepper};
use lock_api::Lock;
use reqwest::header::HeaderMap;
use service_core::breakpoints::BreakpointSettings;
use service_kit::client::http_client;
use service_kit::peer::{CallError, Peer};
use ticketing_types::inventory::{ConfirmedHold, HoldView, PlaceHold};
use ticketing_types::stepping::Step;
use ticketing_types::{CallContext, Strategy};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::LOCK_TTL;
use crate::harness::wait_until;

/// With port 0, the system chooses a free one.
const FREE_PORTS: &str = "--port=0 --checkout-ports=0,0 --inventory-ports=0,0 --billing-ports=0,0 \
    --gateway-port=0 --lock-client-ports=0,0,0 --lock-peer-ports=0,0,0";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);

/// A shop in a child process. Dropping it kills the process.
pub(super) struct SeparateShop {
    process: Child,
    /// A client for the shop's public API.
    pub(super) box_office: Shop,
}

impl SeparateShop {
    /// Runs this executable as a shop with its data in `folder`, and waits until it prints its URL.
    pub(super) async fn start(
        folder: &Path,
        redis_url: &str,
        process_group: &ProcessGroup,
    ) -> anyhow::Result<Self> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(std::env::current_exe()?);
        command.args(FREE_PORTS.split(' ')).arg("--data-dir").arg(folder.join("shop"));
        command.arg(format!("--session-ttl-ms={}", LOCK_TTL.as_millis()));
        command.env_clear().envs([("REDIS_URL", redis_url), ("RUST_LOG", "off")]).stdout(Stdio::piped());
        let mut process = process_group.spawn(&mut command).context("cannot start a second shop")?;

        let mut lines = BufReader::new(process.stdout.as_mut().context("stdout is a pipe")?).lines();
        let url = loop {
            let line = lines.next_line().await?.context("the second shop ended before it was ready")?;
            if let Some(url) = line.strip_prefix("ready ") {
                break url.to_owned();
            }
        };
        Ok(Self { process, box_office: Shop::new(&url)? })
    }

    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        Ok(self.process.kill().await?)
    }

    pub(super) async fn create_one_seat_event(&self, strategy: Strategy) -> anyhow::Result<Plan> {
        let plan = Plan { capacity: 1, storm: None, ..Plan::new(RunId::fresh(), strategy) };
        self.box_office.prepare(&plan).await?;
        Ok(plan)
    }

    /// Starts the request of buyer 0 or 1. It is retried for `retry_for` while the lock service is
    /// unavailable.
    pub(super) async fn start_buyer(
        &self,
        plan: &Plan,
        buyer: u32,
        retry_for: Duration,
    ) -> anyhow::Result<Buyer> {
        let urls = self.box_office.instances("inventory").await?;
        let url =
            urls.into_iter().nth(buyer as usize).context("the shop needs two instances of inventory")?;
        let instance = Shop::new(&url)?.without_retries();
        let inventory = Peer::new(&http_client(), "inventory", &[url], REQUEST_TIMEOUT)?;

        let order = plan.burst_order(buyer);
        let context = CallContext::with_strategy(plan.strategy);
        let path = format!("/v1/holds/{}", order.idempotency_key);
        let hold = PlaceHold { buyer: order.buyer, items: order.items, ttl_ms: None };

        // The stepper supplies the headers that tie the request to its breakpoint.
        let request = |mut headers: HeaderMap| async move {
            headers.extend(HeaderMap::from(&context));
            inventory.put(&path).json(&hold).context(headers).retry_for::<HoldView>(retry_for).await?;
            let confirmed =
                inventory.post(path + "/confirm").retry_for::<ConfirmedHold>(REQUEST_TIMEOUT).await?;
            Ok(confirmed.body.tickets.len())
        };
        Ok(Stepper::start(&instance, "inventory", BreakpointSettings::at("read"), request).await?)
    }

    /// Reads a lock from the lock cluster. The read is linearizable, so a deposed leader cannot respond to
    /// it.
    pub(super) async fn raft_lock(&self, name: &str) -> anyhow::Result<RaftLock> {
        let lock: Lock = self.box_office.get("reading a lock", &format!("/v1/locks/{name}")).await?;
        let token = lock.holder.map(|holder| holder.fencing_token.to_string());
        Ok(RaftLock { token, has_waiter: !lock.waiters.is_empty() })
    }

    pub(super) async fn wait_for_leader(&self) -> anyhow::Result<u64> {
        self.wait_for_leader_except(None).await
    }

    /// Waits until the lock cluster has a leader other than `old_leader`, and returns it.
    pub(super) async fn wait_for_leader_except(&self, old_leader: Option<u64>) -> anyhow::Result<u64> {
        // `wait_until` takes a closure that cannot mutate its captures, hence the cell.
        let new_leader = std::sync::OnceLock::new();
        let has_new_leader = async || {
            // A cached topology could name the leader from before Ana's grant.
            match self.box_office.cluster().await?.leader {
                Some(id) if Some(id) != old_leader => Ok(new_leader.set(id).is_ok()),
                _ => Ok(false),
            }
        };
        wait_until(has_new_leader).await?;
        new_leader.into_inner().context("the lock cluster has elected no leader")
    }
}

/// The state of one lock in the lock cluster.
pub(super) struct RaftLock {
    /// The holder's fencing token, which identifies its grant.
    pub(super) token: Option<String>,
    pub(super) has_waiter: bool,
}

/// A request for the seat. With the lock, it reads the stock, and then waits at a breakpoint before it
/// writes. It ends with the number of its tickets, or with the reason why it has none.
pub(super) type Buyer = Stepper<Result<usize, CallError>>;

/// Whether the request acquired the lock, read that the seat is free, and is still paused there.
pub(super) async fn has_lock(buyer: &Buyer) -> anyhow::Result<bool> {
    let step = buyer.report().await?.map(|report| report.step);
    Ok(!buyer.has_ended() && matches!(step, Some(Step::ReadStock { available: 1, .. })))
}
