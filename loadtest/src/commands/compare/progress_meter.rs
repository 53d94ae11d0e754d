//! Shows a comparison's progress on stderr: a progress bar in a terminal, otherwise one line per finished
//! round.

use std::time::Duration;

use buyers::{Phase, Progress, RoundReport};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use kit_output::{errln, out};

use crate::evaluation::conclusion::State;

const REDRAW_EVERY: Duration = Duration::from_millis(200);

const BAR: &str = "{bar:16} {percent:>3}% {wide_msg}";

pub(super) struct ProgressMeter(ProgressBar);

impl ProgressMeter {
    /// `rounds` is the total over all experiments and sides.
    pub(super) fn new(rounds: u64) -> Self {
        let style = ProgressStyle::with_template(BAR).expect("a valid template");
        Self(kit_output::progress_bar(Some(rounds)).with_style(style).with_finish(ProgressFinish::AndClear))
    }

    pub(super) fn begin(&self, title: &str) {
        if self.0.is_hidden() {
            errln!("{title}");
        }
    }

    /// Awaits `round` while displaying its current phase.
    pub(super) async fn during<T>(
        &self,
        label: &str,
        progress: &Progress,
        round: impl Future<Output = T>,
    ) -> T {
        let show = async {
            loop {
                let now = progress.now();
                self.0.set_message(match now.phase {
                    Phase::Burst => format!("{label}: {} of {} answered", now.answered, now.expected),
                    Phase::Storm => format!("{label}: retry storm"),
                    Phase::Preparing => label.to_owned(),
                    Phase::Resting | Phase::Checking | Phase::Done => format!("{label}: counting"),
                });
                tokio::time::sleep(REDRAW_EVERY).await;
            }
        };
        tokio::select! {
            result = round => result,
            never = show => never,
        }
    }

    /// Advances the bar by one round. `report` is `None` if the shop could not run it.
    pub(super) fn count(&self, round: &str, setting: &str, report: Option<&RoundReport>) {
        self.0.inc(1);
        // Warn now, since the run may take many more minutes. The warning disappears with the bar, because
        // the summary explains the cause.
        if let Some(RoundReport { unserved: unserved @ 1.., buyers, .. }) = report {
            let warning =
                format!("A round did not serve {unserved} of its {buyers} buyers. Ctrl-C ends the run.");
            let style = ProgressStyle::with_template(&format!("{warning}\n{BAR}"));
            self.0.set_style(style.expect("a valid template"));
        }
        if let Some(report) = report
            && self.0.is_hidden()
        {
            let seconds = report.wall_ms / 1000.0;
            let verdict = State::from(report.verdict).name();
            errln!("{round} {setting:<14} {seconds:5.1} s  {verdict}: {}", report.reason);
        }
    }

    /// Prints to the standard output, above the bar.
    pub(super) fn print(&self, text: &str) {
        self.0.suspend(|| out!("{text}"));
    }
}
