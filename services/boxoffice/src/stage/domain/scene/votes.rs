//! The guesses of the audience: will the challenge succeed?

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use service_kit::Problem;
use utoipa::ToSchema;

use crate::stage::domain::ballots::{Ballots, VOTER_LEN_MAX, closed};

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
    #[serde(skip)]
    ballots: Ballots<bool>,
}

impl Votes {
    /// Counts a vote that has arrived on the connection `from`.
    pub(crate) fn add(&mut self, Vote { voter, guess }: Vote, from: SocketAddr) -> Result<(), Problem> {
        if !(1..=VOTER_LEN_MAX).contains(&voter.chars().count()) {
            return Err(Problem::invalid("/voter", format!("a voter is 1 to {VOTER_LEN_MAX} characters")));
        }
        if self.is_closed {
            return Err(closed("the result is known"));
        }
        self.ballots.add(voter, guess, from);
        (self.yes, self.no) = (self.ballots.count(true), self.ballots.count(false));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::domain::ballots::VOTERS_MAX;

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
