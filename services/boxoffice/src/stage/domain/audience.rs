//! The audience of a talk: the phones that have joined, and the one poll that they answer.
//!
//! The presenter asks a question, closes it, and names the right option after the demonstration. Only then is
//! the tally published, so that no phone can follow the majority. Each phone checks its own answer locally.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use service_core::problem::Problem;
use timestamp::Timestamp;

use super::ballots::{Ballots, VOTER_LEN_MAX};
use super::lab::{LAB_PREFIX, LabView};
use super::pages::{Owner, Pages};
use super::poll::{Poll, closed_error};
use super::question::{AudienceView, ID_LEN_MAX, PollAnswer, PollResult, PollView, Question, check_length};

/// How long a phone counts after its last request. A phone with a locked screen sends none.
const PHONE_TTL: Duration = Duration::from_secs(120);
/// How many results are kept for phones that missed them: more than a whole workshop has.
const RESULTS_MAX: usize = 100;
const CLOSED_MESSAGE: &str = "this poll is closed or has ended";

/// The audience's state, which is kept only in memory.
#[derive(Default)]
pub(crate) struct Audience {
    /// When each phone was last seen.
    phones: Ballots<Instant>,
    current: Option<CurrentPoll>,
    /// Newest first. They outlast their polls, because a phone with a locked screen asks later.
    results: VecDeque<PollResult>,
}

/// The question that is being asked, and its answers.
struct CurrentPoll {
    question: Question,
    asked_at: Timestamp,
    poll: Poll,
    /// The page (browser tab) that asked the question, if any.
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
        question: Question,
        owner: Option<Owner>,
        now: Timestamp,
    ) -> Result<(), Problem> {
        question.validate()?;

        // A poll that reuses an id must not be judged, or given away, by the earlier poll's result.
        self.results.retain(|result| result.id != question.id);
        if let Some(right) = question.right {
            self.record(PollResult { id: question.id.clone(), right });
        }

        let (mut poll, asked_at) = match self.current.take() {
            Some(previous) if previous.is_continued_by(&question, owner.as_ref()) => {
                (previous.poll, previous.asked_at)
            }
            _ => (Poll::new(question.options.len()), now),
        };
        poll.is_closed = !question.is_open();
        self.current = Some(CurrentPoll { question, asked_at, poll, owner, is_hidden: false });
        Ok(())
    }

    /// Counts an answer sent from the address `from`.
    pub(crate) fn answer(&mut self, answer: PollAnswer, from: SocketAddr) -> Result<(), Problem> {
        check_length("/poll", &answer.poll, ID_LEN_MAX)?;
        check_length("/phone", &answer.phone, VOTER_LEN_MAX)?;

        match &mut self.current {
            Some(current) if current.question.id == answer.poll => {
                current.poll.answer(answer.phone, answer.option, from, CLOSED_MESSAGE)
            }
            _ => Err(closed_error(CLOSED_MESSAGE)),
        }
    }

    /// Keeps a result, unless it is already there.
    pub(crate) fn record(&mut self, result: PollResult) {
        if self.result_of(&result.id).is_none() {
            self.results.push_front(result);
            self.results.truncate(RESULTS_MAX);
        }
    }

    pub(crate) fn result_of(&self, id: &str) -> Option<PollResult> {
        self.results.iter().find(|result| result.id == id).cloned()
    }

    pub(crate) fn has_poll(&self) -> bool {
        self.current.is_some()
    }

    /// Whether the current poll is that of this lab.
    pub(crate) fn has_poll_of(&self, lab: &LabView) -> bool {
        self.current.as_ref().is_some_and(|current| Some(&current.question.id) == lab.poll_id().as_ref())
    }

    pub(crate) fn end_poll(&mut self) {
        self.current = None;
    }

    /// Makes a lab's question the current poll. A lab whose texts exceed the poll limits gets none.
    pub(crate) fn sync_with_lab(&mut self, lab: &LabView, now: Timestamp) {
        let new_id = || format!("{LAB_PREFIX}{}", now.unix_micros());
        let mut question = lab.to_question(lab.poll_id().unwrap_or_else(new_id));

        // A lab sends several updates per run. If they have no id, their text says which belong together.
        if lab.poll_id().is_none()
            && let Some(previous) = self.lab_poll()
        {
            let is_new_run = question.is_open() && previous.poll.is_closed;
            let has_same_text = previous.question.question == question.question;
            if has_same_text && !is_new_run {
                question.id.clone_from(&previous.question.id);
            }
        }

        if self.ask(question, None, now).is_err() {
            self.end_poll();
        }
    }

    /// Closes the poll if it belongs to a lab. It stays, because the lab may still send its result.
    pub(crate) fn close_lab_poll(&mut self) {
        if let Some(current) = self.lab_poll() {
            current.poll.is_closed = true;
        }
    }

    /// Forgets inactive phones, and hides the poll if its page has disconnected. Call it regularly.
    pub(crate) fn expire(&mut self, pages: &Pages, now: Instant) {
        self.phones.retain(|seen_at| now.saturating_duration_since(seen_at) <= PHONE_TTL);
        if let Some(CurrentPoll { owner: Some(owner), is_hidden, .. }) = &mut self.current {
            *is_hidden |= pages.has_left(owner, now);
        }
    }

    /// Returns what the phones and pages may see.
    pub(crate) fn view(&self) -> AudienceView {
        let visible = self.current.as_ref().filter(|current| !current.is_hidden);
        AudienceView { phones: self.phones.len(), poll: visible.map(CurrentPoll::view), result: None }
    }

    /// Returns the current poll, if it belongs to a lab.
    fn lab_poll(&mut self) -> Option<&mut CurrentPoll> {
        self.current.as_mut().filter(|current| current.question.id.starts_with(LAB_PREFIX))
    }
}

