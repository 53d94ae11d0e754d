//! What runs in the background.

pub(crate) mod feed;
pub(crate) mod page_faults;
pub(crate) mod prober;
pub(crate) mod room;
pub(crate) mod rounds;
pub(crate) mod scenes;
