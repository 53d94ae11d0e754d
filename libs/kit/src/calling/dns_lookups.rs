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
const SHARED_FOR: Duration = Duration::from_millis(250);

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// The recent lookups of one HTTP client, by name, and when each began.
#[derive(Default)]
pub(crate) struct SharedLookups(Mutex<HashMap<String, (Instant, Lookup)>>);

impl SharedLookups {
    fn join_or_begin(&self, name: &str) -> Lookup {
        let mut recent = self.0.lock();
        recent.retain(|_, (began, _)| began.elapsed() < SHARED_FOR);
        let begin = || (Instant::now(), ask_system(name.to_owned()).boxed().shared());
        recent.entry(name.to_owned()).or_insert_with(begin).1.clone()
    }
}

async fn ask_system(name: String) -> Result<Vec<SocketAddr>, Arc<io::Error>> {
    // reqwest replaces the port 0 with that of the URL.
    Ok(tokio::net::lookup_host((name, 0)).await?.collect())
}

impl Resolve for SharedLookups {
    fn resolve(&self, name: Name) -> Resolving {
        let lookup = self.join_or_begin(name.as_str());
        Box::pin(async move { Ok(Box::new(lookup.await?.into_iter()) as Addrs) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lookup_is_shared_for_its_name_and_for_a_short_time_also_if_it_never_ends() {
        let lookups = SharedLookups::default();
        let first = lookups.join_or_begin("checkout-1");
        tokio::time::advance(SHARED_FOR / 2).await;
        assert!(lookups.join_or_begin("checkout-1").ptr_eq(&first));
        assert!(!lookups.join_or_begin("checkout-2").ptr_eq(&first));
        tokio::time::advance(SHARED_FOR / 2).await;
        assert!(!lookups.join_or_begin("checkout-1").ptr_eq(&first));
    }

    #[tokio::test]
    async fn a_name_leads_to_the_port_of_its_url() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://localhost:{}/", listener.local_addr().expect("an address").port());
        tokio::select! {
            accepted = listener.accept() => drop(accepted.expect("a connection")),
            sent = crate::http_client().get(url).send() => panic!("{sent:?}"),
        }
    }
}
