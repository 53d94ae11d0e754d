//! Finds the flags of `loadtest compare` that none of the selected experiments uses.
//!
//! Silently ignoring such a flag would mislead the user about what was tested. Environment variables are
//! exempt, because a shell or container sets them for all its runs.

use anyhow::bail;
use clap::ValueEnum as _;

use super::compare::CompareArgs;
use crate::experiment::Experiment::{self, Traffic};
use crate::experiment::{Method, Subject};

type UsesFlag = fn(Experiment) -> bool;

/// The flags that only some experiments use.
const FLAGS: [(&str, UsesFlag); 9] = [
    ("strategies", Experiment::compares_strategies),
    ("events", Experiment::compares_strategies),
    ("capacity", |experiment| experiment.subject() == Subject::SeatStrategy),
    ("widen-ms", |experiment| experiment.subject() == Subject::SeatStrategy),
    ("rates", |experiment| experiment.method() == Method::Arrivals),
    ("buyers", |experiment| experiment.method() == Method::Burst),
    ("rounds", |experiment| experiment.method() == Method::Burst),
    ("retry-ms", |experiment| matches!(experiment.method(), Method::Burst | Method::Partition)),
    ("payment-key", |experiment| !experiment.tests_payment_key()),
];

impl CompareArgs {
    /// Returns a warning for each unused flag. Fails instead if that flag is only for `traffic`, or if only
    /// `traffic` runs.
    ///
    /// Otherwise a warning is enough: a shell script may pass the same flags to each experiment, and the
    /// result table shows the sizes that were used.
    pub(crate) fn check_unused_flags(&self) -> anyhow::Result<Vec<String>> {
        let mut line = self.command_line();
        if self.rounds == 1 {
            // Every experiment runs at least one round, so `--rounds 1` is never misleading.
            line = line.without(&["rounds"]);
        }

        let mut warnings = Vec::new();
        for (flag, uses_flag) in FLAGS {
            let mut used_by = Experiment::value_variants().to_vec();
            used_by.retain(|&experiment| uses_flag(experiment));
            let is_used = used_by.iter().any(|experiment| self.experiments.contains(experiment));
            if is_used || !line.has(flag) {
                continue;
            }

            let names: Vec<_> = used_by.iter().map(|experiment| experiment.name()).collect();
            let problem =
                format!("--{flag} has no effect in this run, because it is only for {}", names.join(", "));
            if used_by == [Traffic] || self.experiments == [Traffic] {
                bail!("{problem}: leave it out, or change --experiments");
            }
            warnings.push(problem);
        }
        Ok(warnings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(flags: &str) -> anyhow::Result<Vec<String>> {
        testkit::parse_flags::<CompareArgs>(["compare"].into_iter().chain(flags.split(' ')))
            .check_unused_flags()
    }

    #[test]
    fn an_unused_flag_causes_a_warning_or_an_error() {
        // No warning if each flag is used by at least one experiment.
        for flags in [
            "--experiments traffic --capacity 100 --rates 1 --widen-ms 5 --rounds 1 --quick --seed 2",
            "--experiments all,traffic --buyers 5 --rates 1 --rounds 2 --events 2 --strategies none",
            "--experiments paused-holder --rounds 1",
        ] {
            let warnings = check(flags).expect(flags);
            assert!(warnings.is_empty(), "{flags}: {warnings:?}");
        }

        // An error if only `traffic` runs, or if the flag is only for `traffic`.
        for flag in ["--buyers 5", "--events 2", "--rounds 2", "--strategies none", "--retry-ms 0"] {
            let error = check(&format!("--experiments traffic {flag}")).expect_err(flag).to_string();
            assert!(error.starts_with(flag.split(' ').next().unwrap()), "{error}");
        }
        assert!(check("--rates 5").unwrap_err().to_string().contains("only for traffic"));

        // A warning in any other case.
        let warnings = check("--experiments double-click --capacity 5 --buyers 5").unwrap();
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].starts_with("--capacity has no effect"), "{warnings:?}");
    }
}
