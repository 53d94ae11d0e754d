//! The parts of the stage (the box office's support for talks and workshops) that call the services.

pub(crate) mod experiments;
pub(crate) mod page_faults;
pub(crate) mod room;
pub(crate) mod rounds;
mod sales;
pub(crate) mod scenes;
pub(crate) mod stock;
