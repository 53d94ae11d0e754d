//! The parts of the API that the talk's page uses.
//!
//! | file | what it tests |
//! |---|---|
//! | [`scene`] | two purchases that the presenter runs step by step |
//! | [`live_log`] | the members' Raft logs and quorum status, as served to the page |

mod live_log;
pub(crate) mod scene;
