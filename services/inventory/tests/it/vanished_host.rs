//! A PostgreSQL host that vanishes: its connections stay open, but it never responds.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use reqwest::Url;
use testkit::DEADLINE;
use ticketing_types::Strategy;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, sink};
use tokio::net::{TcpListener, TcpStream};

use crate::shop::{Shop, cart};

const POSTGRES_DEFAULT_PORT: u16 = 5432;
/// Matches `… read committed; set local …`, with which `row` and `advisory` begin their locking transaction.
const TRANSACTION_START: &str = "committed; set local";

/// Starts a proxy for the database, and returns its URL. In a locking transaction, the proxy stops forwarding
/// at the first statement that contains `trigger`.
async fn start_vanishing_proxy(trigger: &'static str, url: &str) -> io::Result<String> {
    let mut url = Url::parse(url).expect("a URL");
    let server_addrs = url.socket_addrs(|| Some(POSTGRES_DEFAULT_PORT))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    url.set_query(Some(&format!("host=127.0.0.1&port={}&sslmode=disable", listener.local_addr()?.port())));

    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&*server_addrs).await.expect("the server");
            tokio::spawn(relay(client, server, trigger));
        }
    });
    Ok(url.into())
}

/// Forwards one connection in both directions, until the client sends `trigger` after [`TRANSACTION_START`].
async fn relay(mut client: TcpStream, mut server: TcpStream, trigger: &str) -> io::Result<u64> {
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();

    let forward_until_trigger = async {
        let mut transcript = String::new();
        let mut buffer = Vec::new();
        while from_client.read_buf(&mut buffer).await? > 0 {
            transcript += &String::from_utf8_lossy(&buffer);
            if let Some((_, transaction)) = transcript.split_once(TRANSACTION_START)
                && transaction.contains(trigger)
            {
                return Ok(());
            }
            to_server.write_all(&buffer).await?;
            buffer.clear();
        }
        io::Result::Ok(())
    };
    tokio::select! {
        result = forward_until_trigger => result?,
        result = copy(&mut from_server, &mut to_client) => return result,
    }

    // The host has vanished: keep the connection open, and discard what the client sends.
    copy(&mut from_client, &mut sink()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn row_and_advisory_respond_with_503_if_the_host_vanishes_at_the_lock_the_read_or_the_write() {
    // Fragments of the SQL for the lock, the read and the write.
    let triggers = ["lock_timeout", "held_or_owned", "update event set available"];
    let cases =
        triggers.into_iter().flat_map(|trigger| [(Strategy::Row, trigger), (Strategy::Advisory, trigger)]);

    join_all(cases.map(async |(strategy, trigger)| {
        let Some(db) = testkit::postgres().await else { return };
        let url = start_vanishing_proxy(trigger, db.url()).await.expect("a relay");
        let shop = Shop::open_with(&db, 1, |config| {
            config.service.database_url.clone_from(&url);
            config.guard.lock_wait = Duration::from_secs(5);
        })
        .await;
        shop.create_event("gala", 1).await;

        // Send the request directly, because `Shop::place` would retry it.
        let request = shop.client.put(format!("{}/v1/holds/ann", shop.urls[0])).timeout(DEADLINE);
        let request = request.header("lock-strategy", strategy.name()).json(&cart("ann", &[("gala", 1)]));
        testkit::send(request).await.is(503);
        assert_eq!(shop.stock("gala").await.available, 1, "{strategy}, {trigger}");
    }))
    .await;
}
