//! [`Mismatch`]: compares what several instances say about the databases, and tells the operator what to do.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use service_core::problem::Problem;
use service_kit::peer::Peer;
use ticketing_types::ProblemKind;

use crate::header::Ids;
use crate::id::{ACCEPT_SEPARATOR, Accepted, DatabaseId, Service};

const RETRY_AFTER: Duration = Duration::from_secs(5);
const RISK: &str = "so a seat could be sold twice or a retry charged twice";
const RESTORE: &str = "stop the shop and restore all four databases from one backup";

/// Why the databases do not belong together. Its text says what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mismatch {
    /// Two instances of this service use different databases.
    Split(Service),
    /// The database of a running instance has lost its id.
    ReplacedWhileRunning(Service),
    /// A database lacks sales that another one has.
    Loss {
        /// Which databases disagree.
        cause: String,
        /// The value of `ACCEPT_DATABASES` with which the shop continues.
        setting: String,
    },
}

impl Mismatch {
    /// Compares the instances of these services, as of their last health checks. An instance that did not
    /// respond is skipped, so the shop recovers as soon as a misconfigured one has stopped.
    pub fn find<'a>(services: impl IntoIterator<Item = &'a Peer>) -> Option<Self> {
        Self::between(&Vec::from_iter(&Ids::last_reported(services)))
    }

    pub(crate) fn between(instances: &[&Ids]) -> Option<Self> {
        // 1. Find a service with two databases.
        let is_split =
            |one: &Ids| instances.iter().any(|it| it.service() == one.service() && it.own != one.own);
        if let Some(instance) = instances.iter().find(|instance| is_split(instance)) {
            return Some(Self::Split(instance.service()));
        }

        // 2. Find the replaced databases. The owner of an older copy reports that itself.
        let votes = Votes::collect(instances);
        let new_databases = votes.against.iter().map(|(_, id)| Accepted::NewDatabase(*id));
        let lost_marks = instances.iter().flat_map(|ids| ids.lost.values().copied().map(Accepted::LostMark));
        let losses = Vec::from_iter(new_databases.chain(lost_marks));
        if losses.is_empty() {
            return None;
        }

        // 3. Describe them.
        let replaced = votes.outvoted();
        let older = Service::ALL.into_iter().filter_map(|service| older_copy(service, instances, &replaced));
        let causes = Vec::from_iter(older.chain(votes.describe(&replaced)));

        // 4. Suggest a setting. It replaces the current one, so it includes that, except for a database that
        //    is now given up.
        let accepted = instances.iter().flat_map(|ids| ids.accepted.iter().copied());
        let still_accepted = accepted.filter(|old| !losses.iter().any(|new| new.competes_with(*old)));
        let to_accept = BTreeSet::from_iter(losses.iter().copied().chain(still_accepted));
        let setting = Vec::from_iter(to_accept.iter().map(Accepted::to_string)).join(ACCEPT_SEPARATOR);
        Some(Self::Loss { cause: causes.join(", and "), setting })
    }
}

/// Which services remember the databases that are in use, and which remember other ones.
#[derive(Default)]
struct Votes {
    in_favour: BTreeSet<(Service, DatabaseId)>,
    against: BTreeSet<(Service, DatabaseId)>,
}

impl Votes {
    fn collect(instances: &[&Ids]) -> Self {
        let mut votes = Self::default();
        for service in Service::ALL {
            let claims = instances.iter().filter_map(|ids| Some((ids, ids.database_of(service)?)));
            // An id spreads from partner to partner, so the nearest service has the newest one.
            let exact_claims = claims.clone().filter(|(_, id)| id.is_exact());
            let nearest = exact_claims.min_by_key(|(ids, _)| ids.service().distance(service));
            let Some((source, in_use)) = nearest else { continue };

            for (voter, remembered) in claims.filter(|(ids, _)| ids.service() != service) {
                // Until the id of an accepted database has spread, only its owner is sure to have it.
                let may_be_outdated = source.service() != service && voter.accepts_any_of(service);
                if remembered.fits(in_use) {
                    votes.in_favour.insert((voter.service(), in_use));
                } else if !voter.accepts(in_use) && !may_be_outdated {
                    votes.against.insert((voter.service(), in_use));
                }
            }
        }
        votes
    }

