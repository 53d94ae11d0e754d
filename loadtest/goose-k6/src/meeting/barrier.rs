//! [`Barrier`]: decides when to release one scenario's waiting requests. It reads no clock: callers pass the
//! time since the scenarios started.
//!
//! Requests with the same `together` tag form a group. It is released when no running virtual user (VU) can
//! still join it: each VU either waits in some group, or has run a whole iteration since this group began
//! to wait.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::Duration;

pub(super) struct Barrier<T> {
    vus: HashMap<usize, VuState>,
    /// The waiting groups, oldest first.
    groups: Vec<Group<T>>,
}

#[derive(Default)]
struct VuState {
    /// The start times of the VU's remaining active windows. It counts as running once the first has passed.
    starts: VecDeque<Duration>,
    /// The number of groups in which it waits.
    joined_groups: usize,
}

pub(super) struct Group<T> {
    pub(super) name: String,
    /// Pairs of VU id and request.
    pub(super) requests: Vec<(usize, T)>,
    created_at: Duration,
    /// The VUs that have a request in this group.
    waiting: HashSet<usize>,
    /// VUs not to wait for: those that ran a whole iteration without joining (they failed, or have other
    /// work), and arrival-rate VUs that started after the group.
    absent: HashSet<usize>,
}

impl<T> Default for Barrier<T> {
    fn default() -> Self {
        Self { vus: HashMap::new(), groups: Vec::new() }
    }
}

impl<T> Barrier<T> {
    /// Registers a VU as running from `start`. This uses the schedule, because the VU's thread may wake later
    /// than the others.
    pub(super) fn expect(&mut self, vu: usize, start: Duration) {
        self.vus.entry(vu).or_default().starts.push_back(start);
    }

    /// Registers a VU as running from now on. Existing groups do not wait for it, or a steady stream of
    /// arrivals would block them forever.
    pub(super) fn expect_in_new_groups(&mut self, vu: usize) {
        self.expect(vu, Duration::ZERO);
        for group in &mut self.groups {
            group.absent.insert(vu);
        }
    }

    /// Marks a VU as idle until its next start.
    pub(super) fn dismiss(&mut self, vu: usize) {
        self.vus.entry(vu).or_default().starts.pop_front();
    }

    /// Adds a VU's request to the group `name`, which is created if it is new.
    pub(super) fn arrive(&mut self, vu: usize, name: String, request: T, now: Duration) {
        let index = match self.groups.iter().position(|group| group.name == name) {
            Some(index) => index,
            None => {
                self.groups.push(Group {
                    name,
                    requests: Vec::new(),
                    created_at: now,
                    waiting: HashSet::new(),
                    absent: HashSet::new(),
                });
                self.groups.len() - 1
            }
        };

        self.groups[index].requests.push((vu, request));
        if self.groups[index].waiting.insert(vu) {
            self.vus.entry(vu).or_default().joined_groups += 1;
        }
    }

    /// Records the end of an iteration, and drops its requests that are still waiting.
    pub(super) fn end_iteration(&mut self, vu: usize, began: Duration) {
        for group in &mut self.groups {
            if group.waiting.remove(&vu) {
                group.requests.retain(|&(owner, _)| owner != vu);
                self.vus.entry(vu).or_default().joined_groups -= 1;
            }
            // An iteration that is older than the group may have passed this meeting point before the group
            // existed. The VU's next iteration could then still join, so keep waiting for it.
            if began >= group.created_at {
                group.absent.insert(vu);
            }
        }
        self.groups.retain(|group| !group.requests.is_empty());
    }

    /// Removes a group that no VU can still join. Of several, the largest goes first: its VUs may then join
    /// the others.
    pub(super) fn take_complete(&mut self, now: Duration) -> Option<Group<T>> {
        let is_complete = |group: &Group<T>| {
            self.vus.iter().all(|(vu, state)| {
                let is_running = state.starts.front().is_some_and(|&start| start <= now);
                !is_running || state.joined_groups > 0 || group.absent.contains(vu)
            })
        };

        // `max_by_key` returns the last of equal elements, so reversing lets the oldest group win a tie.
        let complete = self.groups.iter().enumerate().rev().filter(|(_, group)| is_complete(group));
        let (index, _) = complete.max_by_key(|(_, group)| group.waiting.len())?;
        Some(self.take(index))
    }

    /// Removes the oldest group if it has waited for at least `limit`.
    pub(super) fn take_timed_out(&mut self, now: Duration, limit: Duration) -> Option<Group<T>> {
        let oldest = self.groups.first()?;
        if oldest.created_at + limit <= now { Some(self.take(0)) } else { None }
    }

