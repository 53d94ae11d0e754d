//! Translates a report's path inside a container to the path that the user can open.

use std::env;
use std::path::{self, Path, PathBuf};

/// Docker Compose sets this environment variable to its bind mount, as `HOST_FOLDER:CONTAINER_FOLDER`.
const MOUNT_VARIABLE: &str = "LOADTEST_REPORT_MOUNT";

/// Returns the path to print for a file. Outside the mount, that is the path itself.
pub(crate) fn host_path(file: &Path) -> PathBuf {
    translate(file).unwrap_or_else(|| file.to_owned())
}

fn translate(file: &Path) -> Option<PathBuf> {
    let mount = env::var(MOUNT_VARIABLE).ok()?;
    // Split at the last colon, because a Windows host path contains one too.
    let (on_host, in_container) = mount.rsplit_once(':')?;
    let file = path::absolute(file).ok()?;
    Some(Path::new(on_host).join(file.strip_prefix(in_container).ok()?))
}
