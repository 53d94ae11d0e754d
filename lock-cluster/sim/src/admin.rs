//! A simulated administrator, who reads locks, breaks some of them, and changes the cluster's membership.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::BoxFuture;
use lock_api::Problem;
use lock_core::{Command, FencingToken};
use lock_node::LockService;
use openraft::AsyncRuntime;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use crate::client::Caller;
use crate::cluster::Member;
use crate::history::Observation;
use crate::runtime::{Scope, SimRt};
use crate::site::Endpoint;
use crate::world::{World, member};

/// The administrator's endpoint. Its connections never fail.
const ADMIN: Endpoint = 199;
/// With fewer voters, a cluster tolerates no failure.
const VOTERS_MIN: usize = 3;
/// Restoring the membership needs retries, because the leader may be stepping down.
const RESTORE_TRIES: usize = 50;
const CALL_MAX: Duration = Duration::from_secs(1);

fn voters(service: &LockService<SimRt>) -> BTreeSet<Endpoint> {
    let members = service.status().members.into_iter();
    members.filter(|member| member.voter).map(|member| member.id).collect()
}

/// Makes exactly these members the voters. New ones receive the log first.
async fn set_voters(service: &LockService<SimRt>, voters: BTreeSet<Endpoint>) -> Result<(), Problem> {
    let known: BTreeSet<Endpoint> = service.status().members.iter().map(|member| member.id).collect();
    for id in voters.difference(&known) {
        service.add_learner(member(*id)).await?;
    }
    service.change_members(voters).await
}

impl World {
    /// Adds or removes a voter in the background.
    pub(crate) fn change_members(&mut self, rng: &mut SmallRng) {
        let Some(leader) = self.leader() else { return };
        let service = leader.service().clone();
        let mut voters = voters(&service);
        let inside: Vec<Endpoint> = voters.iter().copied().collect();
        let outside: Vec<Endpoint> = self.ids().filter(|id| !voters.contains(id)).collect();
        if voters.len() > VOTERS_MIN && rng.random_bool(0.5) {
            voters.remove(inside.choose(rng).expect("there are voters"));
        } else if let Some(new) = outside.choose(rng) {
            voters.insert(*new);
        } else {
            return;
        }
        self.trace.record_text(format!("the voters are to be {voters:?}"));
        let change = async move { drop(set_voters(&service, voters).await) };
        drop(Scope::spawn(Some(leader.scope().clone()), change));
    }

    /// Makes all nodes voters again. Verifies the result, because an earlier change may still complete
    /// concurrently.
    pub(crate) async fn restore_members(&self) -> bool {
        let all: BTreeSet<Endpoint> = self.ids().collect();
        for _ in 0..RESTORE_TRIES {
            if let Some(leader) = self.leader() {
                let service = leader.service().clone();
                let wanted = all.clone();
                let change = async move { set_voters(&service, wanted).await };
                let changed = Scope::spawn(Some(leader.scope().clone()), change).await;
                if matches!(changed, Ok(Ok(()))) && voters(leader.service()) == all {
                    return true;
                }
            }
            SimRt::sleep(Duration::from_millis(200)).await;
        }
        false
    }

    /// Reads a random lock in the background, and breaks it half of the time.
    pub(crate) fn break_some_lock(&mut self, rng: &mut SmallRng) {
        let name = self.names[rng.random_range(0..self.names.len())].clone();
        let look: u64 = rng.random();
        let breaks = rng.random_bool(0.5);
        let recorder = self.recorder.clone();
        let caller = Caller::new(self.network.clone(), ADMIN, self.nodes(), rng.random());
        let work = async move {
            recorder.record(ADMIN, Observation::Looks(look, name.clone()));
            let looked = name.clone();
            let read = move |member: &Member| -> BoxFuture<'static, _> {
                let service = member.service().clone();
                let name = looked.clone();
                Box::pin(async move { service.read(|state| state.lock(name.as_str())).await })
            };
            let mut tries = 0..3;
            let Some(answered) = caller.ask("look", CALL_MAX, || tries.next().is_none(), read).await else {
                return;
            };
            let Ok(lock) = answered.answer else { return };
            let token = lock.and_then(|lock| lock.holder).map(|holder| holder.fencing_token.get());
            recorder.record(ADMIN, Observation::Saw(look, token));
            if breaks && let Some(token) = token {
                recorder.record(ADMIN, Observation::Breaks(token));
                let command = Command::Break { name, fencing_token: FencingToken::new(token) };
                let propose = move |member: &Member| -> BoxFuture<'static, _> {
                    let service = member.service().clone();
                    let command = command.clone();
                    Box::pin(async move { service.propose(command).await })
                };
                let mut tries = 0..1;
                caller.ask("break", CALL_MAX, || tries.next().is_none(), propose).await;
            }
        };
        drop(Scope::spawn(Some(Scope::new("admin", 0)), work));
    }
}
