//! [`LoadTest`]: the path that `compare`, `compare --script`, `sale` and `sale --strategies` share.
//!
//! A command reserves its reports, sends its buyers through [`LoadTest::send`], and hands its measurements to
//! [`LoadTest::finish`]. A run that failed or was interrupted ends there too.

use std::sync::Arc;

use anyhow::{anyhow, ensure};
use buyers::Verdict;
use buyers::judge::{self, EXIT_INCOMPLETE};
use kit_output::{errln, out};

use super::results::{Figures, Output, Results};
use super::signals::Signals;
use super::venue::Venue;
use crate::explain::conclusion::Conclusion;
use crate::measurements::conditions::Conditions;
use crate::report::last_complete::LastComplete;
use crate::report::reserved_files::{ReportFile, ReservedFiles};
use crate::report::{self, Colors};

/// The error of a run that a signal ended before its first round had finished.
pub(super) const INTERRUPTED: &str = "interrupted";

pub(super) struct LoadTest {
    signals: Signals,
    venue: Venue,
    files: Vec<ReportFile>,
    reserved: ReservedFiles,
    pub(super) last_complete: LastComplete,
    is_strict: bool,
}

impl LoadTest {
    /// Marks the report `files` as incomplete. Call this after validating the flags.
    pub(super) fn begin(signals: Signals, files: Vec<ReportFile>, is_strict: bool) -> anyhow::Result<Self> {
        let reserved = ReservedFiles::reserve(files.clone(), EXIT_INCOMPLETE)?;
        let (venue, last_complete) = Default::default();
        Ok(Self { signals, venue, files, reserved, last_complete, is_strict })
    }

    /// Runs `rounds`, which opens the shop and sends the buyers. A signal cancels it, so it should store each
    /// finished round at once.
    pub(super) async fn send(
        &mut self,
        rounds: impl AsyncFnOnce(&mut Venue) -> anyhow::Result<()>,
    ) -> anyhow::Result<Conditions> {
        let buyers_started = Arc::clone(&self.venue.buyers_started);
        let venue = &mut self.venue;
        let sending = async {
            let result = rounds(venue).await;
            venue.probe().await;
            result
        };
        let result = tokio::select! {
            biased;
            () = self.signals.interruption(&buyers_started) => None,
            result = sending => Some(result),
        };

        let conditions = &mut self.venue.conditions;
        conditions.was_stopped |= result.is_none();
        match result {
            // A failed run has no explanation, so its error names the faults and outages.
            Some(Err(error)) if !conditions.surroundings.is_undisturbed() => {
                let findings = report::wrap(&conditions.surroundings.describe().join(" "), 0);
                Err(anyhow!("{error:#}\n{}", findings.trim_end()))
            }
            Some(Err(error)) => Err(error),
            Some(Ok(())) | None => Ok(conditions.clone()),
        }
    }

    /// Has the judge decide, prints the summary, writes the reports, and returns the exit status.
    pub(super) async fn finish(mut self, results: anyhow::Result<Results<'_>>) -> u8 {
        let conclusion = async { self.publish(&results?).await }.await;
        match self.reserved.record_error(conclusion) {
            Ok(conclusion) => conclusion.status(),
            Err(error) => {
                self.venue.close(Verdict::Incomplete).await;
                errln!("loadtest: {error:#}");
                EXIT_INCOMPLETE
            }
        }
    }

    async fn publish(&mut self, results: &Results<'_>) -> anyhow::Result<Conclusion> {
        let was_stopped = results.conditions.was_stopped;
        ensure!(!was_stopped || results.sides().any(|side| !side.rounds.is_empty()), INTERRUPTED);
        let conclusion = conclude(results, self.is_strict);
        self.venue.close(conclusion.verdict).await;

        // The summary comes first, so that a report that cannot be written does not cost the results.
        let Output { summary, reports, lists_files, footer } = results.render(&conclusion);
        out!("{summary}");
        self.reserved.write(&conclusion, reports?)?;
        for file in self.files.iter().filter(|_| lists_files) {
            errln!("wrote {}", report::host_path(&file.path).display());
        }
        if !was_stopped && conclusion.verdict != Verdict::Incomplete {
            self.last_complete.delete();
        }

        // In a terminal, this would repeat the explanation just above.
        if was_stopped && !kit_output::stderr().is_terminal() {
            errln!("loadtest: the run was stopped early");
        }
        out!("{footer}{}", conclusion.colored_text(Colors::of_stdout()));
        Ok(conclusion)
    }
}

/// Returns the judge's verdict on the results, with its explanation.
pub(crate) fn conclude(results: &Results<'_>, is_strict: bool) -> Conclusion {
    let verdict = judge::run(&judge::Run {
        parts: &results.parts,
        shares_thresholds: matches!(results.figures, Figures::Script { .. } | Figures::Costs { .. }),
        lateness: results.conditions.lateness.describe(),
        was_stopped: results.conditions.was_stopped,
        is_strict,
    });
    results.explain(verdict)
}
