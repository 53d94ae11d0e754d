//! A server whose responses are larger than a client should read.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, repeat, sink};
use tokio::net::TcpListener;

/// Finite, so that a client without a limit fails its test instead of filling the memory.
const BODY_LEN: u64 = 32 << 20;

/// Returns the URL of a server that responds to everything with `status` and 32 MiB of spaces. It announces
/// no length, so a client must count the bytes.
pub async fn oversized_server(status: u16) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            tokio::spawn(async move {
                // An HTTP client rejects a response that comes before its request.
                client.read_u8().await?;
                let head = format!("HTTP/1.1 {status} Oversized\r\n\r\n");
                copy(&mut head.as_bytes().chain(repeat(b' ').take(BODY_LEN)), &mut client).await?;
                client.shutdown().await?;
                // Closing with an unread request would reset the connection.
                copy(&mut client, &mut sink()).await
            });
        }
    });
    url
}
