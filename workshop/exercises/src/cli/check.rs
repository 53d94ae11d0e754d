//! Judges a learner's program once, or after each change with `--watch`. Shows the progress, and stops on
//! Ctrl-C or another termination signal.

use std::io;
use std::time::Duration;

use futures::future::select_all;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use tokio::signal::unix::{SignalKind, signal};

use super::report::Report;
use super::runtime::OldRuntime;
use super::watch::Sources;
use super::{NOT_SOLVED, SUCCESS, UNKNOWN, could_not_run, print_stderr, print_stdout};
use crate::catalogue::Exercise;
use crate::judge::{Error, Judge, Verdict};
use crate::lang::{Lang, tr};
use crate::program::Program;
use crate::program::orphans::Orphans;

const SPINNER_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(3);

/// Judges the program, repeatedly if `watch` is set. Returns the exit status of the latest verdict.
pub(super) async fn run(
    exercise: &Exercise,
    program: &Program,
    lang: Lang,
    watch: bool,
) -> Result<u8, String> {
    // The program runs in its own process groups, so the terminal's signals reach only the judge.
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::quit()];
    let hangup = kit_output::signals::hangup().map(SignalKind::from_raw);
    let signals: io::Result<Vec<_>> = kinds.into_iter().chain(hangup).map(signal).collect();
    let mut signals = signals.map_err(|error| error.to_string())?;
    kit_output::watch_signals().map_err(|error| error.to_string())?;
    let mut stop_signal = select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv())));

    loop {
        let sources = watch.then(|| Sources::snapshot(program));
        let changed = async || match &sources {
            Some(sources) => sources.changed().await,
            None => std::future::pending().await,
        };
        let status = tokio::select! {
            status = judge_and_print(exercise, program, lang) => status,
            () = changed() => continue,
            _ = &mut stop_signal => return Err(
                tr!(lang, "stopped before the verdict", "detenido antes del veredicto")
            ),
        };
        if !watch {
            return Ok(status);
        }

        print_stdout(&tr!(
            lang,
            "\nWaiting for a change. Ctrl-C stops.\n",
            "\nEsperando un cambio. Ctrl-C termina.\n"
        ));
        tokio::select! {
            () = changed() => {}
            _ = &mut stop_signal => return Ok(status),
        }
    }
}

/// Judges the program once, prints the result, and returns the exit status.
async fn judge_and_print(exercise: &Exercise, program: &Program, lang: Lang) -> u8 {
    let report = Report { exercise, program, lang };
    match verdict(exercise, program, lang).await {
        Ok(verdict) => {
            print_stdout(&report.verdict(&verdict));
            for output in verdict.failure.iter().flat_map(|failure| report.outputs(failure)) {
                print_stderr(&format!("\n{output}"));
            }
            if verdict.failure.is_some() { NOT_SOLVED } else { SUCCESS }
        }
        Err(error) if error.is_a_limit() => {
            print_stderr(&report.unknown(&error));
            UNKNOWN
        }
        Err(error) => {
            let reason = match (OldRuntime::causing(&error, program).await, &error) {
                // The old runtime is only the likely cause, so show the program's output too.
                (Some(old_runtime), Error::Run { world, who, output, .. }) => {
                    format!("{}\n\n{}", old_runtime.in_command(lang), report.output(**world, *who, output))
                }
                _ => report.error(&error),
            };
            could_not_run(lang, &reason)
        }
    }
}

/// Runs the judge, and shows its progress meanwhile.
pub(super) async fn verdict(exercise: &Exercise, program: &Program, lang: Lang) -> Result<Verdict, Error> {
    // A changed stamp makes Cargo rebuild a Rust program.
    let program = &Program { sources_stamp: Sources::snapshot(program).stamp(), ..program.clone() };
    // On drop, this kills the processes that the program left behind.
    let _orphans = Orphans::adopt();

    let progress = kit_output::progress_bar(None)
        .with_style(ProgressStyle::with_template("{spinner} {msg} {pos}").expect("the template is valid"))
        .with_message(tr!(
            lang,
            "Trying orders. Runs of your program:",
            "Probando órdenes. Ejecuciones de tu programa:"
        ))
        .with_finish(ProgressFinish::AndClear);
    tokio::select! {
        verdict = Judge::new(exercise, program, &progress).verdict() => verdict,
        never = show_progress(&progress) => match never {},
    }
}

/// Animates the spinner. Without a terminal, prints progress lines instead.
async fn show_progress(progress: &ProgressBar) -> ! {
    loop {
        if progress.is_hidden() {
            tokio::time::sleep(PROGRESS_LINE_INTERVAL).await;
            print_stderr(&format!("{} {}", progress.message(), progress.position()));
        } else {
            progress.tick();
            tokio::time::sleep(SPINNER_INTERVAL).await;
        }
    }
}
