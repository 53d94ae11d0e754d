//! [`Ratio`]: the mean ratio between two binaries' results over several rounds, with its standard error.
//!
//! A round's two values are measured back to back, so their ratio hardly depends on how fast the machine was
//! in that round. The mean is geometric: twice as fast and half as fast cancel out.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Ratio {
    mean: f64,
    /// `None` if there was only one round.
    standard_error: Option<f64>,
}

impl Ratio {
    /// Divides the two binaries' results round by round. Returns `None` if any value is missing or 0.
    pub(super) fn from_rounds(numerators: &[f64], denominators: &[f64]) -> Option<Self> {
        if numerators.is_empty() || numerators.len() != denominators.len() {
            return None;
        }
        let log_ratios: Vec<_> = numerators.iter().zip(denominators).map(|(a, b)| (a / b).ln()).collect();
        if !log_ratios.iter().all(|log| log.is_finite()) {
            return None;
        }

        let rounds = log_ratios.len() as f64;
        let mean_log = log_ratios.iter().sum::<f64>() / rounds;
        let mean = mean_log.exp();
        if log_ratios.len() == 1 {
            return Some(Self { mean, standard_error: None });
        }

        // To first order, the standard error of `mean_log` is the relative error of `mean`.
        let variance = log_ratios.iter().map(|log| (log - mean_log).powi(2)).sum::<f64>() / (rounds - 1.0);
        let relative_error = (variance / rounds).sqrt();
        Some(Self { mean, standard_error: Some(mean * relative_error) })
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

    fn format_ratio(numerators: &[f64], denominators: &[f64]) -> Option<String> {
        Ratio::from_rounds(numerators, denominators).map(|ratio| ratio.to_string())
    }

    #[test]
    fn a_machine_that_changes_its_speed_changes_neither_the_ratio_nor_its_error() {
        assert_eq!(
            format_ratio(&[150.0, 600.0, 30.0], &[100.0, 400.0, 20.0]).as_deref(),
            Some("1.50 × ± 0.00")
        );
    }

    #[test]
    fn twice_and_half_as_fast_cancel_out_with_a_large_error() {
        // The standard error of ln 2 and -ln 2 is ln 2.
        assert_eq!(format_ratio(&[200.0, 50.0], &[100.0, 100.0]).as_deref(), Some("1.00 × ± 0.69"));
    }

    #[test]
    fn one_round_has_no_error_and_a_missing_value_gives_no_ratio() {
        assert_eq!(format_ratio(&[3.0], &[2.0]).as_deref(), Some("1.50 ×"));
        for denominators in [&[][..], &[1.0], &[1.0, 0.0]] {
            assert_eq!(format_ratio(&[1.0, 1.0], denominators), None);
        }
    }
}
