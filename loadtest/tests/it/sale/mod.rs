//! `loadtest sale`: what it tests, and what it shows meanwhile.

mod contention;
mod double_clicks;
mod live_progress;
mod strict;
mod summary;
