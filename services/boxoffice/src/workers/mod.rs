//! The box office's background tasks. Those for talks and workshops are in `stage/workers`.

pub(crate) mod prober;
