//! Under overload, the shop rejects requests quickly, and stays available.
//!
//! | file | what it tests |
//! |---|---|
//! | [`rush`] | admission queues under overload |
//! | [`lock_timeout`] | lock wait timeouts under overload |
//! | [`noisy_neighbours`] | one buyer's requests neither block others nor leave state behind |

mod lock_timeout;
mod noisy_neighbours;
mod rush;
