//! [`Harness`]: a lab's access to its shop and terminal. It sells, audits, partitions members and prints
//! tables.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use buyers::shop::FaultOwner;
use buyers::{Order, Plan, ProcessGroup, PurchaseResponse, RoundReport, RunId, Shop};
use exercises::Lang;
use kit_text::Secret;
use reqwest::Method;
use serde_json::{Value, json};
use service_core::fault_syntax::FaultSpec;
use service_kit::ready;
use tempfile::TempDir;
use ticketing_types::audit::AuditReport;
use ticketing_types::{ChargeStrategy, EventId, Strategy};

use crate::display::Display;
use crate::pager::{CLOSING_ROWS, Pager};
use crate::projector::Findings;
use crate::words::{self, Text};
use crate::{LabArgs, OwnShop, StartShop, terminal};

/// The seats of a round, which is a sale whose buyers all come at once.
pub(crate) const ROUND_SEATS: u32 = 10;
const ROUND_BUYERS: u32 = 100;
pub(crate) const MEMBER_IDS: [u64; 3] = [1, 2, 3];
/// The charge strategy for all sides of a comparison, so that only inventory's strategy differs.
pub(crate) const SAME_CHARGE_STRATEGY: ChargeStrategy = ChargeStrategy::Unique;
/// The maximum number of attempts for an experiment whose effect depends on timing.
pub(crate) const ATTEMPTS_MAX: u32 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PURCHASE_TIMEOUT: Duration = Duration::from_secs(40);
/// Gives an open web page time to fetch the result before the lab's own shop stops.
const SHUTDOWN_DELAY: Duration = Duration::from_millis(500);
/// How long to wait until all purchases have ended, or until the lock cluster has a leader again.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(30);

/// The shop, terminal and cleanup state of one lab run.
pub(crate) struct Harness {
    pub(crate) lang: Lang,
    pub(crate) shop: Shop,
    /// The lock cluster's client token, for the labs that call the cluster directly.
    pub(crate) lock_token: Option<Secret>,
    pub(crate) pager: Pager,
    pub(crate) display: Display,
    pub(crate) findings: Findings,
    /// The shop that was started for this lab, and the folder of its data.
    pub(crate) own_shop: Option<(Box<dyn OwnShop>, TempDir)>,
    /// Whether [`Harness::close`] must reconnect the members.
    has_isolated: AtomicBool,
    /// Whether [`Harness::close`] must remove the added latency.
    has_delayed: AtomicBool,
    /// Ties the programs that the lab starts to its lifetime.
    pub(crate) process_group: ProcessGroup,
}

impl Harness {
    /// Uses the shop of `--target`. Without one, or if the lab needs its own, starts a shop.
    pub(crate) async fn open(
        args: &LabArgs,
        target: Option<Shop>,
        needs_own_shop: bool,
        start_shop: StartShop,
    ) -> anyhow::Result<Self> {
        let localize = |text: Text| text[args.lang as usize];
        let pager = Pager::new(args);

        let mut own_shop = None;
        let shop = match &target {
            Some(shop) if !needs_own_shop => shop.clone(),
            target => {
                if target.is_some() {
                    pager.note(localize(words::NOT_TARGET));
                }
                pager.note(localize(words::STARTING));
                let dir = tempfile::tempdir().context("cannot create a temporary folder")?;
                let shop = start_shop(dir.path().to_owned()).await?;
                let url = shop.box_office();
                own_shop = Some((shop, dir));
                Shop::new(&url)?
            }
        };

        Ok(Self {
            lang: args.lang,
            display: Display::new(target.as_ref().unwrap_or(&shop), args.lang),
            shop,
            lock_token: args.lock_token.clone(),
            pager,
            findings: Findings::default(),
            own_shop,
            has_isolated: AtomicBool::new(false),
            has_delayed: AtomicBool::new(false),
            process_group: ProcessGroup::new()?,
        })
    }

    /// Ends an open question, removes the faults injected into the lock cluster, and stops the shop if this
    /// lab started it.
    pub(crate) async fn close(self) -> anyhow::Result<()> {
        self.display.close().await;
        if self.has_isolated.load(Relaxed) {
            self.reconnect().await?;
        }
        if self.has_delayed.load(Relaxed) {
            self.end_delay().await?;
        }

        match self.own_shop {
            Some((shop, _dir)) => {
                tokio::time::sleep(SHUTDOWN_DELAY).await;
                shop.stop().await
            }
            None => Ok(()),
        }
    }

    /// Runs a round of 100 concurrent buyers for 10 seats. The box office runs it, so that its page shows it.
    pub(crate) async fn run_round(&self, strategy: Strategy) -> anyhow::Result<RoundReport> {
        let body = json!({
            "strategy": strategy, "charge_strategy": SAME_CHARGE_STRATEGY,
            "capacity": ROUND_SEATS, "buyers": ROUND_BUYERS, "retry_storm": false,
        });
        let request = self.shop.request(Method::POST, "/v1/rounds").json(&body);
        let mut round: Value = self.shop.without_retries().send("starting a round", request).await?;

        while round["status"] == "running" {
            tokio::time::sleep(POLL_INTERVAL).await;
            let id = round["id"].as_str().unwrap_or_default();
            round = self.shop.get("reading a round", &format!("/v1/rounds/{id}")).await?;
        }

        let report: Option<RoundReport> =
            serde_json::from_value(round["result"].take()).context("reading a round's report")?;
        let detail = round["detail"].as_str().unwrap_or_default();
        report.with_context(|| format!("the round with the strategy {strategy} has no result: {detail}"))
    }

