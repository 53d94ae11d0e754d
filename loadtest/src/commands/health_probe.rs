//! Probes the shop for injected faults and unreachable instances, before and after a run.

use anyhow::anyhow;
use kit_output::errln;

use crate::measurements::surroundings::Surroundings;
use crate::report::wrap;
use crate::target::Target;

/// Awaits `run` between two probes, and adds their findings to `seen`. A failed run prints no explanation, so
/// the findings are appended to its error.
pub(super) async fn watch<T>(
    target: &Target,
    seen: &mut Surroundings,
    run: impl AsyncFnOnce(&Surroundings) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let known = seen.faults.clone();
    seen.probe(target).await;
    // Warn up front, while the user can still cancel the run.
    for fault in seen.unscoped_faults().filter(|fault| !known.contains(fault)) {
        errln!("{}", wrap(&format!("loadtest: a fault is on: {fault}"), 2).trim_end());
    }
    let result = run(seen).await;
    seen.probe(target).await;
    match result {
        Err(error) if !seen.is_undisturbed() => {
            let sentences = wrap(&seen.describe().join(" "), 0);
            Err(anyhow!("{error:#}\n{}", sentences.trim_end()))
        }
        result => result,
    }
}
