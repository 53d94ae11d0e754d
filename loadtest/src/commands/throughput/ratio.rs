//! [`Ratio`]: the mean ratio between two binaries' results over several rounds, with its standard error.
//!
//! A round's two values are measured back to back, so their ratio does not depend on how fast the machine was
//! in that round. The mean is geometric: twice as fast and half as fast cancel out.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Ratio {
    mean: f64,
    /// `None` if there was only one round.
    standard_error: Option<f64>,
}

impl Ratio {
    /// Pairs the values by round. Returns `None` if any is missing or 0.
    pub(super) fn of(this: &[f64], against: &[f64]) -> Option<Self> {
        let logs: Vec<_> = this.iter().zip(against).map(|(this, against)| (this / against).ln()).collect();
        if logs.is_empty() || this.len() != against.len() || !logs.iter().all(|log| log.is_finite()) {
            return None;
        }
        let rounds = logs.len() as f64;
        let mean_log = logs.iter().sum::<f64>() / rounds;
        let variance = logs.iter().map(|log| (log - mean_log).powi(2)).sum::<f64>() / (rounds - 1.0);
        let mean = mean_log.exp();
        Some(Self { mean, standard_error: (logs.len() > 1).then(|| mean * (variance / rounds).sqrt()) })
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{:.2} ×", self.mean)?;
        if let Some(error) = self.standard_error {
            write!(f, " ± {error:.2}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(this: &[f64], against: &[f64]) -> Option<String> {
        Ratio::of(this, against).map(|ratio| ratio.to_string())
    }

    #[test]
    fn a_machine_that_changes_its_speed_changes_neither_the_ratio_nor_its_error() {
        assert_eq!(text(&[150.0, 600.0, 30.0], &[100.0, 400.0, 20.0]).as_deref(), Some("1.50 × ± 0.00"));
    }

    #[test]
    fn twice_and_half_as_fast_cancel_out_with_a_large_error() {
        // The standard error of ln 2 and -ln 2 is ln 2.
        assert_eq!(text(&[200.0, 50.0], &[100.0, 100.0]).as_deref(), Some("1.00 × ± 0.69"));
    }

    #[test]
    fn one_round_has_no_error_and_a_missing_value_gives_no_ratio() {
        assert_eq!(text(&[3.0], &[2.0]).as_deref(), Some("1.50 ×"));
        for against in [&[][..], &[1.0], &[1.0, 0.0]] {
            assert_eq!(text(&[1.0, 1.0], against), None);
        }
    }
}
