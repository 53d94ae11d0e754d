//! [`SharedLookups`]: one DNS lookup for all connections that are opened at about the same time.
//!
//! A burst opens a connection for each buyer, and reqwest would look the same name up for each. Under Docker
//! so many lookups are slow, so the buyers would arrive one by one (decision 0029).

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::time::Instant;

/// How long a lookup is shared, from its start. Short, because a container that restarts can get another
/// address.
const LOOKUP_TTL: Duration = Duration::from_millis(250);

/// A lookup that several connections can await. Each gets a clone of the result, hence the `Arc`.
type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// The DNS resolver of one HTTP client.
#[derive(Default)]
pub(crate) struct SharedLookups {
    by_name: Mutex<HashMap<String, RecentLookup>>,
}

struct RecentLookup {
    started_at: Instant,
    lookup: Lookup,
}

impl SharedLookups {
    /// Returns the recent lookup of `name`, finished or not, or else a new one.
    fn get_or_start(&self, name: &str) -> Lookup {
        let mut by_name = self.by_name.lock();
        by_name.retain(|_, recent| recent.started_at.elapsed() < LOOKUP_TTL);

        let recent = by_name.entry(name.to_owned()).or_insert_with(|| RecentLookup {
            started_at: Instant::now(),
            lookup: system_lookup(name.to_owned()).boxed().shared(),
        });
        recent.lookup.clone()
    }
}

async fn system_lookup(name: String) -> Result<Vec<SocketAddr>, Arc<io::Error>> {
    // reqwest replaces the port 0 with that of the URL.
    Ok(tokio::net::lookup_host((name, 0)).await?.collect())
}

impl Resolve for SharedLookups {
    fn resolve(&self, name: Name) -> Resolving {
        let lookup = self.get_or_start(name.as_str());
        Box::pin(async move {
            let addresses = lookup.await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lookup_is_shared_for_its_name_and_for_a_short_time_also_if_it_never_ends() {
        let lookups = SharedLookups::default();
        let first = lookups.get_or_start("checkout-1");
        tokio::time::advance(LOOKUP_TTL / 2).await;
        assert!(lookups.get_or_start("checkout-1").ptr_eq(&first));
        assert!(!lookups.get_or_start("checkout-2").ptr_eq(&first));
        tokio::time::advance(LOOKUP_TTL / 2).await;
        assert!(!lookups.get_or_start("checkout-1").ptr_eq(&first));
    }

    #[tokio::test]
    async fn a_name_leads_to_the_port_of_its_url() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://localhost:{}/", listener.local_addr().expect("an address").port());
        tokio::select! {
            accepted = listener.accept() => drop(accepted.expect("a connection")),
            result = crate::connecting::client::http_client().get(url).send() => panic!("{result:?}"),
        }
    }
}
