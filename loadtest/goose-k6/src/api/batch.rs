//! Runs the requests of `http.batch` within the limits `batch` and `batchPerHost`.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::Hash;

use rquickjs::Result;

use crate::limits;
use crate::transfer::{Params, Transfer};
use crate::vu::Vu;

/// Runs the keyed requests of a batch. Returns them in order of completion.
pub(super) fn run(vu: &Vu, requests: Vec<(String, Params)>) -> Result<Vec<(String, Transfer)>> {
    let options = &vu.test.options().http;
    // Requests tagged `together` must be sent at once, so `batch` and `batchPerHost` do not apply.
    let (together, limited): (Vec<_>, Vec<_>) =
        requests.into_iter().partition(|(_, params)| params.meeting_point().is_some());
    let mut together = together.into_iter();
    let limited = limited.into_iter().map(|(key, params)| (host(&params.url), (key, params)));
    let mut queue = HostQueue::new(limited, options.batch_per_host);

    let start = |(key, params)| (key, Transfer::start(&vu.test, &vu.outbox, params));
    let mut in_flight = Vec::new();
    let mut finished = Vec::new();
    loop {
        in_flight.extend(queue.by_ref().take(options.batch.saturating_sub(in_flight.len())).map(start));
        let room = limits::PENDING_EVENTS.saturating_sub(in_flight.len());
        in_flight.extend(together.by_ref().take(room).map(start));
        if in_flight.is_empty() {
            return Ok(finished);
        }

        let finished_before = finished.len();
        let wait_result = vu.wait(None, || {
            finished.extend(in_flight.extract_if(.., |(_, transfer)| transfer.advance(&vu.test)));
            finished.len() > finished_before
        });
        if let Err(interrupted) = wait_result {
            for (_, transfer) in in_flight {
                transfer.cancel(&vu.test);
            }
            return Err(interrupted.into());
        }
        for (_, transfer) in &finished[finished_before..] {
            if transfer.params.meeting_point().is_none() {
                queue.release(&host(&transfer.first_url));
            }
        }
    }
}

/// Returns the `host:port` part of `scheme://host:port/path`.
fn host(url: &str) -> String {
    url.split('/').nth(2).unwrap_or_default().to_owned()
}

/// Yields requests in the script's order, but skips those whose host is at its limit. Each host has its own
/// queue, because searching one queue for a request that can start would take quadratic time.
struct HostQueue<H, R> {
    /// The requests that have one of their host's slots, by position in the batch.
    ready: BTreeMap<usize, R>,
    /// The other requests, with their positions.
    waiting: HashMap<H, VecDeque<(usize, R)>>,
}

impl<H: Eq + Hash, R> HostQueue<H, R> {
    fn new(requests: impl Iterator<Item = (H, R)>, slots_per_host: usize) -> Self {
        let mut waiting: HashMap<H, VecDeque<_>> = HashMap::new();
        for (position, (host, request)) in requests.enumerate() {
            waiting.entry(host).or_default().push_back((position, request));
        }
        let ready = waiting.values_mut().flat_map(|queue| queue.drain(..slots_per_host.min(queue.len())));
        Self { ready: ready.collect(), waiting }
    }

    /// Passes the slot of a finished request to the next request for its host.
    fn release(&mut self, host: &H) {
        self.ready.extend(self.waiting.get_mut(host).and_then(VecDeque::pop_front));
    }
}

impl<H, R> Iterator for HostQueue<H, R> {
    type Item = R;

    fn next(&mut self) -> Option<R> {
        self.ready.pop_first().map(|(_, request)| request)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::hash::Hasher;

    use super::*;

    #[test]
    fn requests_start_in_order_unless_their_host_is_at_its_limit() {
        let mut queue = HostQueue::new("aaabab".chars().zip(0..), 2);
        assert_eq!(Vec::from_iter(queue.by_ref().take(3)), [0, 1, 3]);

        queue.release(&'a');
        assert_eq!(Vec::from_iter(&mut queue), [2, 5]);
        queue.release(&'b');
        assert_eq!(queue.next(), None);
        queue.release(&'a');
        assert_eq!(queue.next(), Some(4));
    }

    /// A host that counts how often it is compared.
    #[derive(Clone, Copy, Eq)]
    struct Host<'a>(usize, &'a Cell<usize>);

    impl PartialEq for Host<'_> {
        fn eq(&self, other: &Self) -> bool {
            self.1.update(|comparisons| comparisons + 1);
            self.0 == other.0
        }
    }

    impl Hash for Host<'_> {
        fn hash<S: Hasher>(&self, state: &mut S) {
            self.0.hash(state);
        }
    }

    #[test]
    fn a_large_batch_needs_only_a_few_host_comparisons_per_request() {
        const REQUESTS: usize = 2000;
        for host_count in [1, 50, REQUESTS] {
            let comparisons = Cell::new(0);
            let hosts = (0..REQUESTS).map(|number| Host(number % host_count, &comparisons));
            let mut queue = HostQueue::new(hosts.map(|host| (host, host)), 6);

            let mut in_flight = VecDeque::from_iter(&mut queue);
            for _ in 0..REQUESTS {
                queue.release(&in_flight.pop_front().unwrap());
                in_flight.extend(&mut queue);
            }
            assert!(comparisons.get() < 20 * REQUESTS, "{host_count} hosts: {}", comparisons.get());
        }
    }
}
