//! The strategies as a service uses them.

mod cluster;
mod cluster_check;
mod contract;
mod fence;
mod local;
mod lock_delay;
mod logins;
mod reconnecting;
mod servers;
mod stalls;
mod unavailable;
mod wait_times;
