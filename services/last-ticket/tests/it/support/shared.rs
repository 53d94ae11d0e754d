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
    _running: Arc<Running>,
}

/// The shop, running on its own thread so that it outlives the runtime of the test that started it.
struct Running {
    ports: Ports,
    stop: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl SharedShop {
    /// Returns a handle to the shop, starting it if needed.
    pub(crate) async fn join() -> Self {
        static RUNNING: Mutex<Weak<Running>> = Mutex::const_new(Weak::new());
        let mut shared = RUNNING.lock().await;
        let running = match shared.upgrade() {
            Some(running) => running,
            None => Arc::new(Running::start().await),
        };
        *shared = Arc::downgrade(&running);
        Self { api: ApiClient::at(&running.ports), _running: running }
    }
}

impl Running {
    async fn start() -> Self {
        let ((ready, ports), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
        let thread = std::thread::spawn(|| {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let shop = AllInOne::on_sqlite().await;
                _ = ready.send(shop.api.ports().clone());
                _ = stopped.await;
                shop.stop().await;
            });
        });
        Self { ports: ports.await.expect("the shop starts"), stop: Some((stop, thread)) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let (stop, thread) = self.stop.take().expect("it is dropped once");
        drop(stop);
        // A second panic would abort all tests.
        assert!(thread.join().is_ok() || std::thread::panicking(), "the shared shop has not stopped well");
    }
}
