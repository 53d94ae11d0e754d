//! [`Harness`]: a lab's access to its shop and terminal. It sells, audits, partitions members and prints
//! tables.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use buyers::shop::CutOwner;
use buyers::{Answer, Order, Plan, RoundReport, RunId, Shop, ShopError, Tether};
use exercises::Lang;
use reqwest::Method;
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use service_kit::{Secret, input, ready};
use tempfile::TempDir;
use ticketing_types::audit::AuditReport;
use ticketing_types::{ChargeStrategy, FaultSpec, Strategy};

use crate::page::Page;
use crate::pager::{LAST_ROWS, Pager};
use crate::projector::{self, Findings, Part};
use crate::words::{self, Text};
use crate::{LabArgs, OwnShop, StartShop, terminal};

/// Seats and buyers of a round.
const SEATS: u32 = 10;
const BUYERS: u32 = 100;
/// Protects the money on all sides of a comparison, so that only inventory's lock differs.
pub(crate) const SAME_CHARGE_STRATEGY: ChargeStrategy = ChargeStrategy::Unique;
/// The maximum number of attempts for an experiment whose effect depends on timing.
pub(crate) const ATTEMPTS_MAX: u32 = 5;
/// Timeout of a purchase.
const TIMEOUT: Duration = Duration::from_secs(40);
/// The timeout for checking whether the shop serves `/explore`.
const LINK_WITHIN: Duration = Duration::from_secs(2);
/// How long an open page may take to receive the result, before the shop of the lab stops.
const SHUTDOWN_DELAY: Duration = Duration::from_millis(500);
/// How long to wait until all purchases have ended, or until the lock cluster has a leader again.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(30);

/// The shop, terminal and cleanup state of one lab run.
pub(crate) struct Harness {
    pub(crate) lang: Lang,
    pub(crate) shop: Shop,
    pub(crate) lock_token: Option<Secret>,
    pub(crate) pager: Pager,
    /// The front door whose page shows the lab.
    stage: Shop,
    pub(crate) findings: Findings,
    /// The shop that was started for this lab, and the folder of its data.
    pub(crate) own: Option<(Box<dyn OwnShop>, TempDir)>,
    has_isolated: AtomicBool,
    has_delayed: AtomicBool,
    /// Ties the programs that the lab starts to its lifetime.
    pub(crate) tether: Tether,
}

impl Harness {
    /// Connects to the shop of `--target`. Without one, or if the lab needs its own, starts a shop.
    pub(crate) async fn open(args: &LabArgs, needs_own: bool, start_shop: StartShop) -> anyhow::Result<Self> {
        let say = |word: Text| word[args.lang as usize];
        let pager = Pager::new(args);
        let mut own = None;
        let target = args.target.as_deref().map(input::shop_url).transpose().map_err(anyhow::Error::msg)?;
        let url = match &target {
            Some(url) if !needs_own => url.clone(),
            target => {
                if target.is_some() {
                    pager.note(say(words::NOT_TARGET));
                }
                pager.note(say(words::STARTING));
                let dir = tempfile::tempdir().context("cannot create a temporary folder")?;
                let shop = start_shop(dir.path().to_owned()).await?;
                let url = shop.front_door();
                own = Some((shop, dir));
                url
            }
        };
        let authorization = args.presenter.authorization()?;
        let shop = Shop::new(&url)?.authorized(authorization.clone());
        let stage = Shop::new(target.as_ref().unwrap_or(&url))?.authorized(authorization).without_retries();
        let has_isolated = AtomicBool::new(false);
        let harness = Self {
            lang: args.lang,
            shop,
            lock_token: args.lock_token.clone(),
            pager,
            stage,
            findings: Findings::default(),
            own,
            has_isolated,
            has_delayed: AtomicBool::new(false),
            tether: Tether::new()?,
        };
        let url = input::without_password(&url);
        let faults = harness.shop.without_retries().faults().await;
        let faults = faults.with_context(|| format!("{url}: {}", say(words::NO_SHOP)))?;
        ensure!(faults["enabled"] == true, "{url}: {}", say(words::NO_FAULTS));
        Ok(harness)
    }

