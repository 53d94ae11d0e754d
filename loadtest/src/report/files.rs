//! Writes `report.json` and `report.html`.

use std::path::Path;

use anyhow::Context as _;
use kit_output::errln;

use super::comparison::Comparison;
use super::html;

/// Writes both files.
pub fn write(comparison: &Comparison, folder: &Path) -> anyhow::Result<()> {
    let json = serde_json::to_string_pretty(comparison).context("cannot write the report as JSON")?;
    for (name, text) in [("report.json", json), ("report.html", html::page(comparison))] {
        let path = folder.join(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        errln!("wrote {}", path.display());
    }
    Ok(())
}
