//! [`Pair`]: the two purchases of a scene. It sends them, controls their breakpoints, and collects the
//! evidence.
//!
//! They go to different instances. On one instance, the second would wait in a local queue, and a broken lock
//! cluster would look like a working one.

use std::time::{Duration, Instant};

use service_core::breakpoints::BreakpointSettings;
use ticketing_types::Buyer;

use super::column::{self, KeepAlive};
use super::{Challenge, Column};
use crate::retries::buy_and_record;
use crate::{Burst, Evidence, LockCounters, Order, Plan, Race, Record, Services, Stepper};

/// The requests behind two [`Column`]s.
pub struct Pair<S> {
    shop: S,
    pub plan: Plan,
    /// Each runs from its first step to its response.
    purchases: [Option<Stepper<Vec<Record>, S>>; 2],
    records: Vec<Record>,
    started_at: Instant,
}

impl<S: Services> Pair<S> {
    /// Prepares the plan's two purchases: two buyers, or one buyer's two clicks. Fails if the shop allows no
    /// breakpoints.
    pub async fn new(shop: &S, plan: Plan) -> Result<Self, S::Error> {
        let name = format!("{}.{}", Challenge::of(&plan).service(), plan.run);
        shop.set_breakpoints(&name, &BreakpointSettings::default()).await?;
        Ok(Self {
            shop: shop.clone(),
            plan,
            purchases: [None, None],
            records: Vec::new(),
            started_at: Instant::now(),
        })
    }

    pub fn order(&self, column: usize) -> Order {
        let index = column as u32 / self.plan.clicks;
        let buyer = Buyer::parse(["Ana", "Ben"][index as usize]).expect("a valid name");
        Order { buyer, ..self.plan.burst_order(index) }.at_instance(column as u8)
    }

    /// Lets the purchases run as far as their columns allow, and records how far they are.
    pub async fn advance(&mut self, columns: &mut [Column; 2]) -> Result<(), S::Error> {
        let first = self.advance_one(0, &mut columns[0]).await;
        let second = self.advance_one(1, &mut columns[1]).await;
        column::number_steps(columns);
        first.and(second)
    }

    async fn advance_one(&mut self, index: usize, column: &mut Column) -> Result<(), S::Error> {
        if let Some(purchase) = self.purchases[index].take_if(|purchase| purchase.has_ended()) {
            let records = purchase.finish().await?;
            let last = records.last().expect("a purchase has an attempt");
            let outcome = match last.response.status {
                Some(201) => "ticket",
                _ => last.response.slug.as_deref().unwrap_or("pending"),
            };
            let ended_at = self.started_at + Duration::from_secs_f64(last.responded_ms() / 1000.0);
            column.record_outcome(outcome.to_owned(), ended_at);
            self.records.extend(records);
        } else if let Some(purchase) = &self.purchases[index] {
            if let Some(report) = purchase.set(column.breakpoints()).await? {
                let now = Instant::now();
                let ended_at = now.checked_sub(Duration::from_micros(report.waited_us)).unwrap_or(now);
                column.record_step(report, ended_at);
            }
        } else if column.is_running() {
            let (shop, order, timeout) = (self.shop.clone(), self.order(index), self.plan.request_timeout);
            let buy = |headers| buy_and_record(shop, order, headers, timeout, self.started_at);
            let service = Challenge::of(&self.plan).service();
            self.purchases[index] =
                Some(Stepper::start(&self.shop, service, column.breakpoints(), buy).await?);
        }
        Ok(())
    }

    /// Lets both purchases run to completion, without waiting for them. An instance that misses this releases
    /// them when its breakpoints expire.
    pub async fn release(self) {
        let purchases = self.purchases.iter().flatten();
        futures::future::join_all(purchases.map(|it| it.set(BreakpointSettings::default()))).await;
    }

    /// Returns the evidence of the purchases that have ended, without an audit.
    pub fn evidence(&self, columns: &[Column; 2], has_one_instance: bool) -> Evidence {
        let has_competed = column::have_competed(columns);
        let has_lost_reply = columns.iter().any(|column| column.loses_reply && column.is_charging());
        let race = match Challenge::of(&self.plan) {
            Challenge::PayTwice if has_lost_reply && !has_competed => Race::LostReply,
            _ => Race::Stepped { has_competed, has_one_instance },
        };
        let mut evidence = Evidence::new(&self.plan, race, Burst::of(self.records.clone()));

        // If a lock has ended without a pause, either its holder has stalled or the lock is broken.
        let pauses = columns.iter().filter(|column| column.was_paused).count() as u64;
        if pauses > 0 || columns.iter().all(|column| column.keep_alive == KeepAlive::Normal) {
            evidence.lost_locks.extend(LockCounters::SERVICES.map(|service| (service, pauses)));
        }
        evidence
    }
}
