//! Labs 6 and 10: a reply or a whole instance is lost in the middle of a purchase.

use std::process::Stdio;
use std::time::Instant;

use anyhow::Context as _;
use buyers::{Order, Shop, Tether};
use ticketing_types::billing::Card;
use ticketing_types::{PaymentKey, Strategy};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::bench::{Bench, time};
use super::words::*;
use crate::SuiteConfig;

/// Lab 6: the card is charged and the reply is lost. Only the idempotency key prevents a second charge.
pub(super) async fn reply_lost(bench: &Bench) -> anyhow::Result<bool> {
    let mut rows = vec![vec![String::new(), bench.say(ANSWER), bench.say(CHARGES)]];
    let mut charges = Vec::new();
    for (name, key) in [(FRESH_KEY, PaymentKey::Fresh), (STABLE_KEY, PaymentKey::Stable)] {
        let plan = bench.sale(Strategy::Raft, 1).await?;
        let order = Order { card: Card::CardLostReply, payment_key: Some(key), ..plan.burst_order(0) };
        let (answer, _) = bench.buy(&order).await;
        let audit = bench.audit(&plan).await?;
        let (charged, price) =
            (audit.charged + audit.double_charged, bench.shop.event(&plan.event_id(0)).await?.price);
        charges.push(charged);
        rows.push(vec![bench.say(name), bench.outcome(&answer), format!("{charged} × {price}")]);
    }
    bench.table(&rows);
    Ok(charges[0] > 1 && charges[1] == 1)
}

/// Lab 10: checkout dies after the card was authorized. Another instance finishes the purchase.
pub(super) async fn crash(bench: &Bench) -> anyhow::Result<bool> {
    let (_, config, _) = bench.own.as_ref().context("this lab needs its own shop")?;
    let plan = bench.sale(Strategy::Raft, 10).await?;
    let (mut checkout, url) = start_checkout(config, &bench.tether).await?;
    let fault = "checkout.after-authorize=exit".parse().map_err(anyhow::Error::msg)?;
    let order = Order { fault: Some(fault), ..plan.burst_order(0) };
    let died = Instant::now();
    let answer = Shop::new(&url)?.buy(&order, plan.request_timeout).await;
    checkout.wait().await?;
    let crashed = bench.shop.audit(&plan.event_id(0)).await?;
    let continued = bench.audit(&plan).await?;
    let took = died.elapsed();
    let (again, _) = bench.buy(&plan.burst_order(0)).await;
    let last = bench.audit(&plan).await?;

    let row = |name, answer, sold: i64, charged: i64| {
        vec![bench.say(name), answer, sold.to_string(), charged.to_string()]
    };
    bench.table(&[
        vec![String::new(), bench.say(ANSWER), bench.say(SOLD), bench.say(CHARGES)],
        row(CRASHED, bench.outcome(&answer), crashed.sold, crashed.charged),
        row(CONTINUED, time(took), continued.sold, continued.charged),
        row(TRIES_AGAIN, bench.outcome(&again), last.sold, last.charged + last.double_charged),
    ]);
    let counts = (crashed.sold, continued.sold, last.sold, last.charged, last.double_charged);
    Ok(answer.is_silent() && again.is_completed() && counts == (0, 1, 1, 1, 0))
}

/// Starts a third checkout as a separate process, and returns its URL.
async fn start_checkout(config: &SuiteConfig, tether: &Tether) -> anyhow::Result<(Child, String)> {
    let urls = |ports: &[u16]| {
        ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
    };
    let database = format!("sqlite://{}", config.data_dir.join("checkout.db").display());
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["checkout", "--listen", "127.0.0.1:0", "--instance", "checkout-3", "--enable-faults"])
        .args(["--database-url", &database])
        .args(["--inventory-urls", &urls(&config.ports.inventory)])
        .args(["--billing-urls", &urls(&config.ports.billing)])
        .args(["--lock-urls", &urls(&config.ports.lock_clients)])
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut process = tether.spawn(&mut command).context("cannot start a third checkout")?;
    let mut lines = BufReader::new(process.stdout.take().context("stdout is a pipe")?).lines();
    let ready = lines.next_line().await?.context("the third checkout ended before it was ready")?;
    let url = ready.strip_prefix("ready ").context("the third checkout did not print its address")?;
    Ok((process, url.to_owned()))
}
