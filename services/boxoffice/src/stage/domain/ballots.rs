//! A bounded list with one entry per phone in a talk's audience: a poll's answers, or the phones that joined.
//!
//! Phones have no accounts, so one client can invent any number of ids. A full list therefore never rejects a
//! phone. Instead, it evicts an entry of the client that has the most.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::SocketAddr;

/// The maximum number of entries per list.
pub(super) const VOTERS_MAX: usize = 2000;
/// The maximum length of a phone's id, in characters.
pub(super) const VOTER_LEN_MAX: usize = 64;

/// One value per phone, such as its chosen option or when it was last seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ballots<T> {
    /// Oldest first.
    entries: Vec<Ballot<T>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Ballot<T> {
    /// The id that the phone chose for itself.
    voter: String,
    value: T,
    /// The sender's IP address and port, which together identify a connection.
    from: SocketAddr,
}

impl<T> Default for Ballots<T> {
    fn default() -> Self {
        Self { entries: Vec::new() }
    }
}

impl<T: Copy + Eq + Hash> Ballots<T> {
    /// Adds an entry sent from the address `from`, replacing this voter's earlier one.
    pub(super) fn add(&mut self, voter: String, value: T, from: SocketAddr) {
        self.entries.retain(|ballot| ballot.voter != voter);
        if self.entries.len() >= VOTERS_MAX {
            self.evict_from_busiest_client();
        }
        self.entries.push(Ballot { voter, value, from });
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Counts the entries with this value.
    pub(super) fn count(&self, value: T) -> usize {
        self.entries.iter().filter(|ballot| ballot.value == value).count()
    }

    pub(super) fn retain(&mut self, keep: impl Fn(T) -> bool) {
        self.entries.retain(|ballot| keep(ballot.value));
    }

    /// Evicts an entry of the IP address that has the most. Ties go to the connection with the most entries,
    /// and then to the most frequent value. A fixed per-address limit would reject an audience's phones,
    /// which often share one address.
    fn evict_from_busiest_client(&mut self) {
        let mut by_address = HashMap::new();
        let mut by_connection = HashMap::new();
        let mut by_value = HashMap::new();
        for Ballot { from, value, .. } in &self.entries {
            *by_address.entry(from.ip()).or_insert(0) += 1;
            *by_connection.entry(*from).or_insert(0) += 1;
            *by_value.entry(*value).or_insert(0) += 1;
        }

        let rank = |Ballot { from, value, .. }: &Ballot<T>| {
            (by_address[&from.ip()], by_connection[from], by_value[value])
        };
        // On a tie, `max_by_key` returns the last entry, which is the newest.
        let victim = (0..self.entries.len()).max_by_key(|&index| rank(&self.entries[index]));
        if let Some(index) = victim {
            self.entries.remove(index);
        }
    }
}
