//! One sale of the last seat during a failover. [`sell`] has the steps, which are the same for Redis and for
//! Raft.
//!
//! Each step begins when the servers have reported the end of the step before it. So a slow computer cannot
//! change the order.

use std::time::Duration;

use buyers::held_lock::{GrantHistory, grant_history};
use service_kit::CallError;
use ticketing_types::{ProblemKind, Strategy};

use super::SALE_MAX;
use super::redis_pair::RedisPair;
use super::shop::{SeparateShop, has_lock};
use crate::harness::{WAIT_MAX, wait_until};

/// What the lock service did with a buyer's request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Lock {
    Granted,
    /// The other buyer has it.
    Taken,
    /// The leader has no majority.
    NotGranted,
    #[default]
    Unknown,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sale {
    pub(super) ana: Lock,
    pub(super) ben: Lock,
    /// `None` if a request's outcome is unknown.
    pub(super) tickets: Option<usize>,
}

impl Sale {
    pub(super) fn has_two_holders(&self) -> bool {
        self.ana == Lock::Granted && self.ben == Lock::Granted
    }

    pub(super) fn is_known(&self) -> bool {
        self.ana != Lock::Unknown && self.ben != Lock::Unknown && self.tickets.is_some()
    }
}

/// The lock service of a sale.
pub(super) enum Service<'a> {
    Redis { pair: &'a mut RedisPair, strategy: Strategy, loses_link: bool },
    RaftIntact,
    RaftCut { leader: u64 },
}

/// Runs a sale. Its result is unknown if it takes longer than [`SALE_MAX`].
pub(super) async fn sell(shop: &SeparateShop, service: Service<'_>) -> anyhow::Result<Sale> {
    tokio::time::timeout(SALE_MAX, steps(shop, service)).await.unwrap_or(Ok(Sale::default()))
}

async fn steps(shop: &SeparateShop, mut service: Service<'_>) -> anyhow::Result<Sale> {
    let plan = shop.last_seat(service.strategy()).await?;
    let lock = format!("event/{}", plan.event_id(0));

    // 1. In some sales, the leader loses its link to the followers.
    service.cut_link(shop).await?;

    // 2. Ana asks for the lock, once. If she gets it, she reads the stock and waits.
    let ana = shop.ask(&plan, 0, Duration::ZERO).await?;
    ana.wait(WAIT_MAX).await?;
    let ana_has_ended = ana.has_ended();
    let holder = service.lasting_holder(shop, &lock).await?;

    // 3. A follower takes over.
    service.fail_over(shop).await?;

    // 4. Ben asks. His instance may need a retry to find the new leader.
    let ben = shop.ask(&plan, 1, SALE_MAX).await?;
    let is_taken = async || service.has_kept(shop, &lock, holder.as_deref()).await;
    wait_until(async || Ok(has_lock(&ben).await? || ben.has_ended() || is_taken().await?)).await?;
    let ben_outcome = match (has_lock(&ben).await?, is_taken().await?) {
        (true, false) if !service.may_have_ended(shop, &lock, holder.as_deref()).await? => Lock::Granted,
        (false, true) => Lock::Taken,
        _ => Lock::Unknown,
    };
    // Checked after Ben, because a stall can end her breakpoint, and then she releases the lock.
    let ana_has_lock = has_lock(&ana).await? && holder.is_some();

    // 5. Each buyer who has the lock writes.
    let answers = [ana.finish().await?, ben.finish().await?];
    let ana_outcome = match &answers[0] {
        _ if ana_has_lock => Lock::Granted,
        // A stall can make her request fail even with intact links, and then no lock was tested.
        _ if matches!(service, Service::RaftIntact) => Lock::Unknown,
        Err(error) if ana_has_ended && error.slug() == ProblemKind::LockUnavailable.slug() => {
            Lock::NotGranted
        }
        _ => Lock::Unknown,
    };
    Ok(Sale { ana: ana_outcome, ben: ben_outcome, tickets: tickets(&answers) })
}

