//! The shop loses nothing when its processes, servers or payment gateway fail.
//!
//! | file | what it tests |
//! |---|---|
//! | [`crash`] | `kill -9` of everything in the middle of a burst |
//! | [`killed_checkout`] | checkout is killed after each step of a purchase |
//! | [`far_members`] | a sale while the embedded members are far apart, and their leader is killed |
//! | [`outages`] | Redis, etcd, Consul or PostgreSQL fails in the middle of a round |
//! | [`payments`] | a slow payment gateway, expired authorizations, and errors after a commit |
//! | [`without_faults`] | a healthy shop under light load gives no 503, and holds no election |

mod crash;
mod far_members;
mod killed_checkout;
mod outages;
mod payments;
mod without_faults;
