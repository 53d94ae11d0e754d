//! One shop for the tests that only send requests. Such a test arms no fault, stops no part, and uses its own
//! events.

use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use last_ticket::Ports;
use tokio::sync::{Mutex, oneshot};

use super::{AllInOne, ApiClient};

/// A handle to the shared shop. Dropping the last one stops the shop, because even an idle shop uses CPU
/// time.
pub(crate) struct SharedShop {
    /// One client per test, because connections die with the runtime that opened them.
    pub(crate) api: ApiClient,
    _running: Arc<ShopThread>,
}

/// The shop, running on its own thread so that it outlives the runtime of the test that started it.
struct ShopThread {
    ports: Ports,
    /// Dropping the sender stops the shop, which ends the thread. Only `drop` takes this value.
    stop: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl SharedShop {
    /// Returns a handle to the shop, starting it if needed.
    pub(crate) async fn join() -> Self {
        static RUNNING: Mutex<Weak<ShopThread>> = Mutex::const_new(Weak::new());
        let mut shared = RUNNING.lock().await;
        let running = match shared.upgrade() {
            Some(running) => running,
            None => Arc::new(ShopThread::start().await),
        };
        *shared = Arc::downgrade(&running);
        Self { api: ApiClient::at(&running.ports), _running: running }
    }
}

impl ShopThread {
    async fn start() -> Self {
        let (ports_tx, ports_rx) = oneshot::channel();
        let (stop_tx, stop_rx) = oneshot::channel();
        let thread = std::thread::spawn(|| {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let shop = AllInOne::on_sqlite().await;
                _ = ports_tx.send(shop.api.ports().clone());
                _ = stop_rx.await;
                shop.stop().await;
            });
        });

        let ports = ports_rx.await.expect("the shop starts");
        Self { ports, stop: Some((stop_tx, thread)) }
    }
}

impl Drop for ShopThread {
    fn drop(&mut self) {
        let (stop_tx, thread) = self.stop.take().expect("`drop` runs only once");
        drop(stop_tx);
        // A second panic would abort all tests.
        assert!(thread.join().is_ok() || std::thread::panicking(), "the shared shop did not stop cleanly");
    }
}
