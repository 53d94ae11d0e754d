//! What checkout does without a request.

pub mod captures;
pub(crate) mod overload;
pub mod recovery;
