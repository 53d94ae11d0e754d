//! The guesses of the audience: will the challenge succeed?

use std::collections::HashMap;
use std::net::SocketAddr;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use service_kit::Problem;
use utoipa::ToSchema;

/// Votes that one scene counts. A further vote replaces one of them, so that no client can close the vote.
const VOTERS_MAX: usize = 2000;
const VOTER_LEN_MAX: usize = 64;

/// The body of `POST /v1/scene/votes`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Vote {
    /// A random name. A later vote with the same name replaces this one.
    #[schema(min_length = 1, max_length = 64)]
    voter: String,
    /// Whether the challenge will succeed.
    guess: bool,
}

/// The tally.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Votes {
    yes: usize,
    no: usize,
    /// The vote closes as soon as the page shows what the result will be.
    pub(super) is_closed: bool,
    /// The oldest first.
    #[serde(skip)]
    ballots: Vec<Ballot>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Ballot {
    voter: String,
    guess: bool,
    from: SocketAddr,
}

impl Votes {
    /// Counts a vote that has arrived on the connection `from`.
    pub(crate) fn add(&mut self, Vote { voter, guess }: Vote, from: SocketAddr) -> Result<(), Problem> {
        if !(1..=VOTER_LEN_MAX).contains(&voter.chars().count()) {
            return Err(Problem::invalid("/voter", format!("a voter is 1 to {VOTER_LEN_MAX} characters")));
        }
        if self.is_closed {
            return Err(Problem::new(StatusCode::CONFLICT, "vote-closed").detail("the result is known"));
        }
        self.ballots.retain(|ballot| ballot.voter != voter);
        if self.ballots.len() >= VOTERS_MAX {
            self.drop_a_vote_of_the_busiest_client();
        }
        self.ballots.push(Ballot { voter, guess, from });
        self.yes = self.ballots.iter().filter(|ballot| ballot.guess).count();
        self.no = self.ballots.len() - self.yes;
        Ok(())
    }

    /// Drops a vote of the address with the most votes, and there of the connection with the most. Of those it drops the newest
    /// one with the more frequent guess. A limit per address would refuse the phones of a room, which often share one.
    fn drop_a_vote_of_the_busiest_client(&mut self) {
        let (mut by_address, mut by_connection) = (HashMap::new(), HashMap::new());
        for Ballot { from, .. } in &self.ballots {
            *by_address.entry(from.ip()).or_insert(0) += 1;
            *by_connection.entry(*from).or_insert(0) += 1;
        }
        let rank = |Ballot { from, guess, .. }: &Ballot| {
            (by_address[&from.ip()], by_connection[from], if *guess { self.yes } else { self.no })
        };
        // Of equal ones, this is the last.
        let busiest = (0..self.ballots.len()).max_by_key(|&at| rank(&self.ballots[at]));
        if let Some(at) = busiest {
            self.ballots.remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(votes: &mut Votes, voter: usize, guess: bool, from: ([u8; 4], u16)) {
        votes.add(Vote { voter: voter.to_string(), guess }, from.into()).expect("the vote is open");
    }

    #[test]
    fn each_voter_counts_once_and_their_number_is_limited() {
        let mut votes = Votes::default();
        (0..VOTERS_MAX).for_each(|voter| vote(&mut votes, voter, false, ([10, 0, 0, 1], 1)));
        vote(&mut votes, 7, true, ([10, 0, 0, 1], 1));
        assert_eq!((votes.yes, votes.no), (1, VOTERS_MAX - 1));
        vote(&mut votes, VOTERS_MAX, true, ([10, 0, 0, 1], 1));
        assert_eq!((votes.yes, votes.no), (2, VOTERS_MAX - 2));
    }

    #[test]
    fn behind_one_address_a_flood_replaces_neither_earlier_votes_nor_later_ones() {
        let mut votes = Votes::default();
        let phones = |voter| !(30..VOTERS_MAX + 30).contains(&voter);
        (0..VOTERS_MAX + 40)
            .for_each(|voter| vote(&mut votes, voter, phones(voter), ([10, 0, 0, 1], voter as u16)));
        assert_eq!((votes.yes, votes.no), (40, VOTERS_MAX - 40));
    }

    #[test]
    fn a_client_with_a_new_connection_for_each_vote_replaces_only_its_own() {
        let mut votes = Votes::default();
        (0..3).for_each(|voter| vote(&mut votes, voter, true, ([10, 0, 0, 1], 1)));
        (3..VOTERS_MAX + 10).for_each(|voter| vote(&mut votes, voter, false, ([10, 0, 0, 2], voter as u16)));
        assert_eq!((votes.yes, votes.no), (3, VOTERS_MAX - 3));
    }
}
