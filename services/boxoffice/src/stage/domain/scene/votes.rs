//! The guesses of the audience: will the challenge succeed?

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use service_kit::Problem;
use utoipa::ToSchema;

use super::Setup;
use crate::stage::domain::ballots::{Ballots, VOTER_LEN_MAX, closed};
use crate::stage::domain::pages::Owner;

/// The page "Explore" has the same name in each talk, so only the time tells a reconnection from the next talk.
const KEPT_FOR: Duration = Duration::from_secs(5 * 60);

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

/// The votes of a scene that has ended because its page had left. That page may only have lost its connection.
pub(crate) struct KeptVotes {
    pub(crate) votes: Votes,
    pub(crate) setup: Setup,
    pub(crate) owner: Owner,
    pub(crate) ended_at: Instant,
}

impl KeptVotes {
    /// Returns the votes with which the next scene begins: none, unless the same page repeats the same scene.
    pub(crate) fn for_next(self, setup: Setup, owner: &Owner, now: Instant) -> Votes {
        let is_repeated =
            setup == self.setup && owner.is_same_page(&self.owner) && now <= self.ended_at + KEPT_FOR;
        if is_repeated { Votes { is_closed: false, ..self.votes } } else { Votes::default() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::stage::domain::ballots::VOTERS_MAX;
    use crate::stage::domain::pages::ForPage;

    fn vote(votes: &mut Votes, voter: usize, guess: bool, from: ([u8; 4], u16)) {
        votes.add(Vote { voter: voter.to_string(), guess }, from.into()).expect("the vote is open");
    }

    #[test]
    fn kept_votes_count_only_if_the_same_page_soon_repeats_the_same_scene() {
        let owner = |page| from_value::<ForPage>(json!({ "page": page })).unwrap().owner().unwrap();
        let setup = |protection| {
            let setup =
                json!({ "challenge": "sell-twice", "protection": protection, "payment_key": "stable" });
            from_value(setup).unwrap()
        };
        for (page, protection, periods, yes) in
            [("a", "none", 1, 1), ("b", "none", 1, 0), ("a", "raft", 1, 0), ("a", "none", 2, 0)]
        {
            let (mut votes, ended_at) = (Votes::default(), Instant::now());
            vote(&mut votes, 1, true, ([10, 0, 0, 1], 1));
            votes.is_closed = true;
            let kept = KeptVotes { votes, setup: setup("none"), owner: owner("a"), ended_at };
            let next = kept.for_next(setup(protection), &owner(page), ended_at + periods * KEPT_FOR);
            assert_eq!((next.yes, next.is_closed), (yes, false), "{page} {protection} {periods}");
        }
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
