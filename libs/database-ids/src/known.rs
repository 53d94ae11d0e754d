//! [`Known`]: the ids that an instance has read, and what a partner's header changes about them. No I/O.

use std::collections::BTreeMap;

use crate::header::Ids;
use crate::id::{Accepted, DatabaseId, Mark, Service};
use crate::mismatch::Mismatch;
use crate::store::{PartnerMark, PartnerRows, Rows};

/// For how many ticks a reported mark outranks lower ones. An instance of the partner that cannot read its
/// database keeps reporting an old mark, which must not hide the current one.
const REPORT_TTL_TICKS: u8 = 3;

/// What an instance knows about the databases.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    /// What it tells its partners.
    pub(crate) ids: Ids,
    /// The marks of all instances on its database.
    own_marks: Vec<Mark>,
    /// Which of them each partner has stored. A report stays while its partner is silent.
    reports: BTreeMap<Service, Report>,
    /// The mark that this instance added before its first write.
    start: Option<Mark>,
    /// Whether the database no longer has the id that this instance found at startup.
    pub(crate) is_replaced: bool,
}

/// The mark of this database in a partner's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Report {
    mark: Mark,
    /// Falls with each tick, until the partner reports the mark again.
    ticks_left: u8,
}

impl Known {
    pub(crate) fn new(own: DatabaseId, accepted: Vec<Accepted>) -> Self {
        let ids = Ids { accepted, ..Ids::new(own) };
        Self { ids, own_marks: Vec::new(), reports: BTreeMap::new(), start: None, is_replaced: false }
    }

    /// Takes over freshly read rows, unless they are those of another database.
    pub(crate) fn update(&mut self, rows: &Rows) {
        let own = self.ids.own;
        self.is_replaced = rows.database_of(own.service) != Some(own);
        if self.is_replaced {
            return;
        }

        let marks_of = |database| rows.marks.iter().copied().filter(move |mark| mark.database == database);
        self.own_marks = marks_of(own).collect();
        self.ids.others = rows.databases.iter().copied().filter(|id| *id != own).collect();
        self.ids.marks = rows.databases.iter().filter_map(|id| marks_of(*id).max()).collect();
        self.compare_reports();
    }

    /// Counts one periodic comparison.
    pub(crate) fn tick(&mut self) {
        for report in self.reports.values_mut() {
            report.ticks_left = report.ticks_left.saturating_sub(1);
        }
    }

    /// Returns why this instance must not sell, whatever the other instances say now.
    pub(crate) fn mismatch(&self) -> Option<Mismatch> {
        if self.is_replaced {
            return Some(Mismatch::ReplacedWhileRunning(self.ids.service()));
        }
        Mismatch::between(&[&self.ids])
    }

    /// Whether `partner` reports a mark that the rows lack, and that is not yet known to be lost. Another
    /// instance may have just added it, so only rows that are read after the report prove a loss.
    pub(crate) fn must_reread_for(&self, partner: &Ids) -> bool {
        let lost = self.ids.lost.get(&partner.service()).copied();
        let is_unknown = |report: Report| self.lacks(report.mark) && Some(report.mark) != lost;
        self.has_new_report(partner) && self.next_report(partner).is_some_and(is_unknown)
    }

    /// Whether [`Self::record_report`] would change anything. The rows of another database prove nothing.
    pub(crate) fn has_new_report(&self, partner: &Ids) -> bool {
        !self.is_replaced && self.next_report(partner) != self.reports.get(&partner.service()).copied()
    }

    /// Records which mark `partner` has stored. See [`Self::must_reread_for`].
    pub(crate) fn record_report(&mut self, partner: &Ids) {
        if !self.has_new_report(partner) {
            return;
        }
        match self.next_report(partner) {
            Some(report) => self.reports.insert(partner.service(), report),
            None => self.reports.remove(&partner.service()),
        };
        self.compare_reports();
    }

    /// Returns the report of this partner's service, given its header.
    fn next_report(&self, partner: &Ids) -> Option<Report> {
        let rank = |report: &Report| (self.lacks(report.mark), report.mark, report.ticks_left);
        let new = partner.mark_of(self.ids.own).map(|mark| Report { mark, ticks_left: REPORT_TTL_TICKS });
        let recent = self.reports.get(&partner.service()).copied().filter(|report| report.ticks_left > 0);
        new.into_iter().chain(recent).max_by_key(rank)
    }

