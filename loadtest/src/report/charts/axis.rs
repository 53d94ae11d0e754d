//! Chart axes: their scales and ticks. Most start at 0 and end at a round number.

/// Maximum steps between the ticks of a linear axis. More labels would touch each other on a phone.
const STEPS_MAX: f64 = 6.0;

/// The smallest step on an axis with decimals, and its power of ten.
const FRACTION_MIN: f64 = 0.001;
const FRACTION_MIN_POWER: i32 = -3;

/// Maps values to positions along one edge of a chart.
pub(crate) struct Axis {
    /// What is measured, with its unit.
    pub(crate) label: &'static str,
    ticks: Vec<f64>,
    /// The value at 100 % of the axis.
    end: f64,
    scale: Scale,
}

#[derive(Clone, Copy)]
enum Scale {
    Linear,
    /// Starts at 1.
    Logarithmic,
    /// Plots `ln(1 + value)`, so that 0 can be shown.
    LogarithmicFromZero,
}

impl Axis {
    /// Returns a linear axis that covers all `values`, with whole-number ticks.
    pub(crate) fn new(label: &'static str, values: impl IntoIterator<Item = f64>) -> Self {
        Self::rounded(label, values.into_iter().fold(1.0, f64::max), 0)
    }

    /// Like [`Axis::new`], but small values get ticks with decimals.
    pub(crate) fn with_fractions(label: &'static str, values: impl IntoIterator<Item = f64>) -> Self {
        Self::rounded(label, values.into_iter().fold(FRACTION_MIN, f64::max), FRACTION_MIN_POWER)
    }

    /// Returns an axis that ends exactly at `end`, instead of at the next round number.
    pub(crate) fn until(label: &'static str, end: f64) -> Self {
        let mut axis = Self::with_fractions(label, [end]);
        let end = end.max(FRACTION_MIN);
        axis.ticks.retain(|tick| *tick <= end);
        Self { end, ..axis }
    }

    /// Returns a logarithmic axis from 1 to the last tick.
    pub(crate) fn logarithmic(label: &'static str, ticks: &[f64]) -> Self {
        Self { label, ticks: ticks.to_vec(), end: ticks[ticks.len() - 1], scale: Scale::Logarithmic }
    }

    /// Returns an axis with the ticks 0, 1, 10, 100 and so on. A small value on it does not look like 0.
    pub(crate) fn powers_of_ten(label: &'static str, values: impl IntoIterator<Item = f64>) -> Self {
        let last_power = values.into_iter().fold(10.0, f64::max).log10().ceil() as i32;
        let powers = (0..=last_power).map(|power| 10_f64.powi(power));
        let ticks = [0.0].into_iter().chain(powers).collect();
        Self { label, ticks, end: 10_f64.powi(last_power), scale: Scale::LogarithmicFromZero }
    }

    /// Returns a linear axis that reaches `highest` in at most [`STEPS_MAX`] steps. It uses the smallest such
    /// step of 1, 2 or 5 times a power of ten, from `10^lowest_power` upwards.
    fn rounded(label: &'static str, highest: f64, lowest_power: i32) -> Self {
        let mut steps =
            (lowest_power..12).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)));
        let step = steps.find(|step| highest / step <= STEPS_MAX).unwrap_or(highest);

        // Round, or 3 × 0.1 would be printed with 17 digits.
        let tick = |n| (f64::from(n) * step * 1000.0).round() / 1000.0;
        let last = (highest / step).ceil() as u32;
        Self { label, ticks: (0..=last).map(tick).collect(), end: tick(last), scale: Scale::Linear }
    }

    /// Returns the position of a value, in percent of the axis, rounded to two decimals.
    pub(crate) fn percent(&self, value: f64) -> f64 {
        let share = match self.scale {
            Scale::Linear => value / self.end,
            Scale::Logarithmic => value.log(self.end),
            Scale::LogarithmicFromZero => value.ln_1p() / self.end.ln_1p(),
        };
        (share * 10_000.0).round() / 100.0
    }

    /// Returns the value and the position of each tick.
    pub(crate) fn ticks(&self) -> Vec<(f64, f64)> {
        self.ticks.iter().map(|&value| (value, self.percent(value))).collect()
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

    #[test]
    fn the_axis_of_a_short_run_has_decimals_and_ends_with_the_run() {
        // A tick is (value, position in percent).
        assert_eq!(Axis::until("", 0.4).ticks()[3], (0.3, 75.0));
        assert_eq!(Axis::until("", 35.0).ticks().last(), Some(&(30.0, 85.71)));
    }
}