    /// Removes the faults injected into the lock cluster, and stops the shop if this lab started it.
    pub(crate) async fn close(self) -> anyhow::Result<()> {
        if self.has_isolated.load(Relaxed) {
            self.reconnect().await?;
        }
        if self.has_delayed.load(Relaxed) {
            self.end_delay().await?;
        }
        match self.own {
            Some((shop, _dir)) => {
                tokio::time::sleep(SHUTDOWN_DELAY).await;
                shop.stop().await
            }
            None => Ok(()),
        }
    }

    /// Returns the address of the page that shows the lab. An older shop has it at `/`.
    pub(crate) async fn link(&self) -> String {
        let response = self.stage.request(Method::HEAD, "/explore").timeout(LINK_WITHIN).send().await;
        let path = if response.is_ok_and(|response| response.status() == 404) { "" } else { "explore" };
        format!("{}/{path}{}", input::without_password(self.stage.base()), self.say(["", "?lang=es"]))
    }

    /// Shows a part of the lab on the page.
    pub(crate) async fn show(
        &self,
        findings: &Findings,
        title: &str,
        page: &Page,
        part: Part,
    ) -> Result<(), ShopError> {
        let put = |lab: &Value| {
            self.stage.send("showing the lab", self.stage.request(Method::PUT, "/v1/lab").json(lab))
        };
        let lab = projector::body(title, page, part, findings, self.lang);
        match put(&lab).await {
            Err(ShopError::Refused { status: 400, .. }) => put(&projector::for_older_shop(lab)).await,
            shown => shown,
        }
    }

    /// Runs a round of 100 concurrent buyers for 10 seats. The front door runs it, so that its page shows it.
    pub(crate) async fn round(&self, strategy: Strategy) -> anyhow::Result<RoundReport> {
        let request = json!({
            "strategy": strategy, "charge_strategy": SAME_CHARGE_STRATEGY,
            "capacity": SEATS, "buyers": BUYERS, "retry_storm": false,
        });
        let request = self.shop.request(Method::POST, "/v1/rounds").json(&request);
        let mut round: Value = self.shop.without_retries().send("starting a round", request).await?;
        while round["status"] == "running" {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let id = round["id"].as_str().unwrap_or_default();
            round = self.shop.get("reading a round", &format!("/v1/rounds/{id}")).await?;
        }
        serde_json::from_value(round["result"].take()).with_context(|| {
            format!("the round with the strategy {strategy} has no result: {}", round["detail"])
        })
    }

    /// Creates an event, and returns the plan that generates its buyers' orders.
    pub(crate) async fn sale(&self, strategy: Strategy, seats: u32) -> anyhow::Result<Plan> {
        let plan = Plan { capacity: seats, storm: None, ..Plan::new(RunId::fresh(), strategy) };
        self.shop.prepare(&plan).await?;
        Ok(plan)
    }

    /// Sends an order, and measures its latency.
    pub(crate) async fn buy(&self, order: &Order) -> (Answer, Duration) {
        let sent = Instant::now();
        let answer = self.shop.buy(order, TIMEOUT).await;
        (answer, sent.elapsed())
    }

    /// Retries an order until it gets a final response or times out.
    pub(crate) async fn buy_with_retries(&self, order: &Order) -> Answer {
        buy_with_retries(&self.shop, order, HeaderMap::new()).await
    }

    /// Waits until all purchases of the event have ended, and audits it.
    pub(crate) async fn audit(&self, plan: &Plan) -> anyhow::Result<AuditReport> {
        let (audits, at_rest) = self.shop.audit_at_rest(&plan.event_ids(), WAIT_MAX).await;
        ensure!(at_rest, "some purchases have not ended within {} s", WAIT_MAX.as_secs());
        audits.and_then(|mut audits| audits.pop()).context("the audit could not be read")
    }

