//! The HTTP client of the trace export.

use std::sync::Arc;

use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use parking_lot::Mutex;

use crate::connecting::client::causes;

/// Keeps the cause of its last request's failure, which OpenTelemetry reports only as "network error".
#[derive(Debug, Clone)]
pub(super) struct Client {
    http: reqwest::Client,
    last_error: Arc<Mutex<Option<String>>>,
}

impl Client {
    pub(super) fn new() -> Self {
        Self { http: crate::connecting::client::http_client(), last_error: Arc::default() }
    }

    pub(super) fn take_error(&self) -> Option<String> {
        self.last_error.lock().take()
    }
}

#[async_trait::async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let result = self.http.send_bytes(request).await;
        // The error's own text only repeats the URL, which may contain a password.
        *self.last_error.lock() = result.as_ref().err().and_then(|error| error.source()).map(causes);
        result
    }
}
