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

/// Starts a proxy for the database, and returns its URL. In a locking transaction, the proxy stops forwarding
/// at the first statement that contains `words`.
async fn vanishing_at(words: &'static str, url: &str) -> io::Result<String> {
    let mut url = Url::parse(url).expect("a URL");
    let (server, listener) = (url.socket_addrs(|| Some(5432))?, TcpListener::bind("127.0.0.1:0").await?);
    url.set_query(Some(&format!("host=127.0.0.1&port={}&sslmode=disable", listener.local_addr()?.port())));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, TcpStream::connect(&*server).await.expect("the server"), words));
        }
    });
    Ok(url.into())
}

async fn relay(mut client: TcpStream, mut server: TcpStream, words: &str) -> io::Result<u64> {
    let ((mut requests, mut client), (mut answers, mut server)) = (client.split(), server.split());
    let forward = async {
        let (mut sent, mut bytes) = (String::new(), Vec::new());
        while requests.read_buf(&mut bytes).await? > 0 {
            sent += &String::from_utf8_lossy(&bytes);
            if sent.split_once("committed; set local").is_some_and(|(_, since)| since.contains(words)) {
                return Ok(());
            }
            server.write_all(&bytes).await?;
            bytes.clear();
        }
        io::Result::Ok(())
    };
    tokio::select! {
        ended = forward => ended?,
        ended = copy(&mut answers, &mut client) => return ended,
    }
    copy(&mut requests, &mut sink()).await
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn row_and_advisory_answer_503_if_the_host_vanishes_at_the_lock_the_read_or_the_write() {
    let statements = ["lock_timeout", "held_or_owned", "update event set available"];
    let cases =
        statements.into_iter().flat_map(|words| [(Strategy::Row, words), (Strategy::Advisory, words)]);
    join_all(cases.map(async |(strategy, words)| {
        let Some(db) = testkit::postgres().await else { return };
        let url = vanishing_at(words, db.url()).await.expect("a relay");
        let shop = Shop::open_with(&db, 1, |config| {
            config.service.database_url.clone_from(&url);
            config.guard.lock_wait = Duration::from_secs(5);
        })
        .await;
        shop.event("gala", 1).await;
        // `place` would repeat the request.
        let hold = shop.client.put(format!("{}/v1/holds/ann", shop.urls[0])).timeout(DEADLINE);
        let hold = hold.header("lock-strategy", strategy.name()).json(&cart("ann", &[("gala", 1)]));
        testkit::send(hold).await.is(503);
        assert_eq!(shop.stock("gala").await.available, 1, "{strategy}, {words}");
    }))
    .await;
}
