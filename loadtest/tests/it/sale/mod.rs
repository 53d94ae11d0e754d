//! `loadtest sale`: what it tests, and what it shows meanwhile.

mod contest;
mod double_clicks;
mod ending;
mod strict;
mod watching;
