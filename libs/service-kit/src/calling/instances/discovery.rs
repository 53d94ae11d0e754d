//! [`Discovery`]: DNS service discovery, which keeps the list of a service's instances up to date.
//!
//! Three loops run concurrently, so that a slow one does not delay the others. The first resolves the name.
//! The second probes the resolved addresses for new instances. The third confirms that each known instance is
//! still at its own address.
//!
//! Only the third loop removes instances, so a stale DNS record or a DNS outage removes none.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::checks;
use super::dns_name::{DnsName, NotFound};
use super::instance::{Instance, KnownInstances};
use crate::calling::identity::Identity;

/// The most instances per service. Further ones get no requests.
pub(super) const INSTANCES_MAX: usize = 32;
/// How often each loop runs.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Probes per round to an unknown address. It may be a load balancer, so each probe can reach a different
/// instance.
const PROBES_PER_ADDRESS: usize = 4;
/// An instance is forgotten if it misses this many rounds in a row. That takes longer than
/// [`DRAIN`](crate::serving::server::DRAIN), so a stopping instance can finish its requests.
pub(super) const MISSES_MAX: u32 = 6;

/// The discovery state for one service.
pub(super) struct Discovery {
    name: DnsName,
    /// The sorted result of the last successful lookup.
    addresses: Mutex<Vec<SocketAddr>>,
    /// Wakes the probing loop early.
    addresses_changed: Notify,
    /// Publishes the list of instances.
    known: watch::Sender<KnownInstances>,
}

impl Discovery {
    pub(super) fn new(name: DnsName) -> Self {
        Self {
            name,
            addresses: Mutex::default(),
            addresses_changed: Notify::new(),
            known: watch::Sender::default(),
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<KnownInstances> {
        self.known.subscribe()
    }

    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        let resolve_loop = async {
            loop {
                self.record_lookup(self.name.look_up().await);
                sleep(ROUND_INTERVAL).await;
            }
        };
        let probe_loop = async {
            loop {
                _ = timeout(ROUND_INTERVAL, self.addresses_changed.notified()).await;
                self.find_new().await;
            }
        };
        let confirm_loop = async {
            loop {
                tokio::join!(self.confirm_known(), sleep(ROUND_INTERVAL));
            }
        };
        tokio::join!(resolve_loop, probe_loop, confirm_loop);
    }

    /// Stores the resolved addresses. After a failed lookup, the previous ones remain.
    pub(super) fn record_lookup(&self, lookup: Result<Vec<SocketAddr>, String>) {
        let mut resolved = match lookup {
            Ok(resolved) => resolved,
            Err(why) => return self.record_error(why),
        };
        resolved.sort();
        // An instance can have one address for IPv4 and one for IPv6.
        resolved.truncate(2 * INSTANCES_MAX);

        let mut addresses = self.addresses.lock();
        if *addresses != resolved {
            *addresses = resolved;
            self.addresses_changed.notify_one();
        }
    }

    /// Probes each resolved address that does not belong to a known instance.
    pub(super) async fn find_new(&self) {
        let mut addresses = self.addresses.lock().clone();
        addresses.retain(|address| !self.known.borrow().any_identity(|known| known.address == *address));

        let targets = addresses.repeat(PROBES_PER_ADDRESS);
        let results = join_all(targets.into_iter().map(|address| self.probe(address))).await;
        if let Some(error) = results.into_iter().find_map(Result::err) {
            self.record_error(error.to_string());
        }
    }

    /// Asks which instance is at `address`. A new one is added, and gets its first health check.
    async fn probe(&self, address: SocketAddr) -> Result<(), NotFound> {
        let identity = self.name.identify(address).await?;
        if self.known.borrow().any_identity(|known| known.is_same_instance(&identity)) {
            return Ok(());
        }

        // Requests will bypass the load balancer, so the instance's own address must work from here.
        if identity.address != address {
            self.name.confirm(&identity).await?;
        }
        if let Some(instance) = self.add(&identity) {
            checks::check(&instance, &self.name.http).await;
        }
        Ok(())
    }

    /// Adds an instance. Returns `None` if a concurrent probe already added it, or if the list is full.
    pub(super) fn add(&self, identity: &Identity) -> Option<Arc<Instance>> {
        let service = self.name.service;
        let address = identity.address;
        if self.known.borrow().any_identity(|known| known.is_same_instance(identity)) {
            return None;
        }
        if self.known.borrow().instances.len() >= INSTANCES_MAX {
            self.record_error(format!("only {INSTANCES_MAX} instances of a service get requests"));
            return None;
        }

        tracing::info!(service, name = identity.instance, %address, "found an instance");
        let caller = self.known.borrow().caller.clone();
        let instance = Arc::new(Instance::discovered(identity.clone(), caller));
        self.known.send_modify(|known| {
            known.instances.push(instance.clone());
            // Sorting by length first puts inventory-9 before inventory-10.
            known.instances.sort_by_key(|instance| instance.name().map(|name| (name.len(), name.to_owned())));
        });
        Some(instance)
    }

    /// Asks each known instance whether it is still there.
    pub(super) async fn confirm_known(&self) {
        let instances = self.known.borrow().instances.clone();
        join_all(instances.iter().map(|instance| self.confirm(instance))).await;
    }

    /// Forgets the instance at once if something else has its address, or after [`MISSES_MAX`] misses.
    async fn confirm(&self, instance: &Arc<Instance>) {
        let Some(expected) = &instance.identity else { return };
        match self.name.confirm(expected).await {
            Ok(_) => instance.reset_misses(),
            Err(why @ NotFound::Foreign(..)) => self.forget(instance, &why),
            Err(why @ NotFound::NoResponse(..)) => {
                if instance.record_miss() >= MISSES_MAX {
                    self.forget(instance, &why);
                }
            }
        }
    }

    /// Removes the instance from the list, and aborts the requests to it.
    fn forget(&self, instance: &Arc<Instance>, why: &NotFound) {
        let name = instance.name().unwrap_or_default();
        tracing::info!(service = self.name.service, name, %why, "an instance has gone");
        self.known.send_modify(|known| {
            known.instances.retain(|other| !Arc::ptr_eq(other, instance));
            // Otherwise, if this was the last instance, an older error would be reported as the reason.
            known.last_error = Some(why.to_string());
        });
        instance.forgotten.cancel();
    }

    /// Records an error, and logs it unless it repeats the previous one.
    fn record_error(&self, why: String) {
        if self.known.borrow().last_error.as_ref() != Some(&why) {
            tracing::info!(service = self.name.service, why, "service discovery may miss an instance");
            self.known.send_modify(|known| known.last_error = Some(why));
        }
    }
}
