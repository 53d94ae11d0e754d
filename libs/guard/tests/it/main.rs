//! Integration tests for the locking strategies, through the API that the services use.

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
