//! The rules of the stage (the box office's support for talks and workshops), without I/O.
//!
//! | module | what it is about |
//! |---|---|
//! | [`experiment`] | the verdict on a round, a scene or another experiment |
//! | [`votes`] | the guesses about a scene, in which the presenter runs two purchases step by step |
//! | [`round`] | a crowd of simulated buyers, and its result |
//! | [`room`], [`tally`] | an event that is sold to the phones, and its seats that were sold twice |
//! | [`audience`], [`question`] | the phones, and the presenter's question to them |
//! | [`poll`], [`ballots`] | their answers to that question, or to the question of a scene |
//! | [`lab`] | an experiment of the workshop, as the page shows it |
//! | [`sales`] | the latest purchases |
//! | [`pages`] | which browser tabs have the page open |

pub(crate) mod audience;
mod ballots;
pub(crate) mod experiment;
pub(crate) mod lab;
pub(crate) mod pages;
pub(crate) mod poll;
pub(crate) mod question;
pub(crate) mod room;
pub(crate) mod round;
pub(crate) mod sales;
pub(crate) mod tally;
pub(crate) mod votes;
