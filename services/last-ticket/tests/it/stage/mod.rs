//! The parts of the API that the talk's page uses.
//!
//! | file | what it tests |
//! |---|---|
//! | [`scene`] | two purchases that the presenter runs step by step |
//! | [`experiments`] | the verdict on purchases that come from phones or from the page |
//! | [`live_log`] | the members' Raft logs and quorum status, as served to the page |

pub(crate) mod experiments;
mod live_log;
pub(crate) mod scene;
