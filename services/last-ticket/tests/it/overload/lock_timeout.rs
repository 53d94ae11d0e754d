//! An event's lock is held for longer than any buyer waits, in a shop with the default timeouts.

use tokio::task::JoinSet;

use crate::support::client::{LOCK_WAIT, LONG_SESSION_TTL, cart, local_url, send, send_retrying};
use crate::support::console::ShopConsole;
use crate::support::{ApiClient, free_ports, program};

/// Checkout's admission control admits 64 buyers at once. The others queue for 30 seconds, and then wait 30
/// more for the lock.
const BUYERS: u32 = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lock_wait_timeout_stays_retryable_after_a_long_wait_in_the_queue() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    // On a busy machine, recovery must not take the purchases over.
    let shop = ShopConsole::start(command.env("RECOVERY_STALE_MS", "60000")).await;
    let api = &ApiClient::at(&ports);
    api.event("gala", BUYERS).await;

    // The test itself holds the event's lock.
    let mut config = lock_client::ClientConfig::new(ports.lock_clients.map(local_url));
    config.ttl = LONG_SESSION_TTL;
    let holder = lock_client::LockClient::connect(config).await.unwrap();
    let grant = holder.acquire(&["event/gala".to_owned()], LOCK_WAIT).await.unwrap();

    // Every buyer times out with a retryable status.
    let purchase = |buyer: u32| api.purchase("k", &cart(&format!("fan-{buyer}"), "card_ok", &["gala"]));
    let buyers: JoinSet<_> = (0..BUYERS).map(|buyer| send(purchase(buyer))).collect();
    for reply in buyers.join_all().await {
        assert_eq!(reply.status, 503, "{}", reply.text);
    }

    // Once the lock is free, retries with the same keys succeed.
    grant.release().await.unwrap();
    for buyer in 0..BUYERS {
        send_retrying(purchase(buyer)).await.is(201);
    }
    holder.close().await;
    shop.kill().await;
}
