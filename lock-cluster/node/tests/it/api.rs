//! Test support: a plain HTTP client that exposes raw statuses and bodies.
//!
//! A *problem* is a JSON error response, and its *slug*, such as `lock-held`, names the kind of error.

use std::assert_matches;
use std::time::{Duration, Instant};

use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use uuid::Uuid;

use crate::cluster::BEFORE_EXPIRY;

/// The pause between two passes over the nodes.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) retry_after: Option<String>,
    /// `Null` if the body is empty or is not JSON.
    pub(crate) body: Value,
}

impl Reply {
    /// The last segment of a problem's type; empty for other responses.
    pub(crate) fn slug(&self) -> &str {
        self.body["type"].as_str().and_then(|kind| kind.strip_prefix("/problems/")).unwrap_or_default()
    }

    /// Asserts the status, and returns the body.
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Value {
        assert_eq!(self.status.as_u16(), status, "{}", self.body);
        self.body
    }

    /// Asserts that the response is a well-formed problem with this status and slug, and returns the body.
    #[track_caller]
    pub(crate) fn expect_problem(self, status: u16, slug: &str) -> Value {
        assert_eq!(self.status.as_u16(), status, "{}", self.body);
        assert_eq!(self.slug(), slug, "{}", self.body);
        for field in ["title", "detail", "instance"] {
            assert!(self.body[field].is_string(), "a problem has a {field}: {}", self.body);
        }
        assert_eq!(self.body["status"], status);
        if status == 503 || status == 429 {
            assert!(self.retry_after.is_some(), "{status} comes with Retry-After: {}", self.body);
        }
        self.body
    }
}

/// A plain HTTP client that knows all nodes.
#[derive(Clone)]
pub(crate) struct Api {
    http: Client,
    urls: Vec<String>,
    /// Whether the cluster has only one member. It then holds no elections, so an unknown outcome fails the
    /// test unless the machine has stalled.
    pub(crate) is_lone_member: bool,
}

impl Api {
    pub(crate) fn new(urls: Vec<String>) -> Self {
        let http = Client::builder().no_proxy().build().expect("a client without TLS");
        Self { http, urls, is_lone_member: false }
    }

    /// Sends one request, without retries.
    pub(crate) async fn send_once(
        &self,
        method: Method,
        url: &str,
        body: Option<&Value>,
    ) -> reqwest::Result<Reply> {
        let mut request = self.http.request(method, url);
        if let Some(body) = body {
            request = request.json(body);
        }
        read_reply(request.send().await?).await
    }

