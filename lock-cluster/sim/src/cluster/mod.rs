//! The nodes under test: real consensus and real service, on a simulated disk and network.

mod agreement;
mod link;
mod member;
mod spares;
mod stream;

pub(crate) use agreement::Agreement;
pub(crate) use member::{Machine, Member};
