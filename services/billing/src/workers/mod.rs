//! What billing does without a request.

pub(crate) mod reconciler;
