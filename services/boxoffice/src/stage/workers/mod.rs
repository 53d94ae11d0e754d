//! The parts of the stage that call the services.

pub(crate) mod page_faults;
pub(crate) mod room;
pub(crate) mod rounds;
pub(crate) mod scenes;