    /// Sorts the reported marks into confirmed and lost ones. A header thus confirms a mark and offers the
    /// latest one on the evidence of the same rows.
    fn compare_reports(&mut self) {
        let marks = self.reports.iter().map(|(partner, report)| (*partner, report.mark));
        (self.ids.lost, self.ids.confirmed) = marks.partition(|(_, mark)| self.lacks(*mark));
    }

    fn lacks(&self, mark: Mark) -> bool {
        // Only the oldest marks are deleted, and a copy lacks only later ones.
        let was_deleted = self.own_marks.iter().min().is_some_and(|oldest| mark.number < oldest.number);
        let is_accepted = self.ids.accepted.contains(&Accepted::LostMark(mark));
        !self.has(mark) && !was_deleted && !is_accepted
    }

    fn has(&self, mark: Mark) -> bool {
        self.own_marks.iter().any(|own| own.covers(mark))
    }

    /// Whether the database has the start mark of this instance. It can lose that in a restore.
    pub(crate) fn has_started(&self) -> bool {
        self.start.is_some_and(|start| self.has(start))
    }

    pub(crate) fn set_start(&mut self, start: Mark) {
        self.start = Some(start);
        self.ids.start = Some(start.number);
    }

    /// Returns the number that a new mark must exceed. A partner stores only a higher number, so the mark
    /// must also follow an accepted loss.
    pub(crate) fn number_floor(&self) -> i64 {
        let lost = self.ids.accepted.iter().filter_map(|accepted| match accepted {
            Accepted::LostMark(mark) if mark.database == self.ids.own => Some(mark.number),
            _ => None,
        });
        lost.max().unwrap_or(0)
    }

    /// Whether a partner still has a mark that was given up, and this database has none to replace it.
    pub(crate) fn must_follow_accepted_loss(&self) -> bool {
        let latest = self.own_marks.iter().map(|mark| mark.number).max();
        let is_given_up =
            |mark: Mark| self.ids.accepted.contains(&Accepted::LostMark(mark)) && !self.has(mark);
        self.reports.values().any(|report| is_given_up(report.mark) && latest <= Some(report.mark.number))
    }

    /// Whether a write with `partner`, which must match, has to wait for the database. That happens once per
    /// start of either instance.
    pub(crate) fn is_first_write(&self, partner: &Ids) -> bool {
        let PartnerRows { databases, mark } = self.rows_for_write(partner);
        let is_start = |mark: PartnerMark| mark.previous.map(|previous| previous.number) < partner.start;
        !self.has_started() || !databases.is_empty() || mark.is_some_and(is_start)
    }

    /// Returns what a write with `partner`, which must match, adds to the database.
    pub(crate) fn rows_for_write(&self, partner: &Ids) -> PartnerRows {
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
        PartnerRows { databases, mark: self.later_mark(partner) }
    }

    /// Returns what any other header of `partner` adds. Without a sale, the two have nothing to remember.
    /// But an accepted database replaces the one that was given up, which must not sell again.
    pub(crate) fn rows_for_renewal(&self, partner: &Ids) -> PartnerRows {
        let has_sold = self.ids.others.contains(&partner.own);
        let PartnerRows { mut databases, mark } = self.rows_for_write(partner);
        databases.retain(|(id, stored)| stored.is_some_and(|stored| !stored.fits(*id)));
        PartnerRows { databases, mark: mark.filter(|_| has_sold) }
    }

    /// Returns the latest mark of `partner`, if it may replace the stored one. Its owner must confirm the
    /// stored one, or an older copy that has counted up again would erase the evidence against it.
    fn later_mark(&self, partner: &Ids) -> Option<PartnerMark> {
        let latest = partner.mark_of(partner.own)?;
        let previous = self.ids.mark_of(partner.own);
        let confirmed = partner.confirmed.get(&self.ids.service());
        let is_confirmed = |stored| latest.covers(stored) || confirmed.is_some_and(|it| it.covers(stored));
        let may_replace = previous.is_none_or(|stored| stored.number < latest.number && is_confirmed(stored));
        may_replace.then_some(PartnerMark { latest, previous })
    }
}

#[cfg(test)]
mod tests;