impl CurrentPoll {
    /// Whether `question` updates this poll and keeps its answers, instead of starting a new one.
    fn is_continued_by(&self, question: &Question, owner: Option<&Owner>) -> bool {
        let is_same_question =
            self.question.id == question.id && self.question.options.len() == question.options.len();
        let is_other_page = match (&self.owner, owner) {
            (Some(old), Some(new)) => !old.is_same_page(new),
            _ => false,
        };
        // The original page has disconnected, so another page that asks is giving the talk again.
        let is_new_talk = self.is_hidden && is_other_page;
        is_same_question && !is_new_talk
    }

    /// Withholds the explanation until the poll is closed, and the tally until the right option is known.
    fn view(&self) -> PollView {
        let Question { id, question, options, right, why, .. } = self.question.clone();
        let is_closed = self.poll.is_closed;
        let tally = self.poll.tally();
        PollView {
            id,
            question,
            options,
            asked_at: self.asked_at,
            answered: tally.iter().sum(),
            is_closed,
            right,
            why: why.filter(|why| is_closed && !why.is_empty()),
            tally: right.is_some().then_some(tally),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::stage::domain::pages::ForPage;

    /// Asks a fixed question with three options, on behalf of `page`.
    fn ask(audience: &mut Audience, right: Option<usize>, page: Option<&str>) {
        let question =
            json!({ "id": "sold", "question": "How many?", "options": ["9", "10", "11"], "right": right });
        let page: ForPage = from_value(json!({ "page": page })).unwrap();
        audience.ask(from_value(question).unwrap(), page.owner(), Timestamp::now()).unwrap();
    }

    #[test]
    fn a_phone_counts_once_and_until_two_minutes_after_its_last_request() {
        let mut audience = Audience::default();
        let start = Instant::now();
        for (phone, now) in [("a", start), ("b", start), ("a", start + PHONE_TTL)] {
            audience.join(phone.to_owned(), ([10, 0, 0, 1], 1).into(), now).unwrap();
        }

        // Phone "b" expires first, because "a" was seen again one TTL later.
        for (elapsed_ttls, phones) in [(1, 2), (2, 1), (3, 0)] {
            audience.expire(&Pages::default(), start + elapsed_ttls * PHONE_TTL);
            assert_eq!(audience.view().phones, phones);
        }
    }

    #[test]
    fn a_poll_ends_with_the_page_that_has_asked_it_last() {
        let mut audience = Audience::default();
        let pages = Pages::default();
        let _open = pages.open("open".to_owned());

        for (page, is_visible) in [(None, true), (Some("open"), true), (Some("closed"), false)] {
            ask(&mut audience, None, page);
            audience.expire(&pages, Instant::now() + Duration::from_secs(60));
            assert_eq!(audience.view().poll.is_some(), is_visible, "{page:?}");
        }
    }

    #[test]
    fn a_page_that_returns_finds_its_answers_and_another_page_begins_empty() {
        // The page disconnects while the poll is open, closed, or closed with its result.
        for (is_closed, right) in [(false, None), (true, None), (true, Some(2))] {
            for (next_page, kept_answers) in [(Some("talk"), 1), (None, 1), (Some("next-talk"), 0)] {
                let mut audience = Audience::default();
                ask(&mut audience, None, Some("talk"));
                let answer = PollAnswer { poll: "sold".to_owned(), phone: "a".to_owned(), option: 2 };
                audience.answer(answer, ([10, 0, 0, 1], 1).into()).unwrap();
                let CurrentPoll { question, poll, .. } = audience.current.as_mut().unwrap();
                poll.is_closed = is_closed;
                question.right = right;

                audience.expire(&Pages::default(), Instant::now() + Duration::from_secs(3600));
                assert!(audience.view().poll.is_none());

                ask(&mut audience, Some(2), next_page);
                assert_eq!(
                    audience.view().poll.unwrap().tally.unwrap(),
                    [0, 0, kept_answers],
                    "{next_page:?}"
                );
            }
        }
    }
}
