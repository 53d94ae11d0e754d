//! Helpers that call the leader of a multi-member cluster.
//!
//! These tests provoke elections by starting, stopping and partitioning members, and a machine stall can add
//! another. So these calls find the leader and retry, as a client does. A test that needs the same leader for
//! several steps calls [`Cluster::pin_leader`] first. A lone member needs none of this.

use std::assert_matches;
use std::time::Instant;

use super::*;

/// The errors after which a client retries.
pub(super) const RETRYABLE: &[Reason] =
    &[Reason::NotLeader, Reason::NoLeader, Reason::OutcomeUnknown, Reason::MembershipPending];

impl Cluster {
    /// Calls the current leader, and retries after [`RETRYABLE`] errors.
    pub(super) async fn retry_at_leader<T>(
        &self,
        call: impl AsyncFn(&LockService) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        retry_on(RETRYABLE, || async {
            let services = self.running().map(|(_, node)| node.service());
            let leaders = services.filter(|service| service.status().role == Role::Leader);
            // A partitioned leader does not know that it was replaced.
            let newest_leader = leaders.max_by_key(|service| service.status().term);
            call(newest_leader.ok_or(Reason::NoLeader)?).await
        })
        .await
    }

    pub(super) async fn propose(&self, command: Command) -> Result<Reply, Problem> {
        self.retry_at_leader(async |leader| leader.propose(Batching::AtOnce, command.clone()).await).await
    }

    pub(super) async fn open_session(&self, ttl_ms: u64) -> SessionId {
        let session_id = SessionId::new(Uuid::now_v7());
        let reply = self.propose(open_command(session_id, ttl_ms)).await.unwrap();
        // After a retry, the session may be open already.
        assert_matches!(reply, Reply::SessionOpened { .. });
        session_id
    }

    pub(super) async fn acquire(
        &self,
        session_id: SessionId,
        id: u64,
        name: &str,
        wait: WaitMs,
    ) -> Result<AcquireStatus, Problem> {
        self.retry_at_leader(async |leader| {
            leader.acquire(Batching::AtOnce, session_id, AcquireId::new(id), names(&[name]), wait).await
        })
        .await
    }

    /// Tries to acquire a lock without waiting for it.
    pub(super) async fn acquire_now(&self, session_id: SessionId, id: u64, name: &str) -> AcquireStatus {
        self.acquire(session_id, id, name, WaitMs::ZERO).await.unwrap()
    }

    /// Adds the member at `index` as a learner.
    pub(super) async fn add(&self, index: usize) -> Result<(), Problem> {
        self.retry_at_leader(async |leader| leader.add_learner(self.members[index].clone()).await).await
    }

    pub(super) async fn promote(&self, index: usize) -> Result<(), Problem> {
        self.retry_at_leader(async |leader| leader.promote(self.members[index].id).await).await
    }

    pub(super) async fn remove(&self, index: usize) -> Result<(), Problem> {
        self.retry_at_leader(async |leader| leader.remove_member(self.members[index].id).await).await
    }

    /// Returns the leader's index, and disables the running members' election timers until
    /// [`Cluster::allow_elections`].
    pub(super) async fn pin_leader(&self) -> usize {
        eventually(DEADLINE, "a leader that no member tries to replace", async || {
            self.allow_elections();
            let leader = self.leader().await;
            self.set_campaigning(false);

            // An election may have begun just before.
            self.service(leader).propose(Batching::AtOnce, Command::Expire).await.ok()?;
            let term = self.service(leader).status().term;
            let all_in_term = self.running().all(|(_, node)| node.service().status().term == term);
            all_in_term.then_some(leader)
        })
        .await
    }

    pub(super) fn allow_elections(&self) {
        self.set_campaigning(true);
    }

    fn set_campaigning(&self, is_campaigning: bool) {
        for (_, node) in self.running() {
            node.consensus.set_campaigning(is_campaigning);
        }
    }
}

/// Retries a call while it fails for one of these reasons. Unlike `eventually`, it can run in a spawned task.
pub(crate) async fn retry_on<T, F>(reasons: &[Reason], call: impl Fn() -> F) -> Result<T, Problem>
where
    F: Future<Output = Result<T, Problem>>,
{
    let started_at = Instant::now();
    loop {
        match call().await {
            Err(problem) if reasons.contains(&problem.reason) => {
                assert!(started_at.elapsed() < DEADLINE, "there is still no final response: {problem}");
                eprintln!("repeated, because the response was: {problem}");
            }
            result => return result,
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