    fn take(&mut self, index: usize) -> Group<T> {
        let group = self.groups.remove(index);
        for &vu in &group.waiting {
            self.vus.entry(vu).or_default().joined_groups -= 1;
        }
        group
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Returns a barrier with VUs 1 to 3 running, where the given requests arrived after one second.
    fn three_vus(arrived: &[(usize, &str)]) -> Barrier<()> {
        let mut barrier = Barrier::default();
        for vu in 1..=3 {
            barrier.expect(vu, secs(0));
        }
        for &(vu, name) in arrived {
            barrier.arrive(vu, name.to_owned(), (), secs(1));
        }
        barrier
    }

    /// Releases a complete group, if there is one, and returns the VU of each of its requests.
    fn release(barrier: &mut Barrier<()>, now_s: u64) -> Option<Vec<usize>> {
        let group = barrier.take_complete(secs(now_s))?;
        Some(group.requests.iter().map(|&(vu, ())| vu).collect())
    }

    #[test]
    fn a_group_waits_for_each_running_vu_however_many_requests_it_has() {
        let mut barrier = three_vus(&[(1, "buy"), (1, "buy"), (2, "buy")]);
        assert_eq!(release(&mut barrier, 2), None);

        barrier.arrive(3, "buy".to_owned(), (), secs(2));
        assert_eq!(release(&mut barrier, 2), Some(vec![1, 1, 2, 3]));

        // The next request starts a new group.
        barrier.arrive(1, "buy".to_owned(), (), secs(3));
        assert_eq!(release(&mut barrier, 3), None);
    }

    #[test]
    fn an_idle_vu_is_awaited_only_after_its_next_start() {
        for (now_s, is_released) in [(4, true), (5, false)] {
            let mut barrier = three_vus(&[(1, "buy"), (2, "buy")]);
            barrier.expect(3, secs(5));
            barrier.dismiss(3);
            assert_eq!(release(&mut barrier, now_s).is_some(), is_released);
        }
    }

    #[test]
    fn a_vu_is_absent_only_after_a_whole_iteration() {
        let mut barrier = three_vus(&[(1, "buy"), (2, "buy")]);

        // This iteration began before the group existed, so it does not count.
        barrier.end_iteration(3, secs(0));
        assert_eq!(release(&mut barrier, 2), None);

        barrier.end_iteration(3, secs(2));
        assert_eq!(release(&mut barrier, 3), Some(vec![1, 2]));
    }

    #[test]
    fn a_vu_that_has_skipped_a_meeting_point_waits_for_the_others_at_the_next() {
        let mut barrier = three_vus(&[(3, "pay"), (1, "hold"), (2, "hold")]);
        assert_eq!(release(&mut barrier, 2), Some(vec![1, 2]));
        assert_eq!(release(&mut barrier, 2), None);
        for vu in 1..=2 {
            barrier.arrive(vu, "pay".to_owned(), (), secs(3));
        }
        assert_eq!(release(&mut barrier, 3), Some(vec![3, 1, 2]));
    }

    #[test]
    fn the_request_of_a_failed_iteration_is_dropped_and_its_vu_is_awaited_again() {
        let mut barrier = three_vus(&[(1, "buy"), (2, "buy")]);
        barrier.end_iteration(2, secs(0));
        barrier.arrive(3, "buy".to_owned(), (), secs(2));
        assert_eq!(release(&mut barrier, 2), None);

        barrier.dismiss(2);
        assert_eq!(release(&mut barrier, 2), Some(vec![1, 3]));
    }

    #[test]
    fn a_group_waits_only_for_the_arrivals_before_it() {
        let mut barrier = Barrier::default();
        for vu in 1..=2 {
            barrier.expect_in_new_groups(vu);
        }
        barrier.arrive(1, "buy".to_owned(), (), secs(1));
        barrier.expect_in_new_groups(3);
        assert_eq!(release(&mut barrier, 2), None);

        barrier.arrive(2, "buy".to_owned(), (), secs(2));
        assert_eq!(release(&mut barrier, 2), Some(vec![1, 2]));
    }

    #[test]
    fn the_limit_counts_from_the_first_request() {
        let mut barrier = three_vus(&[(1, "buy")]);
        barrier.arrive(2, "buy".to_owned(), (), secs(9));

        // The first request arrived at 1 s, so the group times out at 11 s.
        let limit = secs(10);
        assert!(barrier.take_timed_out(secs(10), limit).is_none());
        assert_eq!(barrier.take_timed_out(secs(11), limit).map(|group| group.requests.len()), Some(2));
    }
}
