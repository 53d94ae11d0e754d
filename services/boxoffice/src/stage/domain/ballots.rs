//! A bounded list with one entry per phone: a poll's answers, or the phones that joined.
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

/// The entries, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ballots<T>(Vec<Ballot<T>>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Ballot<T> {
    voter: String,
    value: T,
    from: SocketAddr,
}

impl<T> Default for Ballots<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Copy + Eq + Hash> Ballots<T> {
    /// Adds an entry sent from the address `from`, replacing this voter's earlier one.
    pub(super) fn add(&mut self, voter: String, value: T, from: SocketAddr) {
        self.0.retain(|ballot| ballot.voter != voter);
        if self.0.len() >= VOTERS_MAX {
            self.evict_from_busiest_client();
        }
        self.0.push(Ballot { voter, value, from });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn count(&self, value: T) -> usize {
        self.0.iter().filter(|ballot| ballot.value == value).count()
    }

    pub(super) fn retain(&mut self, stays: impl Fn(T) -> bool) {
        self.0.retain(|ballot| stays(ballot.value));
    }

    /// Evicts one entry: from the busiest IP address, then the busiest connection, then with the most
    /// frequent value, then the newest. A per-address limit would reject an audience's phones, which often
    /// share one address.
    fn evict_from_busiest_client(&mut self) {
        let mut by_address = HashMap::new();
        let mut by_connection = HashMap::new();
        let mut by_value = HashMap::new();
        for Ballot { from, value, .. } in &self.0 {
            *by_address.entry(from.ip()).or_insert(0) += 1;
            *by_connection.entry(*from).or_insert(0) += 1;
            *by_value.entry(*value).or_insert(0) += 1;
        }
        let rank = |Ballot { from, value, .. }: &Ballot<T>| {
            (by_address[&from.ip()], by_connection[from], by_value[value])
        };
        // On a tie, `max_by_key` returns the last entry, which is the newest.
        if let Some(at) = (0..self.0.len()).max_by_key(|&at| rank(&self.0[at])) {
            self.0.remove(at);
        }
    }
}
