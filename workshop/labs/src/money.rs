//! Labs 12, 6 and 10: a purchase is sent twice, loses a reply, or loses its instance. The buyer must pay
//! once.

use std::process::Stdio;
use std::time::Instant;

use anyhow::Context as _;
use buyers::{Order, Plan, ProcessGroup, Shop};
use ticketing_types::audit::AuditReport;
use ticketing_types::{Card, ChargeStrategy, PaymentKey, Strategy};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::OwnShop;
use crate::RightGuess;
use crate::harness::{Harness, fault, sale};
use crate::missed;
use crate::terminal::format_duration;
use crate::words::*;

/// Enough seats that a duplicate purchase would get a second ticket.
const CAPACITY: u32 = 10;

/// The right option of labs 12 and 6: "98 €", twice the price.
const GUESS_CHARGED_TWICE: usize = 2;
/// The right option of lab 10: "another checkout instance".
const GUESS_OTHER_INSTANCE: usize = 3;

/// What the buyer of lab 12 ends up with.
struct Totals {
    charges: i64,
    tickets: i64,
}

/// Lab 12: a buyer clicks twice. With checkout's lock, the two requests result in one purchase.
pub(crate) async fn double_click(harness: &Harness) -> anyhow::Result<RightGuess> {
    let mut rows = vec![vec![String::new(), harness.text(CHARGES), harness.text(TICKETS)]];
    let mut results = Vec::new();
    // Use the lock without fencing, because the database's check would hide a broken lock.
    for (name, strategy) in [(NO_LOCK, ChargeStrategy::None), (KEY_LOCK, ChargeStrategy::RaftUnfenced)] {
        // A delay between the read and the write widens the race window, so one double click is enough.
        let delay = fault("checkout.critical-section", "delay=1s")?;
        let plan = sale("double-click", Strategy::Raft, CAPACITY);
        let plan = harness
            .create_event(Plan { charge_strategy: Some(strategy), fault: Some(delay), ..plan })
            .await?;
        // On one instance, its own queue would separate the clicks, even if the lock cluster were broken.
        let [first, second] = [0, 1].map(|index| plan.burst_order(0).at_instance(index));
        tokio::join!(harness.buy(&first), harness.buy(&second));
        let audit = harness.audit_at_rest(&plan).await?;
        rows.push(vec![harness.text(name), format_charges(harness, &audit).await?, audit.sold.to_string()]);
        results.push(Totals { charges: charges(&audit), tickets: audit.sold });
    }
    harness.print_table(&rows).await?;

    // The first result is without the lock, and the second with it.
    Ok(match results[..] {
        [Totals { charges: 2, tickets: 2 }, Totals { charges: 1, tickets: 1 }] => Ok(GUESS_CHARGED_TWICE),
        [_, Totals { tickets: 2.., .. }] => Err(missed::LOCK_FAILED),
        _ => Err(missed::UNEXPECTED_CHARGES),
    })
}

/// Lab 6: the card is charged and the reply is lost. Only the idempotency key prevents a second charge.
pub(crate) async fn reply_lost(harness: &Harness) -> anyhow::Result<RightGuess> {
    let mut rows = vec![vec![String::new(), harness.text(RESPONSE), harness.text(CHARGES)]];
    let mut results = Vec::new();
    for (name, key) in [(FRESH_KEY, PaymentKey::Fresh), (STABLE_KEY, PaymentKey::Stable)] {
        let plan = sale("lost-reply", Strategy::Raft, 1);
        let plan =
            harness.create_event(Plan { card: Card::CardLostReply, payment_key: Some(key), ..plan }).await?;
        let (response, _) = harness.buy(&plan.burst_order(0)).await;
        let audit = harness.audit_at_rest(&plan).await?;
        results.push(charges(&audit));
        rows.push(vec![
            harness.text(name),
            harness.outcome(&response),
            format_charges(harness, &audit).await?,
        ]);
    }
    harness.print_table(&rows).await?;

    // Fresh keys should charge twice, and a stable key once.
    Ok(if results == [2, 1] { Ok(GUESS_CHARGED_TWICE) } else { Err(missed::UNEXPECTED_CHARGES) })
}

/// Counts the charges of an event that has one buyer: at most one legitimate charge, plus the duplicates.
fn charges(audit: &AuditReport) -> i64 {
    audit.charged.min(1) + audit.double_charged
}

/// Formats the buyer's charges, such as `2 × 49.00 EUR`.
async fn format_charges(harness: &Harness, audit: &AuditReport) -> anyhow::Result<String> {
    Ok(format!("{} × {}", charges(audit), harness.shop.event(&audit.event_id).await?.price))
}

/// Lab 10: checkout dies after the card was authorized. Another instance finishes the purchase.
pub(crate) async fn crash(harness: &Harness) -> anyhow::Result<RightGuess> {
    let (shop, _) = harness.own_shop.as_ref().context("this lab needs its own shop")?;
    let plan = harness.create_event(sale("crash", Strategy::Raft, CAPACITY)).await?;
    let (mut checkout, url) = start_checkout(shop.as_ref(), &harness.process_group).await?;

    // The new instance exits in the middle of the purchase.
    let fault = fault("checkout.after-authorize", "exit")?;
    let order = Order { fault: Some(fault), ..plan.burst_order(0) };
    let response = Shop::new(&url)?.buy(&order, plan.request_timeout).await;
    let crashed_at = Instant::now();
    checkout.wait().await?;
    let after_crash = harness.shop.audit(&plan.event_id(0)).await?;

    // Wait until another instance has finished the purchase.
    let after_recovery = harness.audit_at_rest(&plan).await?;
    let recovery_time = crashed_at.elapsed();

    // The buyer retries with the same key.
    let (retry, _) = harness.buy(&plan.burst_order(0)).await;
    let after_retry = harness.audit_at_rest(&plan).await?;

    let row = |name, response, audit: &AuditReport| {
        vec![name, response, audit.sold.to_string(), charges(audit).to_string()]
    };
    let rows = [
        vec![String::new(), harness.text(RESPONSE), harness.text(TICKETS), harness.text(CHARGES)],
        row(harness.text(CRASHED), harness.outcome(&response), &after_crash),
        row(
            format!("{} {}", format_duration(recovery_time), harness.text(LATER)),
            String::new(),
            &after_recovery,
        ),
        row(harness.text(TRIES_AGAIN), harness.outcome(&retry), &after_retry),
    ];
    harness.print_table(&rows).await?;

    let was_interrupted = response.is_silent() && after_crash.sold == 0;
    let has_recovered = after_recovery.sold == 1 && retry.is_completed();
    let bought_once = after_retry.sold == 1 && after_retry.charged == 1 && after_retry.double_charged == 0;
    let is_seen = was_interrupted && has_recovered && bought_once;
    Ok(if is_seen { Ok(GUESS_OTHER_INSTANCE) } else { Err(missed::NOT_RECOVERED) })
}

/// Starts a third checkout as a separate process, and returns its URL.
async fn start_checkout(shop: &dyn OwnShop, process_group: &ProcessGroup) -> anyhow::Result<(Child, String)> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["checkout", "--listen", "127.0.0.1:0", "--instance", "checkout-3", "--enable-faults"])
        .args(shop.checkout_flags())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut process = process_group.spawn(&mut command).context("cannot start a third checkout")?;

    let mut lines = BufReader::new(process.stdout.take().context("stdout is a pipe")?).lines();
    let ready = lines.next_line().await?.context("the third checkout ended before it was ready")?;
    let url = ready.strip_prefix("ready ").context("the third checkout did not print its address")?;
    Ok((process, url.to_owned()))
}
