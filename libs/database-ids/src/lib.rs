//! Keeps a shop from selling unless its four databases belong together (decision 0037).
//!
//! A database that is new beside the others has forgotten its sales, so a retry would be charged again, or a
//! seat sold again. So would two instances of one service on different databases. To detect both:
//!
//! 1. A migration gives each database a random id, such as `checkout-3f9a0c61d2e4b857`.
//! 2. At the first sale, each service stores the ids of its *partners*: the services that it calls, or that
//!    call it.
//! 3. Each call between services, and each response, has these ids in a header. [`Mismatch::find`] compares
//!    them.
//!
//! [`Partners`] does this for one instance. The front door compares the headers of all instances.

mod ids;
mod partners;

pub use ids::Mismatch;
pub use partners::Partners;
