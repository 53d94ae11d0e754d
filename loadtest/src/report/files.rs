//! Writes `report.json` and `report.html`.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use kit_output::errln;

use super::comparison::Comparison;
use super::html;

/// Writes both files, and names them on the standard error.
pub fn write(comparison: &Comparison, folder: &Path) -> anyhow::Result<()> {
    for path in save(comparison, folder)? {
        errln!("wrote {}", path.display());
    }
    Ok(())
}

/// Writes both files, and returns the paths of the JSON and of the page.
pub(crate) fn save(comparison: &Comparison, folder: &Path) -> anyhow::Result<[PathBuf; 2]> {
    let json = serde_json::to_string_pretty(comparison).context("cannot write the report as JSON")?;
    let paths = ["report.json", "report.html"].map(|name| folder.join(name));
    for (path, text) in paths.iter().zip([json, html::page(comparison)]) {
        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(paths)
}
