//! Diagnoses a failed trace export.
//!
//! OpenTelemetry's sender says "network error" for each failure without an HTTP response. So this module
//! sends an export without spans to the same URL, and describes the error of that request.

use std::time::Duration;

use reqwest::{StatusCode, Url};

use crate::calling::http_client::causes;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The ports that OpenTelemetry defines for a collector.
const GRPC_PORT: u16 = 4317;
const HTTP_PORT: u16 = 4318;

/// Returns the cause of an export that failed with `error`, and the remedy if it is known.
pub(super) async fn diagnose(http: &reqwest::Client, url: &str, error: String) -> String {
    let probe = http.post(url).json(&serde_json::json!({ "resourceSpans": [] })).timeout(PROBE_TIMEOUT);
    let cause = match probe.send().await {
        Ok(response) if response.status() == StatusCode::NOT_FOUND => {
            format!("{error}; a collector accepts traces at /v1/traces on port {HTTP_PORT}")
        }
        Ok(_) => error,
        Err(error) => describe(error.without_url()),
    };

    let is_grpc_port = Url::parse(url).is_ok_and(|url| url.port() == Some(GRPC_PORT));
    if is_grpc_port {
        format!("{cause}; a collector's port {GRPC_PORT} is for gRPC, so use {HTTP_PORT}")
    } else {
        cause
    }
}

/// Describes a probe that got no HTTP response, with advice if the server speaks another protocol.
fn describe(error: reqwest::Error) -> String {
    let details = causes(&error);
    let is_protocol_error = !error.is_connect() && !error.is_timeout();
    if is_protocol_error {
        format!("the server does not speak HTTP/1, and may expect gRPC or https:// ({details})")
    } else if details.contains("corrupt message") {
        // This is rustls's message. We match the text because an `io::Error` hides the error from `source()`.
        format!("the server does not speak TLS, so begin the URL with http:// ({details})")
    } else {
        details
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server that sends these bytes to each client. Returns its address.
    async fn start_stub_server(bytes: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                _ = client.read(&mut [0; 1]).await;
                _ = client.write_all(bytes).await;
                _ = client.read_to_end(&mut Vec::new()).await;
            }
        });
        address
    }

    #[tokio::test]
    async fn each_usual_mistake_has_its_own_cause() {
        // A gRPC server begins with the SETTINGS frame of HTTP/2.
        let grpc = start_stub_server(b"\0\0\0\x04\0\0\0\0\0").await;
        let plain =
            start_stub_server(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
                .await;
        let closed = format!("127.0.0.1:{}", testkit::free_ports(1)[0]);

        for (url, expected) in [
            (format!("http://{closed}"), "Connection refused"),
            (format!("http://{grpc}"), "may expect gRPC"),
            (format!("https://{plain}"), "begin the URL with http://"),
            (format!("http://{plain}"), "at /v1/traces"),
        ] {
            let cause = testkit::repeat_until("the probe ends before its timeout", async || {
                let cause = diagnose(&crate::http_client(), &url, "network error".to_owned()).await;
                (!cause.contains("timed out")).then_some(cause)
            })
            .await;
            assert!(cause.contains(expected), "{url}: {cause}");
        }
    }
}
