//! [`Stepper`]: a real purchase that waits at breakpoints of inventory, and reports each step of its critical section.
//!
//! A purchase makes its next step only when the lab allows it. So the order of the steps is known, also on a slow computer.
//! If the lab is stopped, the breakpoints expire and the purchase continues.

use std::time::Duration;

use buyers::{Answer, Order};
use futures::future::{join_all, try_join_all};
use service_kit::breakpoints::Orders;
use ticketing_types::header::BREAKPOINTS;
use ticketing_types::stepping::{Report, Step};
use tokio::task::JoinHandle;

use crate::bench::{Bench, buy_to_the_end, wait_until};

/// Timeout of a request to an inner port of the shop, which may be closed to this computer.
const INNER_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Stepper {
    /// The name of its breakpoints.
    name: String,
    order: Order,
    /// Where it waits, or shall wait next.
    orders: Orders,
    purchase: Option<JoinHandle<Answer>>,
}

impl Stepper {
    /// Sends nothing yet.
    pub(crate) fn new(order: Order) -> Self {
        let name = format!("inventory.{}", order.idempotency_key);
        Self { name, order, orders: Orders::default(), purchase: None }
    }

    /// Lets the purchase run to this breakpoint; the first call sends it. With `pause`, it also stops renewing its lock there.
    pub(crate) async fn run_to(
        &mut self,
        bench: &Bench,
        breakpoint: &str,
        pause: bool,
    ) -> anyhow::Result<()> {
        self.orders = Orders { wait_at: vec![breakpoint.to_owned()], pause, drop_reply_at: None };
        self.step(bench).await?;
        self.purchase.get_or_insert_with(|| {
            let (shop, order, name) = (bench.shop.clone(), self.order.clone(), self.name.clone());
            tokio::spawn(async move { buy_to_the_end(&shop, &order, &[(BREAKPOINTS, &name)]).await })
        });
        Ok(())
    }

    /// Returns the step behind which the purchase waits, and keeps it waiting.
    pub(crate) async fn step(&self, bench: &Bench) -> anyhow::Result<Option<Step>> {
        Ok(bench.shop.order(&self.name, &self.orders).await?)
    }

    /// Returns the statement of the write behind which the purchase waits. Only the instances report it, not the front door.
    pub(crate) async fn sql(&self, bench: &Bench) -> Option<String> {
        let reports = bench.shop.instances("inventory").await.ok()?.into_iter().map(async |url| {
            let url = format!("{url}/v1/breakpoints/{}", self.name);
            let request = bench.shop.http().put(url).json(&self.orders).timeout(INNER_TIMEOUT);
            request.send().await.ok()?.json::<Report>().await.ok()?.sql
        });
        join_all(reports).await.into_iter().flatten().next()
    }

    /// Lets the purchase run to its end. Returns `None` if it was never sent.
    pub(crate) async fn finish(mut self, bench: &Bench) -> anyhow::Result<Option<Answer>> {
        self.orders = Orders::default();
        self.step(bench).await?;
        let Some(purchase) = self.purchase else { return Ok(None) };
        Ok(Some(purchase.await?))
    }

    async fn is_running(&self, bench: &Bench) -> anyhow::Result<bool> {
        Ok(self.purchase.as_ref().is_some_and(|it| !it.is_finished()) && self.step(bench).await?.is_none())
    }
}

/// Waits until each purchase is at its breakpoint or has ended, but not for ever.
pub(crate) async fn wait_for_all(bench: &Bench, steppers: &[&Stepper]) -> anyhow::Result<()> {
    let are_running = async || try_join_all(steppers.iter().map(|stepper| stepper.is_running(bench))).await;
    wait_until(async || Ok(!are_running().await?.contains(&true))).await.map(drop)
}
