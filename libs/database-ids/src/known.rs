//! [`Known`]: the ids that an instance has read, and what a partner's header changes about them. No I/O.

use crate::header::Ids;
use crate::id::{Accepted, DatabaseId, StartId};
use crate::mismatch::Mismatch;
use crate::store::{Additions, OWN_STARTS_KEPT, Rows};

/// What an instance knows about the databases.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    /// What it tells its partners.
    pub(crate) ids: Ids,
    /// The starts of all instances on its database.
    own_starts: Vec<StartId>,
    /// The start that this instance has added.
    pub(crate) instance_start: Option<StartId>,
    /// Whether the database no longer has the id that this instance found at startup.
    pub(crate) is_replaced: bool,
}

impl Known {
    pub(crate) fn new(own: DatabaseId, accepted: Vec<Accepted>) -> Self {
        let ids = Ids { accepted, ..Ids::new(own) };
        Self { ids, own_starts: Vec::new(), instance_start: None, is_replaced: false }
    }

    /// Takes over freshly read rows, unless they are those of another database.
    pub(crate) fn update(&mut self, rows: &Rows) {
        let own = self.ids.own;
        self.is_replaced = rows.database_of(own.service) != Some(own);
        if self.is_replaced {
            return;
        }

        let starts_of =
            |database| rows.starts.iter().copied().filter(move |start| start.database == database);
        self.own_starts = starts_of(own).collect();
        self.ids.others = rows.databases.iter().copied().filter(|id| *id != own).collect();
        self.ids.starts = rows.databases.iter().filter_map(|id| starts_of(*id).max()).collect();

        let still_lost = self.ids.lost.clone().into_iter().filter(|(_, start)| self.lacks(*start));
        self.ids.lost = still_lost.collect();
    }

    /// Returns why this instance must not sell, whatever the other instances say now.
    pub(crate) fn mismatch(&self) -> Option<Mismatch> {
        if self.is_replaced {
            return Some(Mismatch::ReplacedWhileRunning(self.ids.service()));
        }
        Mismatch::between(&[&self.ids])
    }

    /// Returns the start of this database that a partner remembers, if the rows lack it. Another instance may
    /// have just added it, so only rows that were read after the partner's header arrived prove a loss. The
    /// rows of another database prove nothing.
    pub(crate) fn missing_start(&self, partner: &Ids) -> Option<StartId> {
        partner.start_of(self.ids.own).filter(|start| !self.is_replaced && self.lacks(*start))
    }

    fn lacks(&self, start: StartId) -> bool {
        let latest = self.ids.start_of(self.ids.own).map_or(0, |latest| latest.number);
        let was_deleted = latest.saturating_sub(start.number) >= OWN_STARTS_KEPT;
        let is_accepted = self.ids.accepted.contains(&Accepted::LostStart(start));
        !self.own_starts.contains(&start) && !was_deleted && !is_accepted
    }

    /// Whether the database has a start of this instance. It can lose that in a restore.
    pub(crate) fn has_started(&self) -> bool {
        self.instance_start.is_some_and(|start| self.own_starts.contains(&start))
    }

    /// Returns what the database must store before a write. The `partner`, if known, must match.
    pub(crate) fn additions(&self, partner: Option<&Ids>) -> Additions {
        let own_start = (!self.has_started()).then(|| self.next_start());
        let Some(partner) = partner else { return Additions { own_start, ..Additions::default() } };

        let mut databases = Vec::new();
        for &id in [partner.own].iter().chain(&partner.others) {
            // An id spreads away from its owner. The other way, an outdated one could replace it.
            let is_nearer = partner.service().distance(id.service) < self.ids.service().distance(id.service);
            let stored = self.ids.database_of(id.service);
            let is_valid = stored.is_none_or(|stored| stored.fits(id)) || self.ids.accepts(id);
            if is_nearer && id.is_exact() && stored != Some(id) && is_valid {
                databases.push((id, stored));
            }
        }

        let stored_number = self.ids.start_of(partner.own).map(|stored| stored.number);
        let partner_start = partner.start_of(partner.own).filter(|start| Some(start.number) > stored_number);
        Additions { databases, own_start, partner_start }
    }

    /// A partner stores only a higher number, so the new start must also follow an accepted loss.
    fn next_start(&self) -> StartId {
        let lost = self.ids.accepted.iter().filter_map(|accepted| match accepted {
            Accepted::LostStart(start) if start.database == self.ids.own => Some(start),
            _ => None,
        });
        let latest = self.own_starts.iter().chain(lost).map(|start| start.number).max().unwrap_or(0);
        StartId::random(self.ids.own, latest.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Service;

    #[test]
    fn a_start_is_missing_only_from_rows_of_this_database() {
        let own = DatabaseId::random(Service::Checkout);
        let start = StartId::random(own, 1);
        let partner = Ids { starts: vec![start], ..Ids::new(DatabaseId::random(Service::Billing)) };
        let mut known = Known::new(own, Vec::new());

        known.update(&Rows { databases: vec![own], starts: Vec::new() });
        assert_eq!(known.missing_start(&partner), Some(start));

        known.update(&Rows::default());
        assert_eq!(known.missing_start(&partner), None);
    }
}
