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
use self::sale::{Link, LockOutcome, LockService, Sale, sell};
use self::shop::SeparateShop;
use self::words::*;
use crate::guess::Effect;
use crate::harness::{ATTEMPTS_MAX, Harness};
use crate::missed;
use crate::second_half::{heading, not_seen};
use crate::words::{TICKETS, Text, UNKNOWN};

/// The TTL far exceeds [`SALE_TIMEOUT`], so lock expiry can never explain a second holder.
const LOCK_TTL: Duration = Duration::from_secs(300);
const SALE_TIMEOUT: Duration = Duration::from_secs(100);

/// The label of each sale, and its expected result. Ana asks for the lock before the failover, and Ben after.
const EXPECTED_SALES: [(Text, Sale); 5] = [
    (REDIS_INTACT, Sale { ana: LockOutcome::Granted, ben: LockOutcome::Taken, tickets: Some(1) }),
    (REDIS_CUT, Sale { ana: LockOutcome::Granted, ben: LockOutcome::Granted, tickets: Some(2) }),
    (RAFT_INTACT, Sale { ana: LockOutcome::Granted, ben: LockOutcome::Taken, tickets: Some(1) }),
    (RAFT_CUT, Sale { ana: LockOutcome::NotGranted, ben: LockOutcome::Granted, tickets: Some(1) }),
    (REDIS_CHECKED, Sale { ana: LockOutcome::Granted, ben: LockOutcome::Granted, tickets: Some(1) }),
];

/// The outcome of one attempt to run all [`EXPECTED_SALES`].
enum Attempt {
    Sold([Sale; 5]),
    RedisDoesNotStart(anyhow::Error),
}

/// Runs the comparison. Without a working Redis it is skipped with a note, and the first half decides the
/// lab's result.
pub(crate) async fn redis_or_raft(harness: &Harness) -> anyhow::Result<Effect> {
    let Some(redis_server) = redis_pair::installed() else {
        return skip(harness, &harness.text(GET_REDIS)).await;
    };
    heading(harness, TITLE).await?;
    harness.print_text(STEPS).await?;

    let mut attempt = sell_all(harness, &redis_server).await;
    // On a busy machine, a request can time out. Only inconclusive runs are retried.
    for _ in 1..ATTEMPTS_MAX {
        match &attempt {
            Ok(Attempt::Sold(sales)) if is_final(sales) => break,
            Ok(Attempt::RedisDoesNotStart(_)) => break,
            _ => attempt = sell_all(harness, &redis_server).await,
        }
    }

    let sales = match attempt? {
        Attempt::Sold(sales) => sales,
        Attempt::RedisDoesNotStart(error) => {
            return skip(harness, &format!("{} {error:#}", harness.text(NO_START))).await;
        }
    };
    report(harness, &sales).await
}

/// Whether the sales need no retry: all results are known, or Raft lost a lock, which a retry could hide.
fn is_final(sales: &[Sale; 5]) -> bool {
    sales.iter().all(Sale::is_known) || judge(sales) == Err(missed::LOCK_LOST)
}

/// Checks the results against [`EXPECTED_SALES`]. A lost Raft lock outranks any other difference.
fn judge(sales: &[Sale; 5]) -> Result<(), Text> {
    let [_, _, raft_intact, ..] = sales;
    missed::ensure(!raft_intact.has_two_holders(), missed::LOCK_LOST)?;
    missed::ensure(*sales == EXPECTED_SALES.map(|(_, sale)| sale), missed::UNEXPECTED_FAILOVER)
}

/// Prints the sales with unchecked writes, and then the one whose write the database checks.
async fn report(harness: &Harness, sales: &[Sale; 5]) -> anyhow::Result<Effect> {
    let mut rows = rows(sales, |text| harness.text(text));
    if let Err(reason) = judge(sales) {
        harness.print_table(&rows).await?;
        return not_seen(harness, reason).await;
    }

    // The header is row 0, so this removes the last sale.
    let checked_row = rows.remove(EXPECTED_SALES.len());
    harness.pager.pause(TO_RESULT).await?;
    harness.print_table(&rows).await?;
    harness.print_text(WHY).await?;
    harness.print_text(WHY_RAFT).await?;
    harness.print_text(WHY_ERROR).await?;

    harness.pager.pause(TO_CHECK).await?;
    harness.print_text(CHECK).await?;
    harness.print_table(&[rows[0].clone(), checked_row]).await?;
    harness.conclude(&harness.text(WHY_CHECK)).await?;
    Ok(Effect::Seen)
}

