//! The audience: the phones that have joined, and the one poll that they answer.
//!
//! The presenter asks a question, closes it, and names the right option when the shop has shown it. Only then does the view have
//! the tally, so that no phone can follow the majority. A phone remembers its own answer and compares it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use service_kit::Problem;

use super::ballots::{Ballots, VOTER_LEN_MAX, closed};
use super::lab::LabView;
use super::pages::{Owner, Pages};
use super::poll::{AudienceView, ID_LEN_MAX, PollAnswer, PollView, Question, check_length};

/// How long a phone counts after its last request. A phone with a locked screen sends none.
const JOINED_FOR: Duration = Duration::from_secs(120);
/// How the id of a lab's poll begins.
const LAB: &str = "lab-";

#[derive(Default)]
pub(crate) struct Audience {
    /// When each phone was last seen.
    phones: Ballots<Instant>,
    poll: Option<Poll>,
}

struct Poll {
    asked: Question,
    asked_at: DateTime<Utc>,
    answers: Ballots<usize>,
    owner: Option<Owner>,
    /// Set when its page has left. That page may only have lost its connection, so the answers stay until it repeats the question.
    is_hidden: bool,
}

impl Audience {
    /// Counts a phone that has called on the connection `from`.
    pub(crate) fn join(&mut self, phone: String, from: SocketAddr, now: Instant) -> Result<(), Problem> {
        check_length("/phone", &phone, VOTER_LEN_MAX)?;
        self.phones.add(phone, now, from);
        Ok(())
    }

    /// Changes the poll with this id, or starts it in place of the one before.
    pub(crate) fn ask(
        &mut self,
        asked: Question,
        owner: Option<Owner>,
        now: DateTime<Utc>,
    ) -> Result<(), Problem> {
        asked.check()?;
        self.poll = Some(match self.poll.take() {
            Some(poll) if poll.is_continued_by(&asked, owner.as_ref()) => {
                Poll { asked, owner, is_hidden: false, ..poll }
            }
            _ => Poll { asked, owner, asked_at: now, answers: Ballots::default(), is_hidden: false },
        });
        Ok(())
    }

    /// Counts an answer that has arrived on the connection `from`.
    pub(crate) fn answer(&mut self, answer: PollAnswer, from: SocketAddr) -> Result<(), Problem> {
        check_length("/poll", &answer.poll, ID_LEN_MAX)?;
        check_length("/phone", &answer.phone, VOTER_LEN_MAX)?;
        let open = self.poll.as_mut().filter(|poll| poll.asked.id == answer.poll && poll.asked.is_open());
        let poll = open.ok_or_else(|| closed("this poll is closed or has ended"))?;
        poll.asked.check_option("/option", answer.option)?;
        poll.answers.add(answer.phone, answer.option, from);
        Ok(())
    }

    pub(crate) fn end_poll(&mut self) {
        self.poll = None;
    }

    /// Makes the question of a lab the poll. A lab whose texts do not fit a poll has none.
    pub(crate) fn follow(&mut self, lab: &LabView, now: DateTime<Utc>) {
        let mut asked = lab.poll(format!("{LAB}{}", now.timestamp_micros()));
        if let Some(before) = self.question_of_lab() {
            let runs_again = asked.is_open() && !before.is_open();
            if before.question == asked.question && !runs_again {
                asked.id.clone_from(&before.id);
            }
        }
        if self.ask(asked, None, now).is_err() {
            self.end_poll();
        }
    }

    /// Closes the poll if it belongs to a lab. It stays, because the lab may still send its result.
    pub(crate) fn close_poll_of_lab(&mut self) {
        if let Some(asked) = self.question_of_lab() {
            asked.is_closed = true;
        }
    }

    /// Forgets the phones that have left, and hides the poll of a page that has left. Call it regularly.
    pub(crate) fn expire(&mut self, pages: &Pages, now: Instant) {
        self.phones.retain(|seen_at| now.saturating_duration_since(seen_at) <= JOINED_FOR);
        if let Some(Poll { owner: Some(owner), is_hidden, .. }) = &mut self.poll {
            *is_hidden |= pages.has_left(owner, now);
        }
    }

    pub(crate) fn view(&self) -> AudienceView {
        let shown = self.poll.as_ref().filter(|poll| !poll.is_hidden);
        AudienceView { phones: self.phones.len(), poll: shown.map(Poll::view) }
    }

