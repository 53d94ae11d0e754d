//! An axis of a chart: it begins at 0, and ends at a round number.

/// More labels would touch each other on a phone.
const STEPS_MAX: f64 = 6.0;

pub(super) struct Axis {
    /// What is measured, with its unit.
    pub(super) label: &'static str,
    step: f64,
    steps: u32,
}

impl Axis {
    /// Returns an axis that has room for all these values. Its ticks are whole numbers.
    pub(super) fn new(label: &'static str, values: impl IntoIterator<Item = f64>) -> Self {
        let highest = values.into_iter().fold(1.0, f64::max);
        let mut steps = (0..12).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)));
        let step = steps.find(|step| highest / step <= STEPS_MAX).unwrap_or(highest);
        Self { label, step, steps: (highest / step).ceil() as u32 }
    }

    /// Returns the position of a value, in percent of the axis.
    pub(super) fn percent(&self, value: f64) -> f64 {
        (value / (self.step * f64::from(self.steps)) * 10_000.0).round() / 100.0
    }

    /// Returns the value and the position of each tick.
    pub(super) fn ticks(&self) -> Vec<(f64, f64)> {
        (0..=self.steps).map(|n| f64::from(n) * self.step).map(|value| (value, self.percent(value))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_ends_at_the_next_round_number() {
        for (highest, end) in [(0.0, 1.0), (4.8, 5.0), (120.0, 120.0), (121.0, 150.0), (9_001.0, 10_000.0)] {
            assert_eq!(Axis::new("", [highest]).ticks().last(), Some(&(end, 100.0)));
        }
    }
}
