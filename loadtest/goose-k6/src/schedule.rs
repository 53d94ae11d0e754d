//! Computes which virtual user (VU) works for which scenario, and when. The functions are pure, and all times
//! count from the start of the scenarios.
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
    /// When an iteration that is still running gets interrupted.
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
    let mut unassigned: Vec<_> =
        scenarios.iter().enumerate().flat_map(|(index, scenario)| assignments(index, scenario)).collect();
    unassigned.sort_by_key(|assignment| assignment.windows[0].start);

    // Reuse the VU that becomes free first, or add one if that is too late. `free_at` is a min-heap.
    let mut vus: Vec<Vec<Assignment>> = Vec::new();
    let mut free_at = BinaryHeap::new();
    for assignment in unassigned {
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

/// Returns the assignments that one scenario needs, before they are given to particular VUs.
fn assignments(index: usize, scenario: &Scenario) -> Vec<Assignment> {
    let whole = Assignment::whole(index, scenario);
    let Executor::Vus { stages, graceful_ramp_down } = &scenario.executor else {
        return vec![whole; scenario.vus];
    };
    let peak_vus = stages.iter().map(|stage| stage.target).fold(scenario.vus as u64, u64::max);
    let mut assignments = Vec::new();
    for nth in 1..=peak_vus {
        let mut vu_assignments: Vec<Assignment> = Vec::new();
        // Each pair is when the VU is added and removed. A single time means that it stays until the end.
        for times in add_and_remove_times(scenario.vus as u64, stages, nth).chunks(2) {
            let added_at = scenario.start + times[0];
            let removed_at = times.get(1).map(|&time| scenario.start + time);
            let window = added_at..removed_at.unwrap_or(whole.windows[0].end);
            let deadline = match removed_at {
                Some(time) => whole.deadline.min(time + *graceful_ramp_down),
                None => whole.deadline,
            };

            match vu_assignments.last_mut() {
                // The VU is needed again within its graceful ramp-down, so its assignment continues.
                Some(last) if added_at < last.deadline => {
                    last.windows.push(window);
                    last.deadline = deadline;
                }
                _ => vu_assignments.push(Assignment { scenario: index, windows: vec![window], deadline }),
            }
        }
        assignments.extend(vu_assignments);
    }
    assignments
}

/// Returns the times at which a ramp alternately adds and removes its `nth` VU. It starts with `from` VUs.
fn add_and_remove_times(mut from: u64, stages: &[Stage], nth: u64) -> Vec<Duration> {
    let mut stage_start = Duration::ZERO;
    let mut times = Vec::new();
    if nth <= from {
        times.push(stage_start);
    }
    for &Stage { duration, target } in stages {
        let is_active_before = nth <= from;
        let is_active_after = nth <= target;
        if is_active_before != is_active_after {
            // A stage adds or removes one VU at a time, in evenly spaced steps.
            let steps = if target > from { nth - from } else { from - nth + 1 };
            times.push(stage_start + duration * steps as u32 / from.abs_diff(target) as u32);
        }
        from = target;
        stage_start += duration;
    }
    times
}

/// Returns when each iteration is due after the start of its scenario: whenever the integral of the rate
/// grows by one.
pub(crate) fn arrivals(rate: &Rate) -> impl Iterator<Item = Duration> {
    let per_s = |count: u64| count as f64 / rate.unit.as_secs_f64();
    // A rounding error must not move an iteration that is due at the very end out of its stage.
    let whole_iterations = |area: f64| (area + 1e-6) as u64;

    // The time, the rate and its integral at the end of the latest stage.
    let mut stage_end = Duration::ZERO;
    let mut end_rate = per_s(rate.start);
    let mut end_area = 0.0;
    let ramp = rate.stages.iter().flat_map(move |stage| {
        let stage_start = stage_end;
        let start_area = end_area;
        let from = end_rate;
        let to = per_s(stage.target);
        let seconds = stage.duration.as_secs_f64();

        stage_end += stage.duration;
        end_rate = to;
        end_area += (from + to) / 2.0 * seconds;

        let iterations = whole_iterations(start_area) + 1..=whole_iterations(end_area);
        iterations.map(move |nth| {
            // Solves `from·t + slope·t²/2 = missing` in a form that also works for a slope of 0.
            let missing = nth as f64 - start_area;
            let slope = (to - from) / seconds;
            let time = 2.0 * missing / (from + (from * from + 2.0 * slope * missing).max(0.0).sqrt());
            stage_start + Duration::from_secs_f64(time.min(seconds))
        })
    });

    // A constant rate also has an iteration at the very start.
    let first = rate.is_constant.then_some(Duration::ZERO);
    first.into_iter().chain(ramp)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns a one-second stage for each target.
    fn stages(targets: &[u64]) -> Vec<Stage> {
        targets.iter().map(|&target| Stage { duration: SECOND, target }).collect()
    }

    fn to_millis(times: impl IntoIterator<Item = Duration>) -> Vec<u128> {
        times.into_iter().map(|time| time.as_millis()).collect()
    }

    #[test]
    fn a_ramp_removes_its_vus_in_the_reverse_order() {
        // The ramp goes from 1 VU to 3, and then to 0. Each pair is when a VU is added and removed.
        let times = [1, 2, 3].map(|nth| to_millis(add_and_remove_times(1, &stages(&[3, 0]), nth)));
        assert_eq!(times, [[0, 2000], [500, 1666], [1000, 1333]]);
    }

    #[test]
    fn arrivals_follow_the_area_under_the_rate() {
        let ramp = |start, targets| Rate {
            start,
            stages: stages(targets),
            unit: SECOND,
            is_constant: false,
            extra_vus: 0,
        };

        let constant = Rate { is_constant: true, ..ramp(4, &[4]) };
        assert_eq!(to_millis(arrivals(&constant)), [0, 250, 500, 750, 1000]);

        // In the first second, the area is 2.5·t², which reaches 1 at 632 ms and 2 at 894 ms.
        let rising = ramp(0, &[5, 5]);
        assert_eq!(to_millis(arrivals(&rising)), [632, 894, 1100, 1300, 1500, 1700, 1900]);

        // The three stages have areas of 2, 0 and 1.
        let with_pause = ramp(4, &[0, 0, 2]);
        assert_eq!(to_millis(arrivals(&with_pause)), [292, 1000, 3000]);
    }
}
