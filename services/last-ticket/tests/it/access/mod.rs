//! Access control: tokens, TLS, and what guests can reach.
//!
//! | file | what it tests |
//! |---|---|
//! | [`public_port`] | what other machines can do, route by route and all at once |
//! | [`presenter_link`] | the link that the box office prints |
//! | [`tunnel`] | the shop under another host name, with and without `--public-url` |
//! | [`secured_servers`] | servers with TLS and tokens, and passwords in URLs |
//! | [`lock_token`] | a lock cluster that requires a token |

mod lock_token;
mod presenter_link;
mod public_port;
mod secured_servers;
mod tunnel;
