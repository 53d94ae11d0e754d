//! [`Ids`]: what one instance says about the databases, in the header `Database-Ids`.

use std::collections::BTreeMap;
use std::fmt;

use axum::http::{HeaderMap, HeaderName};
use service_kit::peer::Peer;

use crate::id::{Accepted, DatabaseId, Mark, Service};

/// The header with an instance's ids, separated by commas. Its own database's id comes first.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("database-ids");

/// The content of [`HEADER`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ids {
    pub(crate) own: DatabaseId,
    /// The databases with which this one has made sales, at most one per service.
    pub(crate) others: Vec<DatabaseId>,
    /// The latest mark of this database, and the stored one of each partner.
    pub(crate) marks: Vec<Mark>,
    /// The number of the mark that this instance added before its first write.
    pub(crate) start: Option<i64>,
    /// The marks that this database has, by the partner that has stored them.
    pub(crate) confirmed: BTreeMap<Service, Mark>,
    /// The marks that this database lacks, by the partner that has stored them.
    pub(crate) lost: BTreeMap<Service, Mark>,
    /// The ids of `--accept-databases`.
    pub(crate) accepted: Vec<Accepted>,
}

impl Ids {
    pub(crate) fn new(own: DatabaseId) -> Self {
        Self {
            own,
            others: Vec::new(),
            marks: Vec::new(),
            start: None,
            confirmed: BTreeMap::new(),
            lost: BTreeMap::new(),
            accepted: Vec::new(),
        }
    }

    /// Returns `None` without the header, as in the response of a proxy or of a user's own service.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        Self::parse(headers.get(HEADER)?.to_str().ok()?)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut items = text.split(',').map(str::trim);
        let mut ids = Self::new(DatabaseId::parse(items.next()?)?);
        for item in items {
            match item.split_once('=') {
                None => ids.others.push(DatabaseId::parse(item)?),
                Some(("mark", id)) => ids.marks.push(Mark::parse(id)?),
                Some(("start", number)) => ids.start = Some(number.parse().ok()?),
                Some(("accepted", id)) => ids.accepted.push(Accepted::parse(id)?),
                Some((key, id)) => {
                    let (marks, partner) = match key.split_once('-')? {
                        ("has", partner) => (&mut ids.confirmed, partner),
                        ("lost", partner) => (&mut ids.lost, partner),
                        _ => return None,
                    };
                    marks.insert(Service::parse(partner)?, Mark::parse(id)?);
                }
            }
        }
        Some(ids)
    }

    /// Returns the ids of these services' instances, as of their last health checks.
    pub(crate) fn last_reported<'a>(services: impl IntoIterator<Item = &'a Peer>) -> Vec<Self> {
        let instances = services.into_iter().flat_map(|service| service.instances().list());
        // A wrong URL can lead to another shop, which says nothing about this one's databases.
        let instances = instances.filter(|instance| instance.why_wrong().is_none());
        instances.filter_map(|instance| Self::from_headers(&instance.health_headers())).collect()
    }

    pub(crate) fn service(&self) -> Service {
        self.own.service
    }

    /// Returns the database that this instance uses or remembers for `service`.
    pub(crate) fn database_of(&self, service: Service) -> Option<DatabaseId> {
        [self.own].iter().chain(&self.others).copied().find(|id| id.service == service)
    }

    pub(crate) fn mark_of(&self, database: DatabaseId) -> Option<Mark> {
        self.marks.iter().copied().find(|mark| mark.database == database)
    }

    pub(crate) fn accepts(&self, database: DatabaseId) -> bool {
        self.accepted.contains(&Accepted::NewDatabase(database))
    }

    pub(crate) fn accepts_any_of(&self, service: Service) -> bool {
        self.accepted.iter().any(|it| matches!(it, Accepted::NewDatabase(id) if id.service == service))
    }
}

impl fmt::Display for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.own)?;
        self.others.iter().try_for_each(|id| write!(f, ",{id}"))?;
        self.marks.iter().try_for_each(|id| write!(f, ",mark={id}"))?;
        self.start.iter().try_for_each(|number| write!(f, ",start={number}"))?;
        self.confirmed.iter().try_for_each(|(partner, id)| write!(f, ",has-{partner}={id}"))?;
        self.lost.iter().try_for_each(|(partner, id)| write!(f, ",lost-{partner}={id}"))?;
        self.accepted.iter().try_for_each(|id| write!(f, ",accepted={id}"))
    }
}
