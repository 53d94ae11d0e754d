//! `GET /v1/stream`: sends live updates to a page (a browser tab) as server-sent events.
//!
//! | event | data |
//! |---|---|
//! | `alive` | the time in seconds since 1970, once per second |
//! | `topology` | instances and lock cluster, as in `/v1/topology` |
//! | `locks` | the locks with the longest queues |
//! | `stock` | the watched event (`?event_id=`), as in `/v1/events/{id}` |
//! | `lab` | the lab that runs in a terminal, as in `PUT /v1/lab`; `null` after a new round |
//! | `cleared` | when the stage was last cleared |
//! | `scene` | the two purchases that run step by step, as in `/v1/scene` |
//! | `audience` | the number of phones and their poll, as in `/v1/audience` |
//! | `round` | the newest round with its progress |
//! | `sales` | the sales since the last message; the first message has those that the box office still knows |
//!
//! A shared *feed* (`stage/feed.rs`) looks for changes four times per second, and broadcasts them to all
//! streams. The streams of one event also share its stock (`stage/workers/stock.rs`).

use std::future::ready;

use axum::extract::State;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::{Stream, StreamExt as _, stream};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::ApiQuery;
use ticketing_types::EventId;
use tokio::time::sleep;
use utoipa::IntoParams;

use crate::domain::wait::Wait;
use crate::stage::feed::{self, LastSent};
use crate::stage::state::Stage;

/// What to watch.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct StreamQuery {
    /// The event whose stock is sent; without it, no stock is sent.
    #[param(example = "example-gala")]
    event_id: Option<EventId>,
    /// Close the stream after this time, at most `2m`, for clients that show only complete responses.
    #[param(example = "1s")]
    end_after: Option<Wait>,
    /// A page's id. Its faults, scene and poll last as long as it has an open stream.
    #[param(example = "")]
    page: Option<String>,
}

/// Stream live updates (server-sent events).
///
/// Sends `topology`, `locks`, `stock`, `lab`, `cleared`, `scene`, `audience` and `round` whenever they
/// change, `sales` for new sales, and an `alive` heartbeat every second.
#[utoipa::path(
    get, path = "/v1/stream", tag = "page", params(StreamQuery),
    responses(
        (
            status = 200,
            content_type = "text/event-stream",
            description = "The current state, followed by updates"
        ),
    )
)]
pub(super) async fn stream(
    State(stage): State<Stage>,
    ApiQuery(StreamQuery { event_id, end_after, page }): ApiQuery<StreamQuery>,
) -> Result<impl IntoResponse, Problem> {
    // If all slots are in use, this evicts the oldest stream, whose page then reconnects.
    let slot = stage.streams.take().expect("a stream is never marked as busy");
    let shutdown = stage.app.shutdown.clone();
    let page = page.map(|page| stage.pages.open(page));
    // The prober reads the locks only while they have a subscriber.
    let locks = stage.app.locks.subscribe();

    // Subscribe before building the initial messages, so that no change is missed. The page ignores duplicate
    // sales.
    let feed = stage.feed.subscribe();
    let initial_batch = feed::changes(&stage, &mut LastSent::default());
    // A page that is too slow loses messages. Then its stream ends, and it connects again.
    let later_batches = stream::unfold(feed, async |mut feed| {
        let batch = feed.recv().await.ok()?;
        Some((batch, feed))
    });
    let feed_events = stream::iter([initial_batch]).chain(later_batches).flat_map(stream::iter);
    let stock = event_id.map(|event_id| stage.stock.watch(&stage.app, event_id));
    let stock_events = stream::iter(stock).flatten().map(|json| Event::default().event("stock").data(json));

    // The stream also ends with the box office; otherwise it would delay the shutdown.
    let end = async move {
        // Keep the lock subscription and the page's registration for as long as the stream is open.
        let _guards = (locks, page);
        let Wait(time_limit) = end_after.unwrap_or_default();
        tokio::select! {
            () = sleep(time_limit), if end_after.is_some() => {}
            () = slot.lost() => {}
            () = shutdown.cancelled() => {}
        }
    };

    let events = merge_until_feed_ends(feed_events, stock_events).map(Ok::<_, !>);
    // `x-accel-buffering` tells a reverse proxy such as nginx not to buffer the events.
    let headers = [("cache-control", "no-store"), ("x-accel-buffering", "no")];
    Ok((headers, Sse::new(events.take_until(Box::pin(end))).keep_alive(KeepAlive::default())))
}

/// Merges both streams, but ends with `feed`. The stock is polled forever, so it would otherwise keep a page
/// connected that receives nothing else.
fn merge_until_feed_ends<T>(
    feed: impl Stream<Item = T>,
    stock: impl Stream<Item = T>,
) -> impl Stream<Item = T> {
    // `None` marks the end of the feed.
    let feed = feed.map(Some).chain(stream::iter([None]));
    let merged = stream::select(feed, stock.map(Some));
    merged.take_while(|item| ready(item.is_some())).filter_map(ready)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_stream_ends_with_the_feed_although_the_stock_is_still_polled() {
        let feed = stream::iter(["alive", "sales"]);
        let stock = stream::iter(["stock"]).chain(stream::pending());

        let events: Option<Vec<_>> = merge_until_feed_ends(feed, stock).collect().now_or_never();

        assert_eq!(events, Some(vec!["alive", "stock", "sales"]));
    }
}
