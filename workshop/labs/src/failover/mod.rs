//! The second half of lab 4: the same failover with Redis and with Raft.
//!
//! A Redis primary grants a lock before its replica has a copy, so a failover can lose the lock. A Raft
//! leader grants it only when a majority has it, so the next leader knows its holder. With a check in the
//! write, even a lost lock sells the seat once. `sale` has the steps; `redis_pair` and `shop` start the
//! servers that they need.

mod redis_pair;
mod sale;
mod shop;
mod words;

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use ticketing_types::Strategy;

use self::redis_pair::{RedisPair, Setup};
use self::sale::{Lock, Sale, Service, sell};
use self::shop::SeparateShop;
use self::words::*;
use crate::guess::Effect;
use crate::harness::{ATTEMPTS_MAX, Harness};
use crate::missed;
use crate::second_half::{heading, not_seen};
use crate::words::{TICKETS, Text, UNKNOWN};

/// The TTL far exceeds [`SALE_MAX`], so lock expiry can never explain a second holder.
const LOCK_TTL: Duration = Duration::from_secs(300);
const SALE_MAX: Duration = Duration::from_secs(100);

/// The sales, and the results that the explanation describes.
const SALES: [(Text, Sale); 5] = [
    (REDIS_INTACT, Sale { ana: Lock::Granted, ben: Lock::Taken, tickets: Some(1) }),
    (REDIS_CUT, Sale { ana: Lock::Granted, ben: Lock::Granted, tickets: Some(2) }),
    (RAFT_INTACT, Sale { ana: Lock::Granted, ben: Lock::Taken, tickets: Some(1) }),
    (RAFT_CUT, Sale { ana: Lock::NotGranted, ben: Lock::Granted, tickets: Some(1) }),
    (REDIS_CHECKED, Sale { ana: Lock::Granted, ben: Lock::Granted, tickets: Some(1) }),
];

enum Run {
    Sold([Sale; 5]),
    RedisDoesNotStart(anyhow::Error),
}

/// Runs the comparison. Without a working Redis it is skipped with a note, and the first half decides the
/// lab's result.
pub(crate) async fn redis_or_raft(harness: &Harness) -> anyhow::Result<Effect> {
    let Some(program) = redis_pair::installed() else {
        return leave_out(harness, &harness.say(GET_REDIS)).await;
    };
    heading(harness, TITLE).await?;
    harness.tell(STEPS).await?;
    let mut run = sell_all(harness, &program).await;
    // On a busy machine, a request can time out. Only inconclusive runs are retried.
    for _ in 1..ATTEMPTS_MAX {
        match &run {
            Ok(Run::Sold(sales)) if is_final(sales) => break,
            Ok(Run::RedisDoesNotStart(_)) => break,
            _ => run = sell_all(harness, &program).await,
        }
    }
    let sales = match run? {
        Run::Sold(sales) => sales,
        Run::RedisDoesNotStart(why) => {
            return leave_out(harness, &format!("{} {why:#}", harness.say(NO_START))).await;
        }
    };
    report(harness, &sales).await
}

/// Whether the sales need no retry. A retry of an unknown sale must not hide that Raft has lost a lock.
fn is_final(sales: &[Sale; 5]) -> bool {
    sales.iter().all(Sale::is_known) || judge(sales) == Err(missed::LOCK_LOST)
}

fn judge(sales: &[Sale; 5]) -> Result<(), Text> {
    let [_, _, raft_intact, ..] = sales;
    missed::unless(!raft_intact.has_two_holders(), missed::LOCK_LOST)?;
    missed::unless(*sales == SALES.map(|(_, sale)| sale), missed::OTHER_FAILOVER)
}

/// Prints the sales without a check, and then the one with it.
async fn report(harness: &Harness, sales: &[Sale; 5]) -> anyhow::Result<Effect> {
    let mut rows = rows(sales, |word| harness.say(word));
    if let Err(reason) = judge(sales) {
        harness.table(&rows).await?;
        return not_seen(harness, reason).await;
    }
    let checked = rows.remove(SALES.len());
    harness.pager.pause(TO_RESULT).await?;
    harness.table(&rows).await?;
    harness.tell(WHY).await?;
    harness.tell(WHY_RAFT).await?;
    harness.tell(WHY_ERROR).await?;

    harness.pager.pause(TO_CHECK).await?;
    harness.tell(CHECK).await?;
    harness.table(&[rows[0].clone(), checked]).await?;
    harness.conclude(&harness.say(WHY_CHECK)).await?;
    Ok(Effect::Seen)
}

