//! The guesses of the audience: will the challenge succeed?

use std::collections::BTreeMap;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use service_kit::Problem;
use utoipa::ToSchema;

/// Phones that can vote on one scene.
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
    #[serde(skip)]
    by_voter: BTreeMap<String, bool>,
}

impl Votes {
    pub(crate) fn add(&mut self, Vote { voter, guess }: Vote) -> Result<(), Problem> {
        let closed = |why: String| Err(Problem::new(StatusCode::CONFLICT, "vote-closed").detail(why));
        if !(1..=VOTER_LEN_MAX).contains(&voter.chars().count()) {
            return Err(Problem::invalid("/voter", format!("a voter is 1 to {VOTER_LEN_MAX} characters")));
        }
        if self.is_closed {
            return closed("the result is known".to_owned());
        }
        if self.by_voter.len() >= VOTERS_MAX && !self.by_voter.contains_key(&voter) {
            return closed(format!("at most {VOTERS_MAX} phones can vote"));
        }
        self.by_voter.insert(voter, guess);
        self.yes = self.by_voter.values().filter(|&&guess| guess).count();
        self.no = self.by_voter.len() - self.yes;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_voter_counts_once_and_their_number_is_limited() {
        let mut votes = Votes::default();
        let mut vote = |voter: usize, guess| votes.add(Vote { voter: voter.to_string(), guess }).is_ok();
        assert!((0..VOTERS_MAX).all(|voter| vote(voter, false)));
        assert!(vote(0, true) && !vote(VOTERS_MAX, true));
        assert_eq!((votes.yes, votes.no), (1, VOTERS_MAX - 1));
    }
}
