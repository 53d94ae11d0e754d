//! Computes which VU works for which scenario, and when. Pure: all times count from the start of the
//! scenarios.
//!
//! The options determine all of this before the test starts. So each VU follows its own list, and no thread
//! has to start and stop the others. Scenarios that do not overlap use the same VUs, as in k6.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;
use std::time::Duration;

use crate::options::{Executor, Rate, Scenario, Stage};

/// A period during which a VU belongs to one scenario.
#[derive(Debug, Clone)]
pub(crate) struct Assignment {
    pub(crate) scenario: usize,
    /// When iterations may start. There are several if a ramp needs the VU again within its graceful
    /// ramp-down.
    pub(crate) windows: Vec<Range<Duration>>,
    /// When an iteration is interrupted.
    pub(crate) deadline: Duration,
}

impl Assignment {
    /// Assigns a VU for the whole scenario.
    pub(crate) fn whole(index: usize, scenario: &Scenario) -> Self {
        let window = scenario.start..scenario.start + scenario.duration;
        Self { scenario: index, deadline: window.end + scenario.graceful_stop, windows: vec![window] }
    }
}

/// Returns the assignments of each VU, with as few VUs as possible.
pub(crate) fn assign(scenarios: &[Scenario]) -> Vec<Vec<Assignment>> {
    let mut all: Vec<_> =
        scenarios.iter().enumerate().flat_map(|(at, scenario)| assignments(at, scenario)).collect();
    all.sort_by_key(|assignment| assignment.windows[0].start);
    let mut vus: Vec<Vec<Assignment>> = Vec::new();
    let mut free_at = BinaryHeap::new();
    for assignment in all {
        let vu = match free_at.peek() {
            Some(&Reverse((time, vu))) if time <= assignment.windows[0].start => {
                free_at.pop();
                vu
            }
            _ => {
                vus.push(Vec::new());
                vus.len() - 1
            }
        };
        free_at.push(Reverse((assignment.deadline, vu)));
        vus[vu].push(assignment);
    }
    vus
}

fn assignments(index: usize, scenario: &Scenario) -> Vec<Assignment> {
    let whole = Assignment::whole(index, scenario);
    let Executor::Vus { stages, graceful_ramp_down } = &scenario.executor else {
        return vec![whole; scenario.vus];
    };
    let most = stages.iter().map(|stage| stage.target).fold(scenario.vus as u64, u64::max);
    let of_vu = |nth| {
        let mut own: Vec<Assignment> = Vec::new();
        for times in crossings(scenario.vus as u64, stages, nth).chunks(2) {
            let removed = times.get(1).map(|&time| scenario.start + time);
            let window = scenario.start + times[0]..removed.unwrap_or(whole.windows[0].end);
            let deadline =
                removed.map_or(whole.deadline, |time| whole.deadline.min(time + *graceful_ramp_down));
            match own.last_mut().filter(|last| window.start < last.deadline) {
                Some(last) => {
                    last.windows.push(window);
                    last.deadline = deadline;
                }
                None => own.push(Assignment { scenario: index, windows: vec![window], deadline }),
            }
        }
        own
    };
    (1..=most).flat_map(of_vu).collect()
}

/// Returns the times at which a ramp alternately adds and removes its `nth` VU.
fn crossings(mut from: u64, stages: &[Stage], nth: u64) -> Vec<Duration> {
    let mut begin = Duration::ZERO;
    let mut times = Vec::new();
    if nth <= from {
        times.push(begin);
    }
    for &Stage { duration, target } in stages {
        if (nth <= from) != (nth <= target) {
            let steps = if target > from { nth - from } else { from - nth + 1 };
            times.push(begin + duration * steps as u32 / from.abs_diff(target) as u32);
        }
        from = target;
        begin += duration;
    }
    times
}

/// Returns when each iteration is due after the start of its scenario: whenever the integral of the rate
/// grows by one.
pub(crate) fn arrivals(rate: &Rate) -> impl Iterator<Item = Duration> {
    let per_s = |count: u64| count as f64 / rate.unit.as_secs_f64();
    // A rounding error must not move an iteration that is due at the very end out of its stage.
    let whole = |area: f64| (area + 1e-6) as u64;
    let mut next = (Duration::ZERO, per_s(rate.start), 0.0);
    let ramp = rate.stages.iter().flat_map(move |stage| {
        let (begin, from, area) = next;
        let to = per_s(stage.target);
        let seconds = stage.duration.as_secs_f64();
        next = (begin + stage.duration, to, area + (from + to) / 2.0 * seconds);
        (whole(area) + 1..=whole(next.2)).map(move |nth| {
            // Solves `from·t + slope·t²/2 = missing` in a form that also works for a slope of 0.
            let missing = nth as f64 - area;
            let slope = (to - from) / seconds;
            let time = 2.0 * missing / (from + (from * from + 2.0 * slope * missing).max(0.0).sqrt());
            begin + Duration::from_secs_f64(time.min(seconds))
        })
    });
    rate.is_constant.then_some(Duration::ZERO).into_iter().chain(ramp)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn stages(targets: &[u64]) -> Vec<Stage> {
        targets.iter().map(|&target| Stage { duration: SECOND, target }).collect()
    }

    fn ms(times: impl IntoIterator<Item = Duration>) -> Vec<u128> {
        times.into_iter().map(|time| time.as_millis()).collect()
    }

    #[test]
    fn a_ramp_removes_its_vus_in_the_reverse_order() {
        let times = [1, 2, 3].map(|nth| ms(crossings(1, &stages(&[3, 0]), nth)));
        assert_eq!(times, [[0, 2000], [500, 1666], [1000, 1333]]);
    }

    #[test]
    fn arrivals_follow_the_area_under_the_rate() {
        let times = |start, targets, is_constant| {
            ms(arrivals(&Rate { start, stages: stages(targets), unit: SECOND, is_constant, extra_vus: 0 }))
        };
        assert_eq!(times(4, &[4], true), [0, 250, 500, 750, 1000]);
        assert_eq!(times(0, &[5, 5], false), [632, 894, 1100, 1300, 1500, 1700, 1900]);
        assert_eq!(times(4, &[0, 0, 2], false), [292, 1000, 3000]);
    }
}