fn tickets(answers: &[Result<usize, CallError>]) -> Option<usize> {
    let count = |answer: &Result<usize, CallError>| match answer {
        Ok(tickets) => Some(*tickets),
        Err(error) => match ProblemKind::from_slug(error.slug()) {
            Some(ProblemKind::SoldOut | ProblemKind::LockUnavailable) => Some(0),
            _ => None,
        },
    };
    answers.iter().map(count).sum()
}

impl Service<'_> {
    /// With `redis` and `raft-unfenced`, the database accepts every write.
    fn strategy(&self) -> Strategy {
        match self {
            Self::Redis { strategy, .. } => *strategy,
            Self::RaftIntact | Self::RaftCut { .. } => Strategy::RaftUnfenced,
        }
    }

    async fn cut_link(&mut self, shop: &SeparateShop) -> anyhow::Result<()> {
        match self {
            Self::Redis { loses_link: false, .. } | Self::RaftIntact => {}
            Self::Redis { pair, .. } => pair.cut_link().await,
            // The followers are also cut off from each other. Otherwise they could elect a leader before Ana
            // asks.
            Self::RaftCut { .. } => {
                for node in 1..=3 {
                    shop.door.cut_off(node, None).await?;
                }
            }
        }
        Ok(())
    }

    async fn fail_over(&mut self, shop: &SeparateShop) -> anyhow::Result<()> {
        match self {
            Self::Redis { pair, loses_link, .. } => {
                if !*loses_link {
                    pair.wait_for_replica().await?;
                }
                pair.fail_over().await
            }
            Self::RaftIntact => {
                let leader = shop.leader(None).await?;
                shop.door.cut_off(leader, None).await?;
                shop.leader(Some(leader)).await.map(drop)
            }
            Self::RaftCut { leader } => {
                for follower in (1..=3).filter(|node| node != leader) {
                    shop.door.reconnect(follower).await?;
                }
                shop.leader(Some(*leader)).await.map(drop)
            }
        }
    }

    /// Returns the holder according to the old leader, if its lock cannot expire during this sale.
    async fn lasting_holder(&self, shop: &SeparateShop, lock: &str) -> anyhow::Result<Option<String>> {
        match self {
            Self::Redis { pair, .. } => pair.holder_for(lock, SALE_MAX).await,
            Self::RaftIntact => Ok(shop.raft_lock(lock).await?.token),
            // Without a quorum, a member cannot even serve a read.
            Self::RaftCut { .. } => Ok(None),
        }
    }

    /// Whether this holder's Raft lock may have expired or been released before the next grant, which would
    /// then be correct.
    async fn may_have_ended(
        &self,
        shop: &SeparateShop,
        lock: &str,
        holder: Option<&str>,
    ) -> anyhow::Result<bool> {
        let (Self::RaftIntact, Some(token)) = (self, holder) else { return Ok(false) };
        let token = token.parse()?;
        let logs = shop.door.raft_logs().await?;
        let mut histories = logs.iter().map(|log| grant_history(&log.entries, lock, token));
        Ok(!histories.any(|history| matches!(history, GrantHistory::GrantedTwice(_))))
    }

    /// Whether the new leader has refused or queued a request because this holder has the lock.
    async fn has_kept(&self, shop: &SeparateShop, lock: &str, holder: Option<&str>) -> anyhow::Result<bool> {
        match (self, holder) {
            (Self::Redis { pair, .. }, Some(holder)) => pair.has_kept(lock, holder).await,
            (Self::RaftIntact, Some(_)) => {
                let lock = shop.raft_lock(lock).await?;
                Ok(lock.has_waiter && lock.token.as_deref() == holder)
            }
            _ => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buyer_without_an_answer_may_have_a_ticket() {
        let silent = CallError::Unknown { peer: "inventory", reason: "timeout".into(), answer: None };
        assert_eq!(tickets(&[Ok(1), Err(silent)]), None);
        assert_eq!(tickets(&[Ok(1), Ok(1)]), Some(2));
    }
}
