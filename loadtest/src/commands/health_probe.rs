//! Looks for faults and missing instances before and after a run against the shop.

use anyhow::anyhow;
use kit_output::errln;

use crate::measurements::surroundings::Surroundings;
use crate::report::wrap;
use crate::target::Target;

/// Returns the result of `run`, and adds what the shop reports to `seen`. A run that an error ends has no
/// story, so its error names the faults.
pub(super) async fn watch<T>(
    target: &Target,
    seen: &mut Surroundings,
    run: impl AsyncFnOnce(&Surroundings) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let known = seen.faults.clone();
    seen.look_at(target).await;
    // Now the user can still stop the run.
    for fault in seen.general_faults().filter(|fault| !known.contains(fault)) {
        errln!("{}", wrap(&format!("loadtest: a fault is on: {fault}"), 2).trim_end());
    }
    let result = run(seen).await;
    seen.look_at(target).await;
    match result {
        Err(error) if !seen.is_calm() => {
            let sentences = wrap(&seen.in_words().join(" "), 0);
            Err(anyhow!("{error:#}\n{}", sentences.trim_end()))
        }
        result => result,
    }
}
