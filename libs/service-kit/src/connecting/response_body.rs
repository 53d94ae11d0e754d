//! Reads a response's body, up to a limit. reqwest's `bytes`, `text` and `json` have none, so a wrong URL or
//! a broken server could fill the memory. `.ci/lint` rejects them outside of tests.

use axum::body::HttpBody;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use kit_text::file::{KIB, MIB};
use serde::de::DeserializeOwned;

/// The limit of a call that sets no other, in bytes. The longest list of locks has about 3 MiB.
pub const LEN_MAX: usize = 4 * MIB;

/// Why a body was not read. In both cases, the server may have executed the request.
#[derive(Debug, thiserror::Error)]
pub enum BodyError<E = reqwest::Error> {
    /// The connection failed or timed out.
    #[error(transparent)]
    Transport(#[from] E),
    /// The rest of the body was not read.
    #[error(transparent)]
    TooLarge(TooLarge),
}

/// A body that is longer than this many bytes.
#[derive(Debug, Clone, Copy)]
pub struct TooLarge(pub usize);

impl std::fmt::Display for TooLarge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (unit_len, unit) = if self.0 >= MIB { (MIB, "MiB") } else { (KIB, "KiB") };
        write!(f, "the response exceeds the limit of {} {unit}", self.0 / unit_len)
    }
}

impl std::error::Error for TooLarge {}

/// Reads a body of at most `len_max` bytes.
pub async fn read(response: reqwest::Response, len_max: usize) -> Result<Bytes, BodyError> {
    collect(reqwest::Body::from(response), len_max).await
}

/// Reads a text of at most [`LEN_MAX`] bytes. Invalid UTF-8 is replaced.
pub async fn text(response: reqwest::Response) -> Result<String, BodyError> {
    Ok(String::from_utf8_lossy(&read(response, LEN_MAX).await?).into_owned())
}

/// Parses JSON of at most [`LEN_MAX`] bytes.
pub async fn json<T: DeserializeOwned>(response: reqwest::Response) -> anyhow::Result<T> {
    Ok(serde_json::from_slice(&read(response, LEN_MAX).await?)?)
}

/// Like [`read`], for any type of body.
pub(crate) async fn collect<B>(body: B, len_max: usize) -> Result<Bytes, BodyError<B::Error>>
where
    B: HttpBody<Error: std::error::Error + Send + Sync + 'static>,
{
    let too_large = BodyError::TooLarge(TooLarge(len_max));
    // `Content-Length` can save the download.
    if body.size_hint().lower() > len_max as u64 {
        return Err(too_large);
    }
    match Limited::new(body, len_max).collect().await {
        Ok(chunks) => Ok(chunks.to_bytes()),
        // `Limited` returns either the body's error or its own.
        Err(error) => Err(error.downcast().map_or(too_large, |error| BodyError::Transport(*error))),
    }
}
