//! Probes the shop for injected faults and unreachable instances, before and after a run.

use anyhow::anyhow;
use kit_output::errln;

use crate::measurements::surroundings::Surroundings;
use crate::report::wrap;
use crate::target::Target;

/// Awaits `run` between two probes, and adds their findings to `surroundings`. A failed run prints no
/// explanation, so the findings are appended to its error.
pub(super) async fn watch<T>(
    target: &Target,
    surroundings: &mut Surroundings,
    run: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let earlier_faults = surroundings.faults.clone();
    surroundings.probe(target).await;
    // Warn up front, while the user can still cancel the run.
    for fault in surroundings.unscoped_faults().filter(|fault| !earlier_faults.contains(fault)) {
        errln!("{}", wrap(&format!("loadtest: a fault is on: {fault}"), 2).trim_end());
    }

    let result = run.await;
    surroundings.probe(target).await;

    match result {
        Err(error) if !surroundings.is_undisturbed() => {
            let findings = wrap(&surroundings.describe().join(" "), 0);
            Err(anyhow!("{error:#}\n{}", findings.trim_end()))
        }
        result => result,
    }
}
