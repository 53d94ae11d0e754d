//! The audience's vote on a scene (two purchases that run step by step): will the presenter succeed in
//! selling a seat twice, or in charging twice?

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use buyers::scene::{Challenge, Scene, Setup, Votes};
use serde::Deserialize;
use service_core::problem::Problem;
use utoipa::ToSchema;

use crate::stage::domain::ballots::VOTER_LEN_MAX;
use crate::stage::domain::pages::Owner;
use crate::stage::domain::poll::Poll;
use crate::stage::domain::question::PollResult;

/// How long votes are kept. The web page `/explore` has the same page id in every talk, so only the elapsed
/// time distinguishes a reconnect from the next talk.
const SAVED_VOTES_TTL: Duration = Duration::from_mins(5);

// A vote is stored as a poll with these two options.
const NO: usize = 0;
const YES: usize = 1;
const OPTION_COUNT: usize = 2;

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

        let option = if self.guess { YES } else { NO };
        poll.answer(self.voter, option, from, "the result is known")
    }
}

pub(crate) fn new_poll() -> Poll {
    Poll::new(OPTION_COUNT)
}

/// Closes the poll if the scene is decided, and copies its tally into the scene.
pub(crate) fn show(poll: &mut Poll, scene: &mut Scene) {
    poll.is_closed = scene.is_decided();
    let tally = poll.tally();
    scene.votes = Votes { yes: tally[YES], no: tally[NO], is_closed: poll.is_closed };
}

/// Returns the right answer. A scene that has sold nothing has none.
pub(crate) fn result(scene: &Scene) -> Option<PollResult> {
    let result = scene.result.as_ref().filter(|result| scene.has_vote && result.sold > 0)?;
    let damage = match scene.setup.challenge {
        Challenge::SellTwice => result.oversold,
        Challenge::PayTwice => result.double_charged,
    };
    Some(PollResult { id: scene.event_id.to_string(), right: if damage > 0 { 0 } else { 1 } })
}

/// The votes of a scene that ended because its page disconnected, kept in case the page reconnects.
pub(crate) struct SavedVotes {
    pub(crate) votes: Poll,
    pub(crate) setup: Setup,
    pub(crate) owner: Owner,
    pub(crate) ended_at: Instant,
}

impl SavedVotes {
    /// Returns the votes with which the next scene begins: none, unless the same page repeats the same scene.
    pub(crate) fn restore(mut self, setup: Setup, owner: &Owner, now: Instant) -> Poll {
        let is_repeated = setup == self.setup && owner.is_same_page(&self.owner);
        let has_expired = now > self.ended_at + SAVED_VOTES_TTL;
        if !is_repeated || has_expired {
            return new_poll();
        }

        self.votes.is_closed = false;
        self.votes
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
        // (the next scene's page, its protection, elapsed TTLs, expected yes votes)
        let cases = [
            ("a", "none", 1, 1), // the same scene, just in time
            ("b", "none", 1, 0), // another page
            ("a", "raft", 1, 0), // another setup
            ("a", "none", 2, 0), // too late
        ];
        for (page, protection, elapsed_ttls, expected_yes) in cases {
            let mut votes = Poll::new(OPTION_COUNT);
            let ended_at = Instant::now();
            Vote { voter: "a".into(), guess: true }.add_to(&mut votes, ([10, 0, 0, 1], 1).into()).unwrap();
            votes.is_closed = true;
            let saved = SavedVotes { votes, setup: setup("none"), owner: owner("a"), ended_at };

            let now = ended_at + elapsed_ttls * SAVED_VOTES_TTL;
            let restored = saved.restore(setup(protection), &owner(page), now);

            assert_eq!(restored.tally()[YES], expected_yes, "{page} {protection} {elapsed_ttls}");
            assert!(!restored.is_closed, "{page} {protection} {elapsed_ttls}");
        }
    }
}
