//! The shop that a lab starts for itself.
//!
//! This crate does not depend on the services, and calls them only over HTTP. So the `last-ticket` binary,
//! which links them, passes in a [`StartShop`] function.

use std::path::PathBuf;

use futures::future::BoxFuture;

/// Starts a shop on free ports, with its data in this folder, and waits until it can sell.
pub type StartShop = fn(PathBuf) -> BoxFuture<'static, anyhow::Result<Box<dyn OwnShop>>>;

/// A running shop that belongs to one lab.
pub trait OwnShop: Send + Sync {
    /// Returns the base URL of its box office.
    fn box_office(&self) -> String;

    /// Returns the flags with which `last-ticket checkout` becomes one more instance of this shop.
    fn checkout_flags(&self) -> Vec<String>;

    /// Stops all its parts.
    fn stop(self: Box<Self>) -> BoxFuture<'static, anyhow::Result<()>>;
}
