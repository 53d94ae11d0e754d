//! Finds the flags of `loadtest compare` that none of the chosen experiments uses.
//!
//! Such a flag would let the user believe in a run that has not happened. Variables do not count: a shell or
//! a container has them for all its runs.

use anyhow::bail;

use super::CompareArgs;
use crate::experiment::Experiment::{self, *};

/// The flags that only some experiments use.
const USED_BY: [(&str, &[Experiment]); 9] = [
    ("strategies", &[LastTickets]),
    ("events", &[LastTickets]),
    ("capacity", &[LastTickets, Traffic]),
    ("widen-ms", &[LastTickets, Traffic]),
    ("rates", &[Traffic]),
    ("buyers", &[LastTickets, DoubleClick, DeliveredTwice, LostReply]),
    ("rounds", &[LastTickets, DoubleClick, DeliveredTwice, LostReply]),
    ("retry-ms", &[LastTickets, DoubleClick, DeliveredTwice, LostReply, LeaderFails]),
    ("payment-key", &[LastTickets, DoubleClick, DeliveredTwice, PausedHolder, LeaderFails, Traffic]),
];

impl CompareArgs {
    /// Refuses a flag that mixes up `traffic` and the other experiments. Returns a warning for any other
    /// unused flag: scripts pass one set of flags to each of the six experiments, whose table names their
    /// true sizes.
    pub(crate) fn check_unused_flags(&self) -> anyhow::Result<Vec<String>> {
        let mut line = self.typed.line_of("compare");
        if self.rounds == 1 {
            // Each experiment has at least this one.
            line = line.without(&["rounds"]);
        }
        let mut warnings = Vec::new();
        for (flag, users) in USED_BY {
            if !line.has(flag) || users.iter().any(|it| self.experiments.contains(it)) {
                continue;
            }
            let names: Vec<_> = users.iter().map(|it| it.name()).collect();
            let problem =
                format!("--{flag} has no effect in this run, because it is only for {}", names.join(", "));
            if users == [Traffic] || self.experiments == [Traffic] {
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
    fn a_flag_is_used_or_named() {
        for flags in [
            "--experiments traffic --capacity 100 --rates 1 --widen-ms 5 --rounds 1 --quick --seed 2",
            "--experiments all,traffic --buyers 5 --rates 1 --rounds 2 --events 2 --strategies none",
            "--experiments paused-holder --rounds 1",
        ] {
            assert_eq!(check(flags).expect(flags), [""; 0]);
        }
        for flag in ["--buyers 5", "--events 2", "--rounds 2", "--strategies none", "--retry-ms 0"] {
            let error = check(&format!("--experiments traffic {flag}")).expect_err(flag).to_string();
            assert!(error.starts_with(flag.split(' ').next().unwrap()), "{error}");
        }
        assert!(check("--rates 5").unwrap_err().to_string().contains("only for traffic"));
        let warnings = check("--experiments double-click --capacity 5 --buyers 5").unwrap();
        assert!(
            matches!(&warnings[..], [only] if only.starts_with("--capacity has no effect")),
            "{warnings:?}"
        );
    }
}