    /// Partitions a member from the others, until [`Harness::reconnect`] or [`Harness::close`].
    pub(crate) async fn isolate(&self, node: u64) -> anyhow::Result<()> {
        self.has_isolated.store(true, Relaxed);
        Ok(self.shop.cut_off(node, None).await?)
    }

    /// Connects all members again, and waits until the shop is ready.
    pub(crate) async fn reconnect(&self) -> anyhow::Result<()> {
        for node in 1..=3 {
            self.shop.without_retries().reconnect(node).await?;
        }
        ready::wait(self.shop.base(), WAIT_MAX).await
    }

    /// Makes each round trip between the members longer, until [`Harness::end_delay`] or [`Harness::close`].
    pub(crate) async fn delay_nodes(&self, by: Duration, owner: Option<&CutOwner>) -> anyhow::Result<()> {
        self.has_delayed.store(true, Relaxed);
        Ok(self.shop.delay_members(by, owner).await?)
    }

    pub(crate) async fn end_delay(&self) -> anyhow::Result<()> {
        self.shop.without_retries().disarm(Shop::ROUND_TRIP).await?;
        self.has_delayed.store(false, Relaxed);
        Ok(())
    }

    /// Returns a text in the lab's language.
    pub(crate) fn say(&self, word: Text) -> String {
        word[self.lang as usize].to_owned()
    }

    /// Formats a ratio, such as `18 of 10`.
    pub(crate) fn of(&self, part: impl ToString, whole: impl ToString) -> String {
        [part.to_string(), self.say(words::OF), whole.to_string()].join(" ")
    }

    /// Describes a purchase's outcome for a table cell.
    pub(crate) fn outcome(&self, answer: &Answer) -> String {
        if answer.is_completed() {
            self.say(words::TICKET)
        } else if answer.is_silent() {
            self.say(words::NO_ANSWER)
        } else if answer.is_sold_out() {
            self.say(words::SOLD_OUT)
        } else {
            answer.label()
        }
    }

    /// Prints a paragraph.
    pub(crate) async fn tell(&self, text: Text) -> anyhow::Result<()> {
        self.pager.print(&terminal::wrap(&self.say(text))).await
    }

    /// Prints the last paragraph of a lab, with room for the lines that follow each lab.
    pub(crate) async fn conclude(&self, text: &str) -> anyhow::Result<()> {
        self.pager.print_above(&terminal::wrap(text), LAST_ROWS).await
    }

    /// Prints a table whose first row is the header.
    pub(crate) async fn table(&self, rows: &[Vec<String>]) -> anyhow::Result<()> {
        self.findings.table.get_or_init(|| rows.to_vec());
        self.pager.print(&terminal::table(rows)).await
    }
}

/// Sends an order with extra headers. Like a buyer's page, it retries until the outcome is final, for up to
/// [`TIMEOUT`].
pub(crate) async fn buy_with_retries(shop: &Shop, order: &Order, headers: HeaderMap) -> Answer {
    let until = Instant::now() + TIMEOUT;
    loop {
        let request = shop.purchase(order, TIMEOUT).headers(headers.clone());
        let answer = Answer::read(request.send().await).await;
        match answer.retry_pause_within(until.saturating_duration_since(Instant::now())) {
            Some(pause) => tokio::time::sleep(pause).await,
            None => return answer,
        }
    }
}

pub(crate) fn fault(point: &str, effect: &str) -> anyhow::Result<FaultSpec> {
    format!("{point}={effect}").parse().map_err(anyhow::Error::msg)
}

/// Polls until the condition is true. Returns `false` after [`WAIT_MAX`].
pub(crate) async fn wait_until(condition: impl AsyncFn() -> anyhow::Result<bool>) -> anyhow::Result<bool> {
    let until = Instant::now() + WAIT_MAX;
    while !condition().await? {
        if Instant::now() > until {
            return Ok(false);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(true)
}
