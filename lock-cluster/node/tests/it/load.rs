//! Test support: a background workload that checks mutual exclusion and token order while the cluster
//! changes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lock_client::{Grant, LockClient};
use testkit::DEADLINE;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;

/// Short enough that sessions need keep-alives during the changes, and long enough for elections on a busy
/// machine.
const TTL: Duration = Duration::from_secs(20);
/// There are fewer locks than workers, so the workers contend.
const CONTENDED_LOCKS: usize = 4;

fn worker_count() -> usize {
    if testkit::is_thorough() { 8 } else { 5 }
}

/// Sessions that each hold one lock throughout, and workers that contend for the same few locks.
pub(crate) struct Load {
    holders: Vec<(LockClient, Grant)>,
    workers: Vec<JoinHandle<()>>,
    stop: Arc<AtomicBool>,
    checker: Arc<Checker>,
}

/// Checks and counts the workers' critical sections.
#[derive(Default)]
struct Checker {
    locks: Mutex<BTreeMap<String, ObservedLock>>,
    grants: AtomicU64,
    violations: Mutex<Vec<String>>,
}

/// What the workers have seen of one lock.
#[derive(Default)]
struct ObservedLock {
    /// Whether a worker is in the critical section.
    is_held: bool,
    highest_token: u64,
}

impl Checker {
    /// Records the start of a critical section. An overlap, or a token that has not increased, is a
    /// violation.
    fn enter(&self, name: &str, token: u64) {
        let mut locks = self.locks.lock().expect("not poisoned");
        let ObservedLock { is_held, highest_token } = locks.entry(name.to_owned()).or_default();
        if *is_held || token <= *highest_token {
            let violation =
                format!("{name} was granted with token {token}: held {is_held}, highest {highest_token}");
            self.violations.lock().expect("not poisoned").push(violation);
        }

        *is_held = true;
        *highest_token = token;
        self.grants.fetch_add(1, Ordering::Relaxed);
    }

    fn leave(&self, name: &str) {
        if let Some(lock) = self.locks.lock().expect("not poisoned").get_mut(name) {
            lock.is_held = false;
        }
    }
}

impl Load {
    /// Starts the workers, and `holder_count` sessions that each keep their own lock until the end.
    pub(crate) async fn start(cluster: &Cluster, holder_count: usize) -> Self {
        let mut holders = Vec::new();
        for number in 0..holder_count {
            let client = cluster.client(&format!("holder {number}"), TTL).await;
            let grant = client.acquire(&[format!("own/{number}")], TTL).await.expect("granted");
            holders.push((client, grant));
        }

        let stop = Arc::new(AtomicBool::new(false));
        let checker = Arc::new(Checker::default());
        let mut workers = Vec::new();
        for number in 0..worker_count() {
            let client = cluster.client(&format!("worker {number}"), TTL).await;
            let stop = stop.clone();
            let checker = checker.clone();
            workers.push(tokio::spawn(async move { run_worker(&client, number, &stop, &checker).await }));
        }
        Self { holders, workers, stop, checker }
    }

    /// Waits for `grants` more grants, which shows that the cluster works in its current state.
    pub(crate) async fn wait_for_grants(&self, grants: u64) {
        let target = self.checker.grants.load(Ordering::Relaxed) + grants;
        testkit::eventually(DEADLINE, "more grants", async || {
            (self.checker.grants.load(Ordering::Relaxed) >= target).then_some(())
        })
        .await;
    }

    /// Stops the workload, and returns the number of grants. Asserts that no session was lost, no critical
    /// sections overlapped, and tokens only increased.
    pub(crate) async fn stop_and_verify(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        for worker in self.workers {
            worker.await.expect("no worker panics");
        }

        for (client, grant) in self.holders {
            assert!(!grant.is_lost(), "the session that holds {:?} was lost", grant.names());
            grant.release().await.expect("still held, and now released");
            client.close().await;
        }

        let violations = self.checker.violations.lock().expect("not poisoned").clone();
        assert_eq!(violations, Vec::<String>::new());
        self.checker.grants.load(Ordering::Relaxed)
    }
}

/// Acquires the contended locks in rotation until `stop` is set. `number` staggers the workers.
async fn run_worker(client: &LockClient, number: usize, stop: &AtomicBool, checker: &Checker) {
    let mut iteration = number;
    while !stop.load(Ordering::Relaxed) {
        iteration += 1;
        let name = format!("shared/{}", iteration % CONTENDED_LOCKS);
        // A failed acquire, such as a timeout, is not a violation.
        let Ok(grant) = client.acquire(std::slice::from_ref(&name), TTL).await else {
            continue;
        };

        // Yield inside the critical section, so that a second holder would have a chance to enter.
        checker.enter(&name, grant.fencing_token());
        tokio::task::yield_now().await;
        assert!(!grant.is_lost(), "a worker's session was lost");
        checker.leave(&name);
        drop(grant);
    }
    client.close().await;
}
