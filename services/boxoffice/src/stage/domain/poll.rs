//! A poll of a talk's audience: each phone chooses one option, and may change it until the poll is closed.
//!
//! The presenter's question (`POST /v1/poll/answers`) and the vote on a scene (`POST /v1/scene/votes`) each
//! have one. `audience.rs` and `scene/` decide when theirs closes, and when the phones may see the tally.

use std::net::SocketAddr;

use service_core::problem::Problem;
use ticketing_types::ProblemKind;

use super::ballots::Ballots;
use super::question::check_option;

/// The answers to one question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Poll {
    option_count: usize,
    /// The index of the option that each phone chose.
    answers: Ballots<usize>,
    pub(super) is_closed: bool,
}

impl Poll {
    pub(super) fn new(option_count: usize) -> Self {
        Self { option_count, answers: Ballots::default(), is_closed: false }
    }

    /// Counts an answer sent from the address `from`. A closed poll rejects it with `closed_message`.
    pub(super) fn answer(
        &mut self,
        phone: String,
        option: usize,
        from: SocketAddr,
        closed_message: &str,
    ) -> Result<(), Problem> {
        if self.is_closed {
            return Err(closed_error(closed_message));
        }
        check_option("/option", option, self.option_count)?;
        self.answers.add(phone, option, from);
        Ok(())
    }

    /// Returns the number of answers for each option.
    pub(super) fn tally(&self) -> Vec<usize> {
        (0..self.option_count).map(|option| self.answers.count(option)).collect()
    }
}

/// Returns the error for an answer that came too late.
pub(super) fn closed_error(detail: &str) -> Problem {
    ProblemKind::VoteClosed.problem().detail(detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::domain::ballots::VOTERS_MAX;

    /// Returns the address of one connection from the machine `10.0.0.<host>`.
    fn addr(host: u8, port: usize) -> SocketAddr {
        ([10, 0, 0, host], port as u16).into()
    }

    fn answer(poll: &mut Poll, phone: usize, option: usize, from: SocketAddr) {
        poll.answer(phone.to_string(), option, from, "").expect("open");
    }

    #[test]
    fn each_phone_counts_once_and_their_number_is_limited() {
        let mut poll = Poll::new(2);
        let from = addr(1, 1);
        for phone in 0..VOTERS_MAX {
            answer(&mut poll, phone, 1, from);
        }

        // A known phone changes its own answer.
        let known_phone = 7;
        answer(&mut poll, known_phone, 0, from);
        assert_eq!(poll.tally(), [1, VOTERS_MAX - 1]);

        // A new phone evicts an answer for the most frequent option.
        let new_phone = VOTERS_MAX;
        answer(&mut poll, new_phone, 0, from);
        assert_eq!(poll.tally(), [2, VOTERS_MAX - 2]);
    }

    #[test]
    fn behind_one_address_a_flood_replaces_neither_earlier_answers_nor_later_ones() {
        const HONEST_PHONES: usize = 40;
        const HONEST_OPTION: usize = 2;
        // 30 honest phones answer before the flood of invented ids, and the others after it.
        let flood = 30..VOTERS_MAX + 30;

        for flood_has_one_connection in [true, false] {
            let mut poll = Poll::new(3);
            for phone in 0..VOTERS_MAX + HONEST_PHONES {
                let own_connection = addr(1, phone);
                if !flood.contains(&phone) {
                    answer(&mut poll, phone, HONEST_OPTION, own_connection);
                } else if flood_has_one_connection {
                    answer(&mut poll, phone, phone % 2, addr(1, 9999));
                } else {
                    answer(&mut poll, phone, 0, own_connection);
                }
            }

            assert_eq!(poll.answers.len(), VOTERS_MAX);
            assert_eq!(poll.tally()[HONEST_OPTION], HONEST_PHONES);
        }
    }

    #[test]
    fn a_client_with_a_new_connection_for_each_answer_replaces_only_its_own() {
        let mut poll = Poll::new(2);
        for phone in 0..3 {
            answer(&mut poll, phone, 0, addr(1, 1));
        }

        // A second machine floods the poll with answers for the other option.
        for phone in 3..VOTERS_MAX + 10 {
            answer(&mut poll, phone, 1, addr(2, phone));
        }

        assert_eq!(poll.tally(), [3, VOTERS_MAX - 3]);
    }
}
