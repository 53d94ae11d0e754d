//! What requests and errors mean in all services, without a server or a client. The shop's types and its
//! database crate need only this, and `service-kit` adds the network.
//!
//! | module | what it holds |
//! |---|---|
//! | [`problem`] | error responses (RFC 9457), and whether their request was done |
//! | [`retries`] | exponential backoff with jitter |
//! | [`headers`], [`trace_context`] | the parsing of request headers |
//! | [`faults`], [`fault_syntax`] | fault injection at named points |
//! | [`breakpoints`] | running a request step by step |
//! | [`log_rules`] | a program's log targets and their rate limits |

pub mod breakpoints;
pub mod fault_syntax;
pub mod faults;
pub mod headers;
pub mod log_rules;
pub mod problem;
pub mod retries;
pub mod trace_context;
