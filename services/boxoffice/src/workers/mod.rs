//! Background tasks.

pub(crate) mod prober;
