//! The routes of the stage.

pub(crate) mod lab;
pub(crate) mod rounds;
pub(crate) mod scene;
pub(crate) mod stage;
pub(crate) mod stream;
