//! One sale of the last seat during a failover. [`sell`] runs the steps, which are the same for Redis and for
//! Raft.
//!
//! Each step waits until the servers confirm the previous one, so a slow computer cannot change the order.

use std::time::Duration;

use buyers::held_lock::{GrantHistory, grant_history};
use service_kit::peer::CallError;
use ticketing_types::{ProblemKind, Strategy};

use super::SALE_TIMEOUT;
use super::redis_pair::RedisPair;
use super::shop::{Buyer, SeparateShop, has_lock};
use crate::harness::{MEMBER_IDS, WAIT_MAX, wait_until};

const ANA: u32 = 0;
const BEN: u32 = 1;

/// What the lock service did with a buyer's request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LockOutcome {
    Granted,
    /// The other buyer has it.
    Taken,
    /// The leader has no majority.
    NotGranted,
    #[default]
    Unknown,
}

/// The result of a sale. By default, everything is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sale {
    pub(super) ana: LockOutcome,
    pub(super) ben: LockOutcome,
    /// `None` if a request's outcome is unknown.
    pub(super) tickets: Option<usize>,
}

impl Sale {
    pub(super) fn has_two_holders(&self) -> bool {
        self.ana == LockOutcome::Granted && self.ben == LockOutcome::Granted
    }

    pub(super) fn is_known(&self) -> bool {
        self.ana != LockOutcome::Unknown && self.ben != LockOutcome::Unknown && self.tickets.is_some()
    }
}

/// The state of the replication link between the Redis servers when Ana asks for the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Intact,
    Cut,
}

/// The lock service of a sale.
pub(super) enum LockService<'a> {
    Redis {
        pair: &'a mut RedisPair,
        strategy: Strategy,
        link: Link,
    },
    /// The lock cluster, with all members connected when Ana asks.
    RaftIntact,
    /// The lock cluster, with all members partitioned when Ana asks. `leader` led it before that.
    RaftCut {
        leader: u64,
    },
}

/// Runs a sale. Its result is unknown if it takes longer than [`SALE_TIMEOUT`].
pub(super) async fn sell(shop: &SeparateShop, service: LockService<'_>) -> anyhow::Result<Sale> {
    tokio::time::timeout(SALE_TIMEOUT, run_steps(shop, service)).await.unwrap_or(Ok(Sale::default()))
}

async fn run_steps(shop: &SeparateShop, mut service: LockService<'_>) -> anyhow::Result<Sale> {
    let plan = shop.create_one_seat_event(service.strategy()).await?;
    let lock = format!("event/{}", plan.event_id(0));

    // 1. In some sales, the leader loses its link to the followers.
    service.cut_link(shop).await?;

    // 2. Ana asks for the lock, once. If she gets it, she reads the stock and waits.
    let ana = shop.start_buyer(&plan, ANA, Duration::ZERO).await?;
    ana.wait(WAIT_MAX).await?;
    let ana_has_ended = ana.has_ended();
    let holder = service.lasting_holder(shop, &lock).await?;

    // 3. A follower takes over.
    service.fail_over(shop).await?;

    // 4. Ben asks. His instance may need a retry to find the new leader.
    let ben = shop.start_buyer(&plan, BEN, SALE_TIMEOUT).await?;
    let ben_outcome = observe_ben(shop, &service, &ben, &lock, holder.as_deref()).await?;
    // Check Ana last: on a stalled machine her breakpoint can expire, and then she releases the lock.
    let ana_has_lock = has_lock(&ana).await? && holder.is_some();

    // 5. Each buyer who has the lock writes.
    let ana_result = ana.finish().await?;
    let ben_result = ben.finish().await?;
    let ana_outcome = match &ana_result {
        _ if ana_has_lock => LockOutcome::Granted,
        // A stall can make her request fail even with intact links, and then no lock was tested.
        _ if matches!(service, LockService::RaftIntact) => LockOutcome::Unknown,
        Err(error) if ana_has_ended && error.slug() == ProblemKind::LockUnavailable.slug() => {
            LockOutcome::NotGranted
        }
        _ => LockOutcome::Unknown,
    };
    Ok(Sale { ana: ana_outcome, ben: ben_outcome, tickets: count_tickets(&[ana_result, ben_result]) })
}

