//! A poll: each phone chooses one option, and may change its choice until the poll is closed.
//!
//! The presenter's question (`POST /v1/poll/answers`) and the vote on a scene (`POST /v1/scene/votes`) each
//! have one. They decide when it closes, and when the phones may see the tally.

use std::net::SocketAddr;

use service_kit::Problem;
use ticketing_types::ProblemKind;

use super::ballots::Ballots;
use super::question::check_option;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Poll {
    options: usize,
    answers: Ballots<usize>,
    pub(super) is_closed: bool,
}

impl Poll {
    pub(super) fn new(options: usize) -> Self {
        Self { options, answers: Ballots::default(), is_closed: false }
    }

    /// Counts an answer sent from the address `from`. A closed poll rejects it with the message `if_closed`.
    pub(super) fn answer(
        &mut self,
        phone: String,
        option: usize,
        from: SocketAddr,
        if_closed: &str,
    ) -> Result<(), Problem> {
        if self.is_closed {
            return Err(closed(if_closed));
        }
        check_option("/option", option, self.options)?;
        self.answers.add(phone, option, from);
        Ok(())
    }

    /// Returns the number of answers for each option.
    pub(super) fn tally(&self) -> Vec<usize> {
        (0..self.options).map(|option| self.answers.count(option)).collect()
    }
}

pub(super) fn closed(why: &str) -> Problem {
    ProblemKind::VoteClosed.problem().detail(why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::domain::ballots::VOTERS_MAX;

    fn answer(poll: &mut Poll, phone: usize, option: usize, host: u8, port: usize) {
        poll.answer(phone.to_string(), option, ([10, 0, 0, host], port as u16).into(), "").expect("open");
    }

    #[test]
    fn each_phone_counts_once_and_their_number_is_limited() {
        let mut poll = Poll::new(2);
        (0..VOTERS_MAX).for_each(|phone| answer(&mut poll, phone, 1, 1, 1));
        answer(&mut poll, 7, 0, 1, 1);
        assert_eq!(poll.tally(), [1, VOTERS_MAX - 1]);
        answer(&mut poll, VOTERS_MAX, 0, 1, 1);
        assert_eq!(poll.tally(), [2, VOTERS_MAX - 2]);
    }

    #[test]
    fn behind_one_address_a_flood_replaces_neither_earlier_answers_nor_later_ones() {
        for has_one_connection in [true, false] {
            let mut poll = Poll::new(3);
            for phone in 0..VOTERS_MAX + 40 {
                let flood = if has_one_connection { (phone % 2, 9999) } else { (0, phone) };
                let (option, port) = if (30..VOTERS_MAX + 30).contains(&phone) { flood } else { (2, phone) };
                answer(&mut poll, phone, option, 1, port);
            }
            assert_eq!((poll.answers.len(), poll.tally()[2]), (VOTERS_MAX, 40));
        }
    }

    #[test]
    fn a_client_with_a_new_connection_for_each_answer_replaces_only_its_own() {
        let mut poll = Poll::new(2);
        (0..3).for_each(|phone| answer(&mut poll, phone, 0, 1, 1));
        (3..VOTERS_MAX + 10).for_each(|phone| answer(&mut poll, phone, 1, 2, phone));
        assert_eq!(poll.tally(), [3, VOTERS_MAX - 3]);
    }
}
