//! The audience: the phones that have joined, and the one poll that they answer.
//!
//! The presenter asks a question, closes it, and names the right option when the shop has shown it. Only then
//! does the view have the tally, so that no phone can follow the majority. A phone remembers its own answer
//! and compares it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use service_kit::Problem;

use super::ballots::{Ballots, VOTER_LEN_MAX};
use super::lab::LabView;
use super::pages::{Owner, Pages};
use super::poll::{Poll, closed};
use super::question::{AudienceView, ID_LEN_MAX, PollAnswer, PollView, Question, check_length};

/// How long a phone counts after its last request. A phone with a locked screen sends none.
const JOINED_FOR: Duration = Duration::from_secs(120);
/// The id prefix of a lab's poll.
const LAB_PREFIX: &str = "lab-";
const TOO_LATE: &str = "this poll is closed or has ended";

#[derive(Default)]
pub(crate) struct Audience {
    /// When each phone was last seen.
    phones: Ballots<Instant>,
    current: Option<CurrentPoll>,
}

/// A question with its poll.
struct CurrentPoll {
    asked: Question,
    asked_at: DateTime<Utc>,
    poll: Poll,
    owner: Option<Owner>,
    /// Set when the owning page disconnects. It may reconnect and repeat the question, so the answers are
    /// kept.
    is_hidden: bool,
}

impl Audience {
    /// Registers a phone, whose request came from the address `from`.
    pub(crate) fn join(&mut self, phone: String, from: SocketAddr, now: Instant) -> Result<(), Problem> {
        check_length("/phone", &phone, VOTER_LEN_MAX)?;
        self.phones.add(phone, now, from);
        Ok(())
    }

    /// Updates the poll with this id, or starts a new one that replaces the current poll.
    pub(crate) fn ask(
        &mut self,
        asked: Question,
        owner: Option<Owner>,
        now: DateTime<Utc>,
    ) -> Result<(), Problem> {
        asked.check()?;
        let (mut poll, asked_at) = match self.current.take() {
            Some(before) if before.is_continued_by(&asked, owner.as_ref()) => (before.poll, before.asked_at),
            _ => (Poll::new(asked.options.len()), now),
        };
        poll.is_closed = !asked.is_open();
        self.current = Some(CurrentPoll { asked, asked_at, poll, owner, is_hidden: false });
        Ok(())
    }

    /// Counts an answer sent from the address `from`.
    pub(crate) fn answer(&mut self, answer: PollAnswer, from: SocketAddr) -> Result<(), Problem> {
        check_length("/poll", &answer.poll, ID_LEN_MAX)?;
        check_length("/phone", &answer.phone, VOTER_LEN_MAX)?;
        let current = self.current.as_mut().filter(|current| current.asked.id == answer.poll);
        current.ok_or_else(|| closed(TOO_LATE))?.poll.answer(answer.phone, answer.option, from, TOO_LATE)
    }

    pub(crate) fn end_poll(&mut self) {
        self.current = None;
    }

    /// Makes a lab's question the current poll. A lab whose texts exceed the poll limits gets none.
    pub(crate) fn follow(&mut self, lab: &LabView, now: DateTime<Utc>) {
        let mut asked = lab.poll(format!("{LAB_PREFIX}{}", now.timestamp_micros()));
        if let Some(before) = self.question_of_lab() {
            let runs_again = asked.is_open() && before.poll.is_closed;
            if before.asked.question == asked.question && !runs_again {
                asked.id.clone_from(&before.asked.id);
            }
        }
        if self.ask(asked, None, now).is_err() {
            self.end_poll();
        }
    }

    /// Closes the poll if it belongs to a lab. It stays, because the lab may still send its result.
    pub(crate) fn close_poll_of_lab(&mut self) {
        if let Some(current) = self.question_of_lab() {
            current.poll.is_closed = true;
        }
    }

    /// Forgets inactive phones, and hides the poll if its page has disconnected. Call it regularly.
    pub(crate) fn expire(&mut self, pages: &Pages, now: Instant) {
        self.phones.retain(|seen_at| now.saturating_duration_since(seen_at) <= JOINED_FOR);
        if let Some(CurrentPoll { owner: Some(owner), is_hidden, .. }) = &mut self.current {
            *is_hidden |= pages.has_left(owner, now);
        }
    }

    pub(crate) fn view(&self) -> AudienceView {
        let shown = self.current.as_ref().filter(|current| !current.is_hidden);
        AudienceView { phones: self.phones.len(), poll: shown.map(CurrentPoll::view) }
    }

    fn question_of_lab(&mut self) -> Option<&mut CurrentPoll> {
        self.current.as_mut().filter(|current| current.asked.id.starts_with(LAB_PREFIX))
    }
}

impl CurrentPoll {
    fn is_continued_by(&self, asked: &Question, owner: Option<&Owner>) -> bool {
        let is_other_page = self.owner.as_ref().zip(owner).is_some_and(|(old, new)| !old.is_same_page(new));
        let is_new_talk = self.is_hidden && is_other_page;
        self.asked.id == asked.id && self.asked.options.len() == asked.options.len() && !is_new_talk
    }

    fn view(&self) -> PollView {
        let Question { id, question, options, right, why, .. } = self.asked.clone();
        let is_closed = self.poll.is_closed;
        let tally = self.poll.tally();
        let answered = tally.iter().sum();
        let tally = right.map(|_| tally);
        let why = why.filter(|why| is_closed && !why.is_empty());
        PollView { id, question, options, asked_at: self.asked_at, answered, is_closed, right, why, tally }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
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
                let CurrentPoll { asked, poll, .. } = audience.current.as_mut().unwrap();
                (poll.is_closed, asked.right) = (is_closed, right);

                audience.expire(&Pages::default(), Instant::now() + Duration::from_secs(3600));
                assert!(audience.view().poll.is_none());
                ask(&mut audience, Some(2), next_page);
                assert_eq!(audience.view().poll.unwrap().tally.unwrap(), [0, 0, kept], "{next_page:?}");
            }
        }
    }
}
