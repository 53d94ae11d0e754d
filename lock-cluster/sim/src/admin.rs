//! A simulated administrator, who reads locks, breaks some of them, and changes the cluster's membership.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::BoxFuture;
use lock_api::Problem;
use lock_core::{Command, FencingToken, LockName};
use lock_node::{Batching, LockService};
use openraft::AsyncRuntime;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use crate::client::{Caller, Recorder};
use crate::cluster::Member;
use crate::history::{Observation, ReadId, Token};
use crate::runtime::{Scope, SimRt};
use crate::site::{Endpoint, client_endpoint};
use crate::world::{World, member_config};

/// Outside the range of ordinary clients, so no partition affects it. Its messages can still be lost.
const ADMIN: Endpoint = client_endpoint(99);
/// With fewer voters, a cluster tolerates no failure.
const VOTERS_MIN: usize = 3;
/// Restoring the membership needs retries, because the leader may be stepping down.
const RESTORE_ATTEMPTS: usize = 50;
const RESTORE_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long a request waits for one node before it also asks the next.
const HEDGE_AFTER: Duration = Duration::from_secs(1);

fn voters(service: &LockService<SimRt>) -> BTreeSet<Endpoint> {
    let members = service.status().members.into_iter();
    members.filter(|member| member.voter).map(|member| member.id).collect()
}

/// Makes exactly these members the voters. New ones receive the log first.
async fn set_voters(service: &LockService<SimRt>, voters: BTreeSet<Endpoint>) -> Result<(), Problem> {
    let known: BTreeSet<Endpoint> = service.status().members.iter().map(|member| member.id).collect();
    for id in voters.difference(&known) {
        service.add_learner(member_config(*id)).await?;
    }
    service.change_members(voters).await
}

impl World {
    /// Tries to add or remove a random voter in the background.
    pub(crate) fn change_members(&mut self, rng: &mut SmallRng) {
        let Some(leader) = self.leader() else { return };
        let service = leader.service().clone();
        let mut voters = voters(&service);

        let removable: Vec<Endpoint> = voters.iter().copied().collect();
        let addable: Vec<Endpoint> = self.node_ids().filter(|id| !voters.contains(id)).collect();
        if voters.len() > VOTERS_MIN && rng.random_bool(0.5) {
            voters.remove(removable.choose(rng).expect("there are voters"));
        } else if let Some(new) = addable.choose(rng) {
            voters.insert(*new);
        } else {
            return;
        }

        self.trace.record_text(format!("the voters are to be {voters:?}"));
        let change = async move { drop(set_voters(&service, voters).await) };
        drop(Scope::spawn(Some(leader.scope().clone()), change));
    }

    /// Makes all nodes voters again. Verifies the result, because an earlier change may still complete
    /// concurrently. Returns whether it succeeded.
    pub(crate) async fn restore_members(&self) -> bool {
        let all_nodes: BTreeSet<Endpoint> = self.node_ids().collect();
        for _ in 0..RESTORE_ATTEMPTS {
            if let Some(leader) = self.leader() {
                let service = leader.service().clone();
                let new_voters = all_nodes.clone();
                let change = async move { set_voters(&service, new_voters).await };
                let result = Scope::spawn(Some(leader.scope().clone()), change).await;
                if matches!(result, Ok(Ok(()))) && voters(leader.service()) == all_nodes {
                    return true;
                }
            }
            SimRt::sleep(RESTORE_RETRY_DELAY).await;
        }
        false
    }

    /// Reads a random lock in the background, and half of the time tries to break it if it is held.
    pub(crate) fn read_and_maybe_break_lock(&mut self, rng: &mut SmallRng) {
        let name = self.lock_names[rng.random_range(0..self.lock_names.len())].clone();
        let read_id: ReadId = rng.random();
        let should_break = rng.random_bool(0.5);
        let recorder = self.recorder.clone();
        let caller = Caller::new(self.network.clone(), ADMIN, self.node_count(), rng.random());

        let task = async move {
            let token = read_holder(&caller, &recorder, read_id, name.clone()).await;
            if should_break && let Some(token) = token {
                break_lock(&caller, &recorder, name, token).await;
            }
        };
        let drift_ppm = 0;
        drop(Scope::spawn(Some(Scope::new("admin", drift_ppm)), task));
    }
}

/// Reads a lock, and records that in the history. Returns the holder's fencing token, or `None` if the lock
/// is free or the read failed.
async fn read_holder(caller: &Caller, recorder: &Recorder, read_id: ReadId, name: LockName) -> Option<Token> {
    recorder.record(ADMIN, Observation::Looks(read_id, name.clone()));
    let read = move |member: &Member| -> BoxFuture<'static, _> {
        let service = member.service().clone();
        let name = name.clone();
        Box::pin(async move { service.read(|state| state.lock(name.as_str())).await })
    };
    let outcome = caller.request("look", HEDGE_AFTER, limit_attempts(3), read).await?;

    let lock = outcome.response.ok()?;
    let token = lock.and_then(|lock| lock.holder).map(|holder| holder.fencing_token.get());
    recorder.record(ADMIN, Observation::Saw(read_id, token));
    token
}

/// Tries to break the lock that is held under `token`. The history records the attempt, but not its result.
async fn break_lock(caller: &Caller, recorder: &Recorder, name: LockName, token: Token) {
    recorder.record(ADMIN, Observation::Breaks(token));
    let command = Command::Break { name, fencing_token: FencingToken::new(token) };
    let propose = move |member: &Member| -> BoxFuture<'static, _> {
        let service = member.service().clone();
        let command = command.clone();
        Box::pin(async move { service.propose(Batching::AtOnce, command).await })
    };
    caller.request("break", HEDGE_AFTER, limit_attempts(1), propose).await;
}

/// Returns a `give_up` callback for [`Caller::request`] that allows this many attempts.
fn limit_attempts(attempts: usize) -> impl FnMut() -> bool {
    let mut remaining = 0..attempts;
    move || remaining.next().is_none()
}
