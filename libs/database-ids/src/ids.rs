//! [`Ids`]: what one instance says about the databases. [`Mismatch`]: why several of these contradict.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName};
use service_kit::{Peer, Problem};
use ticketing_types::ProblemKind;

/// The header with an instance's ids, separated by commas. Its own database's id comes first.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("database-ids");

/// Releases before 0.15 stored no ids. If a database has their sales, its id contains this mark, and it
/// expects a partner whose id merely begins like `checkout-old-`.
const OLD_SALES: &str = "-old-";
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The content of [`HEADER`]. Each id begins with its service's name and a hyphen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ids {
    pub(crate) own: String,
    /// A service has several ids here if the operator has accepted a new database. Each of them is valid.
    pub(crate) partners: Vec<String>,
}

impl Ids {
    /// Returns `None` without the header, as in the response of a proxy or of a user's own service.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let mut ids = headers.get(HEADER)?.to_str().ok()?.split(',').map(str::to_owned);
        Some(Self { own: ids.next()?, partners: ids.collect() })
    }

    /// Whether this instance remembers another database for the service of `id`.
    fn rejects(&self, id: &str) -> bool {
        let mut expected =
            self.partners.iter().filter(|known| service_of(known) == service_of(id)).peekable();
        let is_match = |known: &String| known == id || (known.ends_with(OLD_SALES) && id.starts_with(known));
        expected.peek().is_some() && !expected.any(is_match)
    }
}

impl fmt::Display for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.own)?;
        self.partners.iter().try_for_each(|id| write!(f, ",{id}"))
    }
}

pub(crate) fn service_of(id: &str) -> &str {
    // Each call and response gets here a dozen times, and `split` is slow to start.
    &id[..id.bytes().position(|byte| byte == b'-').unwrap_or(id.len())]
}

/// Why the databases do not belong together. Its text says what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mismatch {
    /// Two instances of this service use different databases.
    Split(String),
    /// A partner has made its sales with other databases than those with these ids.
    Replaced(BTreeSet<String>),
}

impl Mismatch {
    /// Compares the instances of these services, as of their last health checks. An instance that did not
    /// respond is skipped, so the shop recovers as soon as a misconfigured one has stopped.
    pub fn find<'a>(services: impl IntoIterator<Item = &'a Peer>) -> Option<Self> {
        Self::between(&Vec::from_iter(last_reported(services)))
    }

    pub(crate) fn between(instances: &[impl std::borrow::Borrow<Ids>]) -> Option<Self> {
        let instances = || instances.iter().map(|ids| ids.borrow());
        let in_use = || instances().map(|ids| ids.own.as_str());

        let is_split = |id: &&str| in_use().any(|other| other != *id && service_of(other) == service_of(id));
        if let Some(id) = in_use().find(is_split) {
            return Some(Self::Split(service_of(id).to_owned()));
        }

        let replaced = in_use().filter(|id| instances().any(|instance| instance.rejects(id)));
        let replaced: BTreeSet<_> = replaced.map(str::to_owned).collect();
        (!replaced.is_empty()).then_some(Self::Replaced(replaced))
    }
}

pub(crate) fn last_reported<'a>(services: impl IntoIterator<Item = &'a Peer>) -> impl Iterator<Item = Ids> {
    let instances = services.into_iter().flat_map(|service| service.instances().list());
    // A wrong URL can lead to another shop, which says nothing about this one's databases.
    let instances = instances.filter(|instance| instance.why_wrong().is_none());
    instances.filter_map(|instance| Ids::from_headers(&instance.health_headers()))
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Split(service) => write!(
                f,
                "two instances of {service} use different databases, so a seat could be sold twice or a \
                 retry charged twice. Give all its instances the same database URL, with an absolute path \
                 for SQLite"
            ),
            Self::Replaced(ids) => {
                let services: Vec<_> = ids.iter().map(|id| service_of(id)).collect();
                let ids: Vec<_> = ids.iter().map(String::as_str).collect();
                write!(
                    f,
                    "the earlier sales were made with another database of {}, so a seat could be sold twice \
                     or a retry charged twice. Check the database URL, or restore all four databases from \
                     one backup. To continue without the lost records, restart all services with this \
                     setting, added to any ids that it already has: ACCEPT_DATABASES={}",
                    services.join(" and "),
                    ids.join(",")
                )
            }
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
mod tests {
    use super::*;

    /// Takes one header per instance, separated by spaces.
    fn mismatch(headers: &str) -> Option<Mismatch> {
        let parse = |text: &str| Ids::from_headers(&HeaderMap::from_iter([(HEADER, text.parse().unwrap())]));
        Mismatch::between(&Vec::from_iter(headers.split(' ').filter_map(parse)))
    }

    #[test]
    fn databases_that_belong_together_pass() {
        for headers in [
            // Before the first sale, during it, and after it.
            "checkout-1 checkout-1 inventory-2 billing-3",
            "checkout-1 inventory-2,checkout-1 inventory-2",
            "checkout-1,billing-3,inventory-2 inventory-2,checkout-1 billing-3,checkout-1,gateway-4",
            // A partner is down.
            "checkout-1,inventory-2",
            // The sales of an earlier release.
            "checkout-old-1,inventory-old- inventory-old-2,checkout-old-",
            // A new database was accepted, and the previous one may still return.
            "checkout-9 inventory-2,checkout-1,checkout-9",
            "checkout-1 inventory-2,checkout-1,checkout-9",
        ] {
            assert_eq!(mismatch(headers), None, "{headers}");
        }
    }

    #[test]
    fn each_replaced_database_is_named() {
        for (headers, replaced) in [
            ("checkout-9 inventory-2,checkout-1", "checkout-9"),
            ("checkout-1,billing-3,inventory-2 inventory-8 billing-9", "billing-9 inventory-8"),
            ("checkout-9 inventory-old-2,checkout-old-", "checkout-9"),
            ("checkout-old-9 inventory-old-2,checkout-old-1", "checkout-old-9"),
            // Only an earlier release's partner is known by the start of its id.
            ("checkout-12 inventory-2,checkout-1,checkout-", "checkout-12"),
        ] {
            let expected = Mismatch::Replaced(replaced.split(' ').map(str::to_owned).collect());
            assert_eq!(mismatch(headers), Some(expected), "{headers}");
        }
    }

    #[test]
    fn instances_on_different_databases_are_found_with_or_without_sales() {
        for headers in
            ["checkout-1 inventory-2 inventory-8", "checkout-1,inventory-2 inventory-2 inventory-8"]
        {
            assert_eq!(mismatch(headers), Some(Mismatch::Split("inventory".to_owned())), "{headers}");
        }
    }
}
