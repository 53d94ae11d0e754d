//! Shows a comparison's progress on stderr: a progress bar in a terminal, otherwise one line per finished
//! round.

use std::time::Duration;

use buyers::{Phase, Progress, RoundReport};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use kit_output::{errln, out};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

const BAR_TEMPLATE: &str = "{bar:16} {percent:>3}% {wide_msg}";

pub(super) struct ProgressMeter {
    /// Hidden unless stderr is a terminal.
    bar: ProgressBar,
}

impl ProgressMeter {
    /// Creates a meter for `rounds` rounds, the total over all experiments and their variants.
    pub(super) fn new(rounds: u64) -> Self {
        let style = ProgressStyle::with_template(BAR_TEMPLATE).expect("a valid template");
        let bar = kit_output::progress_bar(Some(rounds));
        Self { bar: bar.with_style(style).with_finish(ProgressFinish::AndClear) }
    }

    /// Logs an experiment's title, unless the bar is shown.
    pub(super) fn start_experiment(&self, title: &str) {
        if self.bar.is_hidden() {
            errln!("{title}");
        }
    }

    /// Awaits `round` while displaying its current phase.
    pub(super) async fn show_during<T>(
        &self,
        label: &str,
        progress: &Progress,
        round: impl Future<Output = T>,
    ) -> T {
        let redraw_forever = async {
            loop {
                let now = progress.now();
                self.bar.set_message(match now.phase {
                    Phase::Burst => format!("{label}: {} of {} responses", now.answered, now.expected),
                    Phase::Storm => format!("{label}: retry storm"),
                    Phase::Preparing => label.to_owned(),
                    Phase::Resting | Phase::Checking | Phase::Done => format!("{label}: counting"),
                });
                tokio::time::sleep(REDRAW_INTERVAL).await;
            }
        };
        tokio::select! {
            result = round => result,
            never = redraw_forever => never,
        }
    }

    /// Advances the bar by one round. `report` is `None` if the shop could not run it.
    pub(super) fn finish_round(&self, round: &str, setting: &str, report: Option<&RoundReport>) {
        self.bar.inc(1);
        let Some(report) = report else { return };

        // Warn now, since the run may take many more minutes. The warning disappears with the bar, because
        // the summary explains the cause.
        let RoundReport { unserved, buyers, .. } = *report;
        if unserved > 0 {
            let warning =
                format!("A round did not serve {unserved} of its {buyers} buyers. Ctrl-C ends the run.");
            let style = ProgressStyle::with_template(&format!("{warning}\n{BAR_TEMPLATE}"));
            self.bar.set_style(style.expect("a valid template"));
        }

        if self.bar.is_hidden() {
            let seconds = report.wall_ms / 1000.0;
            let verdict = report.verdict.name();
            errln!("{round} {setting:<14} {seconds:5.1} s  {verdict}: {}", report.reason);
        }
    }

    /// Prints to the standard output, above the bar.
    pub(super) fn print(&self, text: &str) {
        self.bar.suspend(|| out!("{text}"));
    }
}