    /// Creates the event of a [`sale`]. Its id makes the box office judge the sale, and its name has the
    /// settings.
    pub(crate) async fn create_event(&self, mut plan: Plan) -> anyhow::Result<Plan> {
        let id = plan.event.insert(EventId::parse(format!("lab-{}", plan.run))?).clone();
        let name = format!("Gala: {} {}", plan.scenario(), plan.protections());
        self.shop.create_event(&id, &name, plan.capacity).await?;
        Ok(plan)
    }

    /// Sends an order, and measures its latency.
    pub(crate) async fn buy(&self, order: &Order) -> (PurchaseResponse, Duration) {
        let sent_at = Instant::now();
        let response = self.shop.buy(order, PURCHASE_TIMEOUT).await;
        (response, sent_at.elapsed())
    }

    /// Retries an order until it gets a final response or times out.
    pub(crate) async fn buy_with_retries(&self, order: &Order) -> PurchaseResponse {
        self.shop.buy_with_retries(order, PURCHASE_TIMEOUT).await
    }

    /// Waits until all purchases of the event have ended, and audits it.
    pub(crate) async fn audit_at_rest(&self, plan: &Plan) -> anyhow::Result<AuditReport> {
        let (audits, at_rest) = self.shop.audit_at_rest(&plan.event_ids(), WAIT_MAX).await;
        let mut audits = audits?;
        ensure!(at_rest, "some purchases have not ended within {} s", WAIT_MAX.as_secs());
        audits.pop().context("the audit could not be read")
    }

    /// Partitions a member from the others, until [`Harness::reconnect`] or [`Harness::close`].
    pub(crate) async fn isolate(&self, member: u64) -> anyhow::Result<()> {
        self.has_isolated.store(true, Relaxed);
        Ok(self.shop.cut_off(member, None).await?)
    }

    /// Connects all members again, and waits until the shop is ready.
    pub(crate) async fn reconnect(&self) -> anyhow::Result<()> {
        for member in MEMBER_IDS {
            self.shop.without_retries().reconnect(member).await?;
        }
        ready::wait(self.shop.base(), WAIT_MAX).await
    }

    /// Makes each round trip between the members longer, until [`Harness::end_delay`] or [`Harness::close`].
    pub(crate) async fn delay_members(
        &self,
        delay: Duration,
        owner: Option<&FaultOwner>,
    ) -> anyhow::Result<()> {
        self.has_delayed.store(true, Relaxed);
        Ok(self.shop.delay_members(delay, owner).await?)
    }

    pub(crate) async fn end_delay(&self) -> anyhow::Result<()> {
        self.shop.without_retries().disarm(Shop::ROUND_TRIP).await?;
        self.has_delayed.store(false, Relaxed);
        Ok(())
    }

    /// Returns a text in the lab's language.
    pub(crate) fn text(&self, text: Text) -> String {
        text[self.lang as usize].to_owned()
    }

    /// Formats a ratio, such as `18 of 10`.
    pub(crate) fn ratio(&self, count: impl ToString, total: impl ToString) -> String {
        [count.to_string(), self.text(words::OF), total.to_string()].join(" ")
    }

    /// Describes a purchase's outcome for a table cell.
    pub(crate) fn outcome(&self, response: &PurchaseResponse) -> String {
        if response.is_completed() {
            self.text(words::TICKET)
        } else if response.is_silent() {
            self.text(words::NO_RESPONSE)
        } else if response.is_sold_out() {
            self.text(words::SOLD_OUT)
        } else {
            response.label()
        }
    }

    /// Prints a paragraph.
    pub(crate) async fn print_text(&self, text: Text) -> anyhow::Result<()> {
        self.pager.print(&terminal::wrap(&self.text(text))).await
    }

    /// Prints the last paragraph of a lab, with room for the lines that follow each lab.
    pub(crate) async fn conclude(&self, text: &str) -> anyhow::Result<()> {
        self.pager.print_above(&terminal::wrap(text), CLOSING_ROWS).await
    }

    /// Prints a table whose first row is the header. The lab's first table is also kept for the web page.
    pub(crate) async fn print_table(&self, rows: &[Vec<String>]) -> anyhow::Result<()> {
        self.findings.table.get_or_init(|| rows.to_vec());
        self.pager.print(&terminal::table(rows)).await
    }
}

/// Returns the plan that generates the orders of a sale. The page's `labels.js` has a title for each
/// scenario.
pub(crate) fn sale(scenario: &'static str, strategy: Strategy, seats: u32) -> Plan {
    let plan = Plan::new(RunId::fresh(), strategy);
    Plan { scenario: Some(scenario), capacity: seats, storm: None, request_timeout: PURCHASE_TIMEOUT, ..plan }
}

/// Builds a fault to inject, such as the effect `delay=1s` at the point `checkout.critical-section`.
pub(crate) fn fault(point: &str, effect: &str) -> anyhow::Result<FaultSpec> {
    format!("{point}={effect}").parse().map_err(anyhow::Error::msg)
}

/// Polls until the condition is true. Returns `false` after [`WAIT_MAX`].
pub(crate) async fn wait_until(condition: impl AsyncFn() -> anyhow::Result<bool>) -> anyhow::Result<bool> {
    let deadline = Instant::now() + WAIT_MAX;
    while !condition().await? {
        if Instant::now() > deadline {
            return Ok(false);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}
