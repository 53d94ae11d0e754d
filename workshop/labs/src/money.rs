//! Labs 12, 6 and 10: a purchase is sent twice, loses a reply, or loses its instance. The buyer must pay
//! once.

use std::process::Stdio;
use std::time::Instant;

use anyhow::Context as _;
use buyers::{Order, Shop, Tether};
use ticketing_types::audit::AuditReport;
use ticketing_types::billing::Card;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::OwnShop;
use crate::RightGuess;
use crate::harness::{Harness, fault};
use crate::missed;
use crate::terminal::time;
use crate::words::*;

/// Lab 12: a buyer clicks twice. Checkout's lock makes one purchase of the two requests.
pub(crate) async fn double_click(harness: &Harness) -> anyhow::Result<RightGuess> {
    let mut rows = vec![vec![String::new(), harness.say(CHARGES), harness.say(TICKETS)]];
    let mut results = Vec::new();
    // The database's check in the charge strategy `raft` would hide a broken lock.
    for (name, strategy) in [(NO_LOCK, ChargeStrategy::None), (KEY_LOCK, ChargeStrategy::RaftUnfenced)] {
        let plan = harness.sale(Strategy::Raft, 10).await?;
        // Both sides wait between the read and the write, so that one buyer is enough to show the race.
        let slow = fault("checkout.critical-section", "delay=1s")?;
        let order = Order { charge_strategy: Some(strategy), fault: Some(slow), ..plan.burst_order(0) };
        tokio::join!(harness.buy(&order), harness.buy(&order));
        let audit = harness.audit(&plan).await?;
        rows.push(vec![harness.say(name), statement(harness, &audit).await?, audit.sold.to_string()]);
        results.push((charges(&audit), audit.sold));
    }
    harness.table(&rows).await?;
    Ok(match results[..] {
        [(2, 2), (1, 1)] => Ok(2),
        [_, (_, 2..)] => Err(missed::LOCK_FAILED),
        _ => Err(missed::OTHER_CHARGES),
    })
}

/// Lab 6: the card is charged and the reply is lost. Only the idempotency key prevents a second charge.
pub(crate) async fn reply_lost(harness: &Harness) -> anyhow::Result<RightGuess> {
    let mut rows = vec![vec![String::new(), harness.say(ANSWER), harness.say(CHARGES)]];
    let mut results = Vec::new();
    for (name, key) in [(FRESH_KEY, PaymentKey::Fresh), (STABLE_KEY, PaymentKey::Stable)] {
        let plan = harness.sale(Strategy::Raft, 1).await?;
        let order = Order { card: Card::CardLostReply, payment_key: Some(key), ..plan.burst_order(0) };
        let (answer, _) = harness.buy(&order).await;
        let audit = harness.audit(&plan).await?;
        results.push(charges(&audit));
        rows.push(vec![harness.say(name), harness.outcome(&answer), statement(harness, &audit).await?]);
    }
    harness.table(&rows).await?;
    Ok((results == [2, 1]).then_some(2).ok_or(missed::OTHER_CHARGES))
}

/// Counts the charges of an event that has one buyer: the first one, and those beyond it.
fn charges(audit: &AuditReport) -> i64 {
    audit.charged.min(1) + audit.double_charged
}

/// Formats the buyer's charges, such as `2 × 49.00 EUR`.
async fn statement(harness: &Harness, audit: &AuditReport) -> anyhow::Result<String> {
    Ok(format!("{} × {}", charges(audit), harness.shop.event(&audit.event_id).await?.price))
}

/// Lab 10: checkout dies after the card was authorized. Another instance finishes the purchase.
pub(crate) async fn crash(harness: &Harness) -> anyhow::Result<RightGuess> {
    let (shop, _) = harness.own.as_ref().context("this lab needs its own shop")?;
    let plan = harness.sale(Strategy::Raft, 10).await?;
    let (mut checkout, url) = start_checkout(shop.as_ref(), &harness.tether).await?;
    let fault = fault("checkout.after-authorize", "exit")?;
    let order = Order { fault: Some(fault), ..plan.burst_order(0) };
    let answer = Shop::new(&url)?.buy(&order, plan.request_timeout).await;
    let died = Instant::now();
    checkout.wait().await?;
    let crashed = harness.shop.audit(&plan.event_id(0)).await?;
    let continued = harness.audit(&plan).await?;
    let took = died.elapsed();
    let (again, _) = harness.buy(&plan.burst_order(0)).await;
    let last = harness.audit(&plan).await?;

    let row = |name, answer, audit: &AuditReport| {
        vec![name, answer, audit.sold.to_string(), charges(audit).to_string()]
    };
    harness
        .table(&[
            vec![String::new(), harness.say(ANSWER), harness.say(TICKETS), harness.say(CHARGES)],
            row(harness.say(CRASHED), harness.outcome(&answer), &crashed),
            row(format!("{} {}", time(took), harness.say(CONTINUED)), String::new(), &continued),
            row(harness.say(TRIES_AGAIN), harness.outcome(&again), &last),
        ])
        .await?;
    let counts = (crashed.sold, continued.sold, last.sold, last.charged, last.double_charged);
    let is_seen = answer.is_silent() && again.is_completed() && counts == (0, 1, 1, 1, 0);
    Ok(is_seen.then_some(3).ok_or(missed::NOT_RECOVERED))
}

/// Starts a third checkout as a separate process, and returns its URL.
async fn start_checkout(shop: &dyn OwnShop, tether: &Tether) -> anyhow::Result<(Child, String)> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["checkout", "--listen", "127.0.0.1:0", "--instance", "checkout-3", "--enable-faults"])
        .args(shop.checkout_flags())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut process = tether.spawn(&mut command).context("cannot start a third checkout")?;
    let mut lines = BufReader::new(process.stdout.take().context("stdout is a pipe")?).lines();
    let ready = lines.next_line().await?.context("the third checkout ended before it was ready")?;
    let url = ready.strip_prefix("ready ").context("the third checkout did not print its address")?;
    Ok((process, url.to_owned()))
}
