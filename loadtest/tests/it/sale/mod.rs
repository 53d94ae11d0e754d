//! `loadtest sale`: when it counts as a test, and what it shows during and after the run.

mod contention;
mod costs;
mod double_clicks;
mod live_progress;
mod strict;
mod summary;
