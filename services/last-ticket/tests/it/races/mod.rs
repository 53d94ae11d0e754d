//! Concurrent buyers get each seat once, and pay once.
//!
//! | file | what it tests |
//! |---|---|
//! | [`oversell`] | the same burst, with correct and incorrect strategies |
//! | [`last_ticket`] | one seat and fifty buyers, again and again |
//! | [`mixed_strategies`] | buyers with different strategies on one event |
//! | [`retry_storm`] | the same purchase several times under one key |
//! | [`three_locks`] | what the locks of checkout, inventory and billing prevent, each by itself |
//! | [`paused_holder`] | a lock holder that is paused for longer than its session TTL |
//! | [`resale`] | events that sell the seats of cancelled purchases again |

pub(crate) mod last_ticket;
mod mixed_strategies;
pub(crate) mod oversell;
mod paused_holder;
mod resale;
pub(crate) mod retry_storm;
mod three_locks;
