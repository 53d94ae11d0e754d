//! The ledger entries of one *reference* (the merchant's payment id), and the state that follows from them.

use ticketing_types::gateway::{EntryKind, EntryRecord, LedgerEntry, LedgerTotals};
use ticketing_types::{Card, Money, PaymentId};
use timestamp::Timestamp;

/// The ledger's record of one executed call. Entries are never changed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Entry {
    pub(crate) id: String,
    /// The call's idempotency key. A failure has its own id here, so that the key stays free for a retry.
    pub(crate) key: String,
    pub(crate) reference: PaymentId,
    pub(crate) kind: EntryKind,
    pub(crate) card: Option<Card>,
    /// The authorization that a capture or void applies to. A void without one closes the whole reference.
    pub(crate) authorization_id: Option<String>,
    pub(crate) amount: Money,
    pub(crate) at: Timestamp,
}

impl From<Entry> for LedgerEntry {
    fn from(entry: Entry) -> Self {
        Self {
            id: entry.id,
            key: entry.key,
            reference: entry.reference,
            kind: entry.kind,
            amount: entry.amount,
            at: entry.at,
        }
    }
}

impl From<&Entry> for EntryRecord {
    fn from(entry: &Entry) -> Self {
        let &Entry { kind, amount, card, .. } = entry;
        Self { id: entry.id.clone(), kind, amount, card, authorization_id: entry.authorization_id.clone() }
    }
}

/// All ledger entries of one reference.
#[derive(Debug, Clone, Default)]
pub(crate) struct History {
    /// Oldest first.
    pub(crate) entries: Vec<Entry>,
}

impl History {
    /// Whether the whole reference was voided: it accepts no more authorizations.
    pub(crate) fn is_closed(&self) -> bool {
        self.of_kind(EntryKind::Void).any(|entry| entry.authorization_id.is_none())
    }

    pub(crate) fn of_kind(&self, kind: EntryKind) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.kind == kind)
    }

    pub(crate) fn count(&self, kind: EntryKind) -> usize {
        self.of_kind(kind).count()
    }

    /// Returns the total amount of the entries of a kind, in minor units such as cents.
    pub(crate) fn sum_minor(&self, kind: EntryKind) -> i64 {
        self.of_kind(kind).fold(0, |sum, entry| sum.saturating_add(entry.amount.amount_minor()))
    }

    pub(crate) fn authorization(&self, id: &str) -> Option<&Entry> {
        self.of_kind(EntryKind::Authorize).find(|entry| entry.id == id)
    }

    pub(crate) fn is_captured(&self, authorization_id: &str) -> bool {
        self.has_entry_for(EntryKind::Capture, authorization_id)
    }

    /// Whether the authorization was voided, alone or with the whole reference, or has expired.
    pub(crate) fn is_voided(&self, authorization_id: &str) -> bool {
        let card = self.authorization(authorization_id).and_then(|entry| entry.card);
        // This test card's authorizations expire immediately.
        let has_expired = card == Some(Card::CardExpiring);
        has_expired || self.is_closed() || self.has_entry_for(EntryKind::Void, authorization_id)
    }

    /// Returns the authorizations that still reserve money.
    pub(crate) fn open_authorizations(&self) -> impl Iterator<Item = &Entry> {
        self.of_kind(EntryKind::Authorize)
            .filter(|entry| !self.is_captured(&entry.id) && !self.is_voided(&entry.id))
    }

    /// Summarizes the history for a ledger lookup.
    pub(crate) fn totals(&self, reference: PaymentId) -> LedgerTotals {
        let to_i64 = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let voided = self.of_kind(EntryKind::Authorize).filter(|entry| self.is_voided(&entry.id));
        LedgerTotals {
            reference,
            authorizations: to_i64(self.count(EntryKind::Authorize)),
            voided_authorizations: to_i64(voided.count()),
            captures: to_i64(self.count(EntryKind::Capture)),
            captured_minor: self.sum_minor(EntryKind::Capture),
            refunded_minor: self.sum_minor(EntryKind::Refund),
            entries: self.entries.iter().map(EntryRecord::from).collect(),
        }
    }

    /// Whether an entry of this kind refers to the authorization.
    fn has_entry_for(&self, kind: EntryKind, authorization_id: &str) -> bool {
        self.of_kind(kind).any(|entry| entry.authorization_id.as_deref() == Some(authorization_id))
    }
}