/// Waits until the new leader has handled Ben's request. `holder` identifies Ana's grant, if she got one.
async fn observe_ben(
    shop: &SeparateShop,
    service: &LockService<'_>,
    ben: &Buyer,
    lock: &str,
    holder: Option<&str>,
) -> anyhow::Result<LockOutcome> {
    let is_taken = async || service.has_kept(shop, lock, holder).await;
    wait_until(async || Ok(has_lock(ben).await? || ben.has_ended() || is_taken().await?)).await?;

    let ben_has_lock = has_lock(ben).await?;
    let ana_kept_lock = is_taken().await?;
    let ben_took_over = ben_has_lock && !ana_kept_lock;
    Ok(if ben_took_over && !service.may_have_ended(shop, lock, holder).await? {
        LockOutcome::Granted
    } else if ana_kept_lock && !ben_has_lock {
        LockOutcome::Taken
    } else {
        LockOutcome::Unknown
    })
}

/// Adds up the buyers' tickets. Returns `None` if an error leaves open whether a ticket was sold.
fn count_tickets(results: &[Result<usize, CallError>]) -> Option<usize> {
    let count = |result: &Result<usize, CallError>| match result {
        Ok(tickets) => Some(*tickets),
        Err(error) => match ProblemKind::from_slug(error.slug()) {
            Some(ProblemKind::SoldOut | ProblemKind::LockUnavailable) => Some(0),
            _ => None,
        },
    };
    results.iter().map(count).sum()
}

impl LockService<'_> {
    /// Raft runs unfenced, so that the database cannot hide a lost lock by rejecting a write.
    fn strategy(&self) -> Strategy {
        match self {
            Self::Redis { strategy, .. } => *strategy,
            Self::RaftIntact | Self::RaftCut { .. } => Strategy::RaftUnfenced,
        }
    }

    /// Stops replication, in the sales that call for it.
    async fn cut_link(&mut self, shop: &SeparateShop) -> anyhow::Result<()> {
        match self {
            Self::Redis { link: Link::Intact, .. } | Self::RaftIntact => {}
            Self::Redis { pair, .. } => pair.cut_link().await,
            // The followers are also cut off from each other. Otherwise they could elect a leader before Ana
            // asks.
            Self::RaftCut { .. } => {
                for member in MEMBER_IDS {
                    shop.box_office.cut_off(member, None).await?;
                }
            }
        }
        Ok(())
    }

    /// Takes the leader out of service, and waits until a follower has replaced it.
    async fn fail_over(&mut self, shop: &SeparateShop) -> anyhow::Result<()> {
        match self {
            Self::Redis { pair, link, .. } => {
                if *link == Link::Intact {
                    pair.wait_for_replica().await?;
                }
                pair.fail_over().await
            }
            Self::RaftIntact => {
                let leader = shop.wait_for_leader().await?;
                shop.box_office.cut_off(leader, None).await?;
                shop.wait_for_leader_except(Some(leader)).await.map(drop)
            }
            Self::RaftCut { leader } => {
                for follower in MEMBER_IDS.into_iter().filter(|member| member != leader) {
                    shop.box_office.reconnect(follower).await?;
                }
                shop.wait_for_leader_except(Some(*leader)).await.map(drop)
            }
        }
    }

    /// Returns the holder according to the old leader, if its lock cannot expire during this sale.
    async fn lasting_holder(&self, shop: &SeparateShop, lock: &str) -> anyhow::Result<Option<String>> {
        match self {
            Self::Redis { pair, .. } => pair.holder_for(lock, SALE_TIMEOUT).await,
            Self::RaftIntact => Ok(shop.raft_lock(lock).await?.token),
            // Without a quorum, a member cannot even serve a read.
            Self::RaftCut { .. } => Ok(None),
        }
    }

    /// Whether this holder's Raft lock may have expired or been released, which would make the next grant
    /// legitimate. Only a member's log that shows overlapping grants rules that out.
    async fn may_have_ended(
        &self,
        shop: &SeparateShop,
        lock: &str,
        holder: Option<&str>,
    ) -> anyhow::Result<bool> {
        let (Self::RaftIntact, Some(token)) = (self, holder) else { return Ok(false) };
        let token = token.parse()?;
        let logs = shop.box_office.raft_logs().await?;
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
    fn a_buyer_without_a_response_may_have_a_ticket() {
        let timeout = CallError::Unknown { peer: "inventory", reason: "timeout".into(), problem: None };
        assert_eq!(count_tickets(&[Ok(1), Err(timeout)]), None);
        assert_eq!(count_tickets(&[Ok(1), Ok(1)]), Some(2));
    }
}
