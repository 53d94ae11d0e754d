//! [`around`]: a tower layer that runs synchronous code before and after the handler.
//!
//! axum's `from_fn` can do the same. But for each request it clones all layers behind it, the handler and the
//! handler's state.

use std::task::{Context, Poll};

use axum::{extract::Request, response::Response};
use futures::{TryFutureExt as _, future::MapOk};
use tower::{Layer, Service, layer::layer_fn};

/// Calls `before` with each request. `before` returns a function, which is called with the response. If the
/// client disconnects first, that function is dropped without a call.
pub fn around<S, Before, After>(before: Before) -> impl Layer<S, Service = Around<S, Before>> + Clone
where
    Before: Fn(&mut Request) -> After + Clone,
{
    layer_fn(move |inner| Around { inner, before: before.clone() })
}

/// The service that [`around`] creates.
#[derive(Clone)]
pub struct Around<S, Before> {
    inner: S,
    before: Before,
}

impl<S, Before, After> Service<Request> for Around<S, Before>
where
    S: Service<Request, Response = Response>,
    Before: Fn(&mut Request) -> After,
    After: FnOnce(Response) -> Response,
{
    type Response = Response;
    type Error = S::Error;
    type Future = MapOk<S::Future, After>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        let after = (self.before)(&mut request);
        self.inner.call(request).map_ok(after)
    }
}