    /// Tries all nodes until the leader responds. Transient errors are retried, because many tests provoke
    /// elections; see `is_lone_member` for the exception.
    pub(crate) async fn retry_at_leader(&self, method: Method, path: &str, body: Option<&Value>) -> Reply {
        // This loop avoids `eventually`, whose borrowing closure would keep the future from being spawned.
        let started = Instant::now();
        let stall_watch = testkit::StallWatch::start();
        loop {
            for url in &self.urls {
                let Ok(reply) = self.send_once(method.clone(), &format!("{url}{path}"), body).await else {
                    continue;
                };
                let is_transient =
                    matches!(reply.slug(), "not-leader" | "no-leader" | "outcome-unknown" | "shutting-down");
                if !is_transient {
                    return reply;
                }

                if self.is_lone_member && reply.slug() == "outcome-unknown" {
                    assert!(
                        stall_watch.excuses(&format!("{method} {path} has an unknown outcome")),
                        "{reply:?}"
                    );
                } else if reply.slug() != "not-leader" {
                    eprintln!("repeated, because {method} {url}{path} got {}", reply.slug());
                }
            }

            assert!(started.elapsed() < DEADLINE, "no node responds to {method} {path}");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.retry_at_leader(Method::GET, path, None).await
    }

    pub(crate) async fn open_session(&self, ttl: Duration) -> Session {
        let id = Uuid::new_v4();
        let body = json!({ "ttl_ms": ttl.as_millis() as u64, "label": "a test" });
        let reply = self.retry_at_leader(Method::PUT, &format!("/v1/sessions/{id}"), Some(&body)).await;
        // After an unknown outcome, `retry_at_leader` retries, and the session may be open already.
        assert_matches!(reply.status.as_u16(), 200 | 201, "{reply:?}");
        Session { api: self.clone(), id }
    }

    /// Sends a request with its path exactly as written, which URL libraries do not allow. Returns the status
    /// and the whole response, including its headers.
    pub(crate) async fn send_raw(&self, url: &str, method: &str, path: &str) -> (u16, String) {
        let addr = url.strip_prefix("http://").expect("a plain URL");
        let mut stream = TcpStream::connect(addr).await.expect("the node listens");
        let request = format!("{method} {path} HTTP/1.1\r\nhost: {addr}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("the write succeeds");

        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("the node responds");
        let status =
            response.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status line");
        (status, response)
    }
}

/// Reads a response, and asserts that an error has the content type of a problem.
async fn read_reply(response: reqwest::Response) -> reqwest::Result<Reply> {
    let status = response.status();
    let header =
        |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
    let retry_after = header("retry-after");
    let content_type = header("content-type");
    let bytes = response.bytes().await?;
    let body: Value = serde_json::from_slice(&bytes).unwrap_or(Value::Null);

    if status.is_client_error() || status.is_server_error() {
        assert_eq!(content_type.as_deref(), Some("application/problem+json"), "{status} {body}");
    }
    Ok(Reply { status, retry_after, body })
}

/// A session that the test drives request by request, without automatic keep-alives.
#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) api: Api,
    pub(crate) id: Uuid,
}

impl Session {
    pub(crate) fn path(&self) -> String {
        format!("/v1/sessions/{}", self.id)
    }

    pub(crate) fn acquire_body(acquire_id: u64, names: &[&str], wait_ms: u64) -> Value {
        json!({ "acquire_id": acquire_id, "names": names, "wait_ms": wait_ms })
    }

    pub(crate) async fn acquire(&self, acquire_id: u64, names: &[&str], wait_ms: u64) -> Reply {
        let body = Self::acquire_body(acquire_id, names, wait_ms);
        self.api.retry_at_leader(Method::POST, &format!("{}/acquisitions", self.path()), Some(&body)).await
    }

    /// Acquires the locks, asserts that they are granted, and returns the fencing token.
    pub(crate) async fn expect_grant(&self, acquire_id: u64, names: &[&str], wait_ms: u64) -> u64 {
        let body = self.acquire(acquire_id, names, wait_ms).await.expect(201);
        assert_eq!(body["acquire_id"], acquire_id);
        assert_eq!(body["names"], json!(names));
        body["fencing_token"].as_u64().expect("a token is a number")
    }

    pub(crate) async fn release(&self, acquire_id: u64) -> Reply {
        let path = format!("{}/acquisitions/{acquire_id}", self.path());
        self.api.retry_at_leader(Method::DELETE, &path, None).await
    }

    /// Renews the session. The cluster may then forget its responses up to the acquire id `acknowledged`.
    pub(crate) async fn keep_alive(&self, acknowledged: Option<u64>) -> Reply {
        let body = json!({ "acknowledged": acknowledged });
        self.api.retry_at_leader(Method::POST, &format!("{}/keep-alive", self.path()), Some(&body)).await
    }

    pub(crate) async fn close(&self) -> Reply {
        self.api.retry_at_leader(Method::DELETE, &self.path(), None).await
    }
}

/// How many acquires wait for a lock.
pub(crate) async fn waiter_count(api: &Api, name: &str) -> usize {
    let lock = api.get(&format!("/v1/locks/{name}")).await.expect(200);
    lock["waiters"].as_array().expect("a list").len()
}

/// Waits until exactly `count` acquires wait for a lock.
pub(crate) async fn until_waiters(api: &Api, name: &str, count: usize) {
    eventually(BEFORE_EXPIRY, &format!("{count} waiters for {name}"), async || {
        (waiter_count(api, name).await == count).then_some(())
    })
    .await;
}
