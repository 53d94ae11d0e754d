//! Billing over HTTP, two instances over one database, with a real gateway behind it.

mod cards;
mod input;
mod lifecycle;
mod outcomes;
mod race;
mod reconciliation;
mod refunds;
mod support;
