//! [`ScriptRun`]: one run of `loadtest compare --script`.

use buyers::{AuditedEvent, SideReport};

pub(crate) struct ScriptRun {
    /// The judge's verdict. It has one round, unless the shop cannot run the strategy.
    pub(crate) side: SideReport,
    pub(crate) events: Vec<AuditedEvent>,
    /// Why the script failed, if it missed a threshold or marked itself as failed.
    pub(crate) failure: Option<String>,
}