    fn question_of_lab(&mut self) -> Option<&mut Question> {
        self.poll.as_mut().map(|poll| &mut poll.asked).filter(|asked| asked.id.starts_with(LAB))
    }
}

impl Poll {
    fn is_continued_by(&self, asked: &Question, owner: Option<&Owner>) -> bool {
        let is_other_page = self.owner.as_ref().zip(owner).is_some_and(|(old, new)| !old.is_same_page(new));
        let is_new_talk = self.is_hidden && is_other_page;
        self.asked.id == asked.id && self.asked.options.len() == asked.options.len() && !is_new_talk
    }

    fn view(&self) -> PollView {
        let Question { id, question, options, right, why, .. } = self.asked.clone();
        let (is_closed, answered) = (!self.asked.is_open(), self.answers.len());
        let tally = right.map(|_| (0..options.len()).map(|option| self.answers.count(option)).collect());
        let why = why.filter(|why| is_closed && !why.is_empty());
        PollView { id, question, options, asked_at: self.asked_at, answered, is_closed, right, why, tally }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::stage::domain::ballots::VOTERS_MAX;
    use crate::stage::domain::pages::ForPage;

    fn ask(audience: &mut Audience, right: Option<usize>, page: Option<&str>) {
        let asked =
            json!({ "id": "sold", "question": "How many?", "options": ["9", "10", "11"], "right": right });
        let page: ForPage = from_value(json!({ "page": page })).unwrap();
        audience.ask(from_value(asked).unwrap(), page.owner(), Utc::now()).unwrap();
    }

    #[test]
    fn a_phone_counts_once_and_until_two_minutes_after_its_last_request() {
        let (mut audience, start) = (Audience::default(), Instant::now());
        for (phone, now) in [("a", start), ("b", start), ("a", start + JOINED_FOR)] {
            audience.join(phone.to_owned(), ([10, 0, 0, 1], 1).into(), now).unwrap();
        }
        for (periods, phones) in [(1, 2), (2, 1), (3, 0)] {
            audience.expire(&Pages::default(), start + periods * JOINED_FOR);
            assert_eq!(audience.view().phones, phones);
        }
    }

    #[test]
    fn a_poll_ends_with_the_page_that_has_asked_it_last() {
        let (mut audience, pages) = (Audience::default(), Pages::default());
        let _open = pages.open("open".to_owned());
        for (page, stays) in [(None, true), (Some("open"), true), (Some("closed"), false)] {
            ask(&mut audience, None, page);
            audience.expire(&pages, Instant::now() + Duration::from_secs(60));
            assert_eq!(audience.view().poll.is_some(), stays, "{page:?}");
        }
    }

    #[test]
    fn a_page_that_returns_finds_its_answers_and_another_page_begins_empty() {
        for (is_closed, right) in [(false, None), (true, None), (true, Some(2))] {
            for (next_page, kept) in [(Some("talk"), 1), (None, 1), (Some("next-talk"), 0)] {
                let mut audience = Audience::default();
                ask(&mut audience, None, Some("talk"));
                let answer = PollAnswer { poll: "sold".to_owned(), phone: "a".to_owned(), option: 2 };
                audience.answer(answer, ([10, 0, 0, 1], 1).into()).unwrap();
                let asked = &mut audience.poll.as_mut().unwrap().asked;
                (asked.is_closed, asked.right) = (is_closed, right);

                audience.expire(&Pages::default(), Instant::now() + Duration::from_secs(3600));
                assert!(audience.view().poll.is_none());
                ask(&mut audience, Some(2), next_page);
                assert_eq!(audience.view().poll.unwrap().tally.unwrap(), [0, 0, kept], "{next_page:?}");
            }
        }
    }

    #[test]
    fn a_client_with_many_names_displaces_neither_earlier_answers_nor_later_ones() {
        let mut audience = Audience::default();
        ask(&mut audience, None, None);
        for phone in 0..VOTERS_MAX + 40 {
            let is_flood = (30..VOTERS_MAX + 30).contains(&phone);
            let (option, port) = if is_flood { (phone % 2, 9999) } else { (2, phone as u16) };
            let answer = PollAnswer { poll: "sold".to_owned(), phone: phone.to_string(), option };
            audience.answer(answer, ([10, 0, 0, 1], port).into()).unwrap();
        }
        ask(&mut audience, Some(2), None);
        let poll = audience.view().poll.unwrap();
        assert_eq!((poll.answered, poll.tally.unwrap()[2]), (VOTERS_MAX, 40));
    }
}