async fn sell_all(harness: &Harness, program: &Path) -> anyhow::Result<Run> {
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir();
    let folder = folder.context("cannot create a temporary folder")?;
    let password = uuid::Uuid::new_v4().to_string();
    let setup = Setup { program, folder: folder.path(), password, tether: &harness.tether };
    let pair = match RedisPair::start(&setup).await {
        Ok(pair) => pair,
        Err(why) => return Ok(Run::RedisDoesNotStart(why)),
    };
    let shop = SeparateShop::start(folder.path(), &setup.primary_url()?, &harness.tether).await?;
    let with_redis = async |mut pair: RedisPair, strategy, loses_link| {
        let sale = sell(&shop, Service::Redis { pair: &mut pair, strategy, loses_link }).await?;
        pair.stop().await.map(|()| sale)
    };
    let redis = async {
        let intact = with_redis(pair, Strategy::Redis, false).await?;
        let cut = with_redis(RedisPair::start(&setup).await?, Strategy::Redis, true).await?;
        let checked = with_redis(RedisPair::start(&setup).await?, Strategy::RedisChecked, true).await?;
        anyhow::Ok([intact, cut, checked])
    };
    // The sales with Redis need no lock cluster, so they run during its election.
    let (redis, raft_intact) = tokio::join!(Box::pin(redis), Box::pin(sell(&shop, Service::RaftIntact)));
    let raft_intact = raft_intact?;
    let raft_cut = async { sell(&shop, Service::RaftCut { leader: shop.leader(None).await? }).await };
    let raft_cut = Box::pin(raft_cut).await;
    shop.stop().await?;
    // An error causes a retry, which would discard the evidence of a lost lock.
    let ([intact, cut, checked], raft_cut) = if raft_intact.has_two_holders() {
        (redis.unwrap_or_default(), raft_cut.unwrap_or_default())
    } else {
        (redis?, raft_cut?)
    };
    Ok(Run::Sold([intact, cut, raft_intact, raft_cut, checked]))
}

async fn leave_out(harness: &Harness, reason: &str) -> anyhow::Result<Effect> {
    harness.conclude(&format!("{} {reason}", harness.say(LEFT_OUT))).await?;
    Ok(Effect::Seen)
}

fn rows(sales: &[Sale], say: impl Fn(Text) -> String) -> Vec<Vec<String>> {
    let lock = |lock| match lock {
        Lock::Granted => say(GRANTED),
        Lock::Taken => say(TAKEN),
        Lock::NotGranted => say(NOT_GRANTED),
        Lock::Unknown => say(UNKNOWN),
    };
    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), say(TICKETS)]];
    for ((name, _), sale) in SALES.into_iter().zip(sales) {
        let tickets = sale.tickets.map_or(say(UNKNOWN), |tickets| tickets.to_string());
        rows.push(vec![say(name), lock(sale.ana), lock(sale.ben), tickets]);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sale_without_evidence_is_unknown() {
        assert_eq!(rows(&[Sale::default()], |word| word[0].into())[1][1..], ["unknown"; 3]);
    }

    fn with_raft_intact(sale: Sale) -> [Sale; 5] {
        SALES.map(|(name, expected)| if name == RAFT_INTACT { sale } else { expected })
    }

    #[test]
    fn two_holders_of_the_raft_lock_are_a_failure_that_is_never_retried() {
        for tickets in [Some(2), Some(1), None] {
            let sales = with_raft_intact(Sale { ana: Lock::Granted, ben: Lock::Granted, tickets });
            assert_eq!(judge(&sales), Err(missed::LOCK_LOST));
            assert!(is_final(&sales));
        }
    }

    #[test]
    fn the_lock_is_neither_blamed_nor_credited_if_ana_may_no_longer_hold_it() {
        for (ana, ben, tickets) in [
            (Lock::Unknown, Lock::Granted, Some(2)),
            (Lock::Unknown, Lock::Taken, Some(1)),
            (Lock::Granted, Lock::Unknown, Some(2)),
        ] {
            let sales = with_raft_intact(Sale { ana, ben, tickets });
            assert_eq!(judge(&sales), Err(missed::OTHER_FAILOVER));
            assert!(!is_final(&sales));
        }
    }

    #[test]
    fn the_pages_have_the_table_that_the_lab_requires() {
        let pages = [include_str!("../../en/lab-04.md"), include_str!("../../es/lab-04.md")];
        for (lang, page) in pages.into_iter().enumerate() {
            for row in rows(&SALES.map(|(_, sale)| sale), |word| word[lang].into()) {
                assert!(page.contains(&row.join(" | ")), "{row:?}");
            }
        }
    }
}