/// Runs all [`EXPECTED_SALES`] in a new shop. Each Redis sale gets new servers, because its failover kills
/// the primary.
async fn sell_all(harness: &Harness, redis_server: &Path) -> anyhow::Result<Attempt> {
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir();
    let folder = folder.context("cannot create a temporary folder")?;
    let password = uuid::Uuid::new_v4().to_string();
    let setup = Setup {
        program: redis_server,
        folder: folder.path(),
        password,
        process_group: &harness.process_group,
    };
    let pair = match RedisPair::start(&setup).await {
        Ok(pair) => pair,
        Err(error) => return Ok(Attempt::RedisDoesNotStart(error)),
    };
    let shop = SeparateShop::start(folder.path(), &setup.primary_url()?, &harness.process_group).await?;

    let with_redis = async |mut pair: RedisPair, strategy, link| {
        let sale = sell(&shop, LockService::Redis { pair: &mut pair, strategy, link }).await?;
        pair.stop().await.map(|()| sale)
    };
    let redis = async {
        let intact = with_redis(pair, Strategy::Redis, Link::Intact).await?;
        let cut = with_redis(RedisPair::start(&setup).await?, Strategy::Redis, Link::Cut).await?;
        let checked = with_redis(RedisPair::start(&setup).await?, Strategy::RedisChecked, Link::Cut).await?;
        anyhow::Ok([intact, cut, checked])
    };

    // The sales with Redis need no lock cluster, so they run during its election.
    let (redis, raft_intact) = tokio::join!(Box::pin(redis), Box::pin(sell(&shop, LockService::RaftIntact)));
    let raft_intact = raft_intact?;
    let raft_cut =
        async { sell(&shop, LockService::RaftCut { leader: shop.wait_for_leader().await? }).await };
    let raft_cut = Box::pin(raft_cut).await;
    shop.stop().await?;

    // If Raft lost a lock, ignore errors in the other sales: they would cause a retry, and hide that.
    let ([intact, cut, checked], raft_cut) = if raft_intact.has_two_holders() {
        (redis.unwrap_or_default(), raft_cut.unwrap_or_default())
    } else {
        (redis?, raft_cut?)
    };
    Ok(Attempt::Sold([intact, cut, raft_intact, raft_cut, checked]))
}

/// Tells the learner why the comparison is skipped. That does not fail the lab.
async fn skip(harness: &Harness, reason: &str) -> anyhow::Result<Effect> {
    harness.conclude(&format!("{} {reason}", harness.text(LEFT_OUT))).await?;
    Ok(Effect::Seen)
}

/// Builds the result table. `sales` are in the order of [`EXPECTED_SALES`].
fn rows(sales: &[Sale], localize: impl Fn(Text) -> String) -> Vec<Vec<String>> {
    let lock = |lock| match lock {
        LockOutcome::Granted => localize(GRANTED),
        LockOutcome::Taken => localize(TAKEN),
        LockOutcome::NotGranted => localize(NOT_GRANTED),
        LockOutcome::Unknown => localize(UNKNOWN),
    };
    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), localize(TICKETS)]];
    for ((name, _), sale) in EXPECTED_SALES.into_iter().zip(sales) {
        let tickets = sale.tickets.map_or(localize(UNKNOWN), |tickets| tickets.to_string());
        rows.push(vec![localize(name), lock(sale.ana), lock(sale.ben), tickets]);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sale_without_evidence_is_unknown() {
        let table = rows(&[Sale::default()], |[english, _]| english.into());

        let cells_after_label = &table[1][1..];
        assert_eq!(cells_after_label, ["unknown"; 3]);
    }

    /// Returns the expected results, with `sale` in place of the Raft sale with intact links.
    fn with_raft_intact(sale: Sale) -> [Sale; 5] {
        EXPECTED_SALES.map(|(name, expected)| if name == RAFT_INTACT { sale } else { expected })
    }

    #[test]
    fn two_holders_of_the_raft_lock_are_a_failure_that_is_never_retried() {
        for tickets in [Some(2), Some(1), None] {
            let sales =
                with_raft_intact(Sale { ana: LockOutcome::Granted, ben: LockOutcome::Granted, tickets });
            assert_eq!(judge(&sales), Err(missed::LOCK_LOST));
            assert!(is_final(&sales));
        }
    }

    #[test]
    fn the_lock_is_neither_blamed_nor_credited_if_ana_may_no_longer_hold_it() {
        // Ana's lock, Ben's lock, tickets sold
        let cases = [
            (LockOutcome::Unknown, LockOutcome::Granted, Some(2)),
            (LockOutcome::Unknown, LockOutcome::Taken, Some(1)),
            (LockOutcome::Granted, LockOutcome::Unknown, Some(2)),
        ];
        for (ana, ben, tickets) in cases {
            let sales = with_raft_intact(Sale { ana, ben, tickets });
            assert_eq!(judge(&sales), Err(missed::UNEXPECTED_FAILOVER));
            assert!(!is_final(&sales));
        }
    }

    #[test]
    fn the_pages_have_the_table_that_the_lab_requires() {
        let pages = [include_str!("../../en/lab-04.md"), include_str!("../../es/lab-04.md")];
        for (lang, page) in pages.into_iter().enumerate() {
            for row in rows(&EXPECTED_SALES.map(|(_, sale)| sale), |text| text[lang].into()) {
                assert!(page.contains(&row.join(" | ")), "{row:?}");
            }
        }
    }
}