    /// Returns the services whose databases differ from the rest. Another shop's database votes against all
    /// others, so a vote alone does not show which one is wrong.
    fn outvoted(&self) -> BTreeSet<Service> {
        let count = |votes: &BTreeSet<(Service, DatabaseId)>, service| {
            votes.iter().filter(|(_, id)| id.service == service).count() as isize
        };
        let mut most_trusted_first = Service::ALL;
        most_trusted_first.sort_by_key(|&service| {
            let against = count(&self.against, service);
            (against > 0, against - count(&self.in_favour, service))
        });

        let mut trusted = Vec::new();
        let mut outvoted = BTreeSet::new();
        for service in most_trusted_first {
            if trusted.iter().any(|&other| self.disagree(service, other)) {
                outvoted.insert(service);
            } else {
                trusted.push(service);
            }
        }
        outvoted
    }

    fn disagree(&self, one: Service, other: Service) -> bool {
        self.against.iter().any(|&(voter, id)| [(one, other), (other, one)].contains(&(voter, id.service)))
    }

    fn describe(&self, replaced: &BTreeSet<Service>) -> Option<String> {
        let is_witness = |service: &Service| {
            !replaced.contains(service) && replaced.iter().any(|&other| self.disagree(*service, other))
        };
        let witnesses = list(Service::ALL.into_iter().filter(is_witness))?;
        let replaced = list(replaced.iter().copied())?;
        Some(format!("{witnesses} made the earlier sales with another database of {replaced}"))
    }
}

/// Describes the database of `service`, if it is an older copy.
fn older_copy(service: Service, instances: &[&Ids], replaced: &BTreeSet<Service>) -> Option<String> {
    let witnesses_against = |owner: Service| {
        let owners = instances.iter().filter(|ids| ids.service() == owner);
        BTreeSet::from_iter(owners.flat_map(|ids| ids.lost.keys().copied()))
    };
    let witnesses = witnesses_against(service);
    let names = list(witnesses.iter().copied())?;

    // Only partners store a mark. So two partners from the same backup agree, and only one of them is found.
    let may_be_as_old = |other: &Service| {
        let is_behind_witness = witnesses.iter().any(|it| it.distance(*other) < service.distance(*other));
        !is_behind_witness && !replaced.contains(other) && witnesses_against(*other).is_empty()
    };
    let suspects = list(Service::ALL.into_iter().filter(may_be_as_old));
    let suspicion = suspects.map_or_default(|names| format!(" ({names} may lack them too)"));
    Some(format!("the database of {service} is an older copy without the latest sales of {names}{suspicion}"))
}

/// Returns a text like "inventory, billing and gateway", or `None` without a service.
fn list(services: impl Iterator<Item = Service>) -> Option<String> {
    let mut names = Vec::from_iter(services.map(Service::name));
    let last = names.pop()?;
    Some(if names.is_empty() { last.to_owned() } else { format!("{} and {last}", names.join(", ")) })
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Split(service) => write!(
                f,
                "two instances of {service} use different databases, {RISK}. Give all its instances the same \
                 database URL, with an absolute path for SQLite. If they already have it, the database was \
                 lost or replaced while one was running: {RESTORE}"
            ),
            Self::ReplacedWhileRunning(service) => write!(
                f,
                "the database of {service} was emptied or replaced while this instance was running, {RISK}. \
                 If you have reset all four databases, restart all services. Otherwise {RESTORE}"
            ),
            Self::Loss { cause, setting } => write!(
                f,
                "{cause}, {RISK}. First check the database URL of every instance. If all are right, \
                 {RESTORE}. If they are right and you have no backup, give up the lost records: restart all \
                 services with ACCEPT_DATABASES={setting}"
            ),
        }
    }
}

impl std::error::Error for Mismatch {}

impl From<Mismatch> for Problem {
    fn from(mismatch: Mismatch) -> Self {
        let detail = format!("nothing was done, because {mismatch}");
        ProblemKind::DatabaseMismatch.problem().retry_after(RETRY_AFTER).detail(detail)
    }
}

#[cfg(test)]
mod tests;
