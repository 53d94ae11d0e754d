//! One shop for the tests that only send requests. Such a test arms no fault, stops no part, and uses its own
//! events.

use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use last_ticket::Ports;
use tokio::sync::{Mutex, oneshot};

use super::{AllInOne, Door};

/// A test's use of the shared shop. The shop stops when no test uses it, because even an idle one needs
/// processor time.
pub(crate) struct SharedShop {
    /// Each test has its own, because connections end with the runtime of the test that has opened them.
    pub(crate) door: Door,
    _running: Arc<Running>,
}

/// The shop on its own thread, where it outlives the runtime of the test that has started it.
struct Running {
    ports: Ports,
    stop: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl SharedShop {
    /// Joins the tests that use the shop, or starts it.
    pub(crate) async fn join() -> Self {
        static RUNNING: Mutex<Weak<Running>> = Mutex::const_new(Weak::new());
        let mut shared = RUNNING.lock().await;
        let running = match shared.upgrade() {
            Some(running) => running,
            None => Arc::new(Running::start().await),
        };
        *shared = Arc::downgrade(&running);
        Self { door: Door::at(&running.ports), _running: running }
    }
}

impl Running {
    async fn start() -> Self {
        let ((ready, ports), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
        let thread = std::thread::spawn(|| {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let shop = AllInOne::on_sqlite().await;
                _ = ready.send(shop.door.ports().clone());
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
