//! The poll of a scene, as the API shows it: will the challenge succeed?

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize, Serializer};
use service_kit::Problem;
use utoipa::ToSchema;

use super::Setup;
use crate::stage::domain::ballots::VOTER_LEN_MAX;
use crate::stage::domain::pages::Owner;
use crate::stage::domain::poll::Poll;

/// How long votes are kept. The "Explore" page uses the same id in every talk, so only the elapsed time
/// distinguishes a reconnect from the next talk.
const KEPT_FOR: Duration = Duration::from_secs(5 * 60);
/// No is option 0, and yes is option 1.
pub(super) const OPTIONS: usize = 2;

/// The body of `POST /v1/scene/votes`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Vote {
    /// A random client id. A later vote with the same id replaces this one.
    #[schema(min_length = 1, max_length = 64)]
    voter: String,
    /// Whether the challenge will succeed.
    guess: bool,
}

impl Vote {
    /// Counts this vote, sent from the address `from`.
    pub(crate) fn add_to(self, poll: &mut Poll, from: SocketAddr) -> Result<(), Problem> {
        if !(1..=VOTER_LEN_MAX).contains(&self.voter.chars().count()) {
            return Err(Problem::invalid(
                "/voter",
                format!("a voter must be 1 to {VOTER_LEN_MAX} characters"),
            ));
        }
        poll.answer(self.voter, self.guess.into(), from, "the result is known")
    }
}

/// The tally.
#[derive(Serialize, ToSchema)]
pub(super) struct Votes {
    yes: usize,
    no: usize,
    /// The vote closes as soon as the page shows what the result will be.
    is_closed: bool,
}

pub(super) fn serialize<S: Serializer>(poll: &Poll, serializer: S) -> Result<S::Ok, S::Error> {
    let tally = poll.tally();
    Votes { yes: tally[1], no: tally[0], is_closed: poll.is_closed }.serialize(serializer)
}

/// The votes of a scene that ended because its page disconnected, kept in case the page reconnects.
pub(crate) struct KeptVotes {
    pub(crate) votes: Poll,
    pub(crate) setup: Setup,
    pub(crate) owner: Owner,
    pub(crate) ended_at: Instant,
}

impl KeptVotes {
    /// Returns the votes with which the next scene begins: none, unless the same page repeats the same scene.
    pub(crate) fn for_next(mut self, setup: Setup, owner: &Owner, now: Instant) -> Poll {
        let is_repeated =
            setup == self.setup && owner.is_same_page(&self.owner) && now <= self.ended_at + KEPT_FOR;
        self.votes.is_closed = false;
        if is_repeated { self.votes } else { Poll::new(OPTIONS) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::stage::domain::pages::ForPage;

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
            let (mut votes, ended_at) = (Poll::new(OPTIONS), Instant::now());
            Vote { voter: "a".into(), guess: true }.add_to(&mut votes, ([10, 0, 0, 1], 1).into()).unwrap();
            votes.is_closed = true;
            let kept = KeptVotes { votes, setup: setup("none"), owner: owner("a"), ended_at };
            let next = kept.for_next(setup(protection), &owner(page), ended_at + periods * KEPT_FOR);
            assert_eq!((next.tally()[1], next.is_closed), (yes, false), "{page} {protection} {periods}");
        }
    }
}
