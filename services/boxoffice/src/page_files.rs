//! The files of the page: those that are built into this program, or a folder on the disk (`--page-dir`).

use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// A file that every page folder must contain.
const EXPLORE: &str = "explore/explore.html";
/// The same file in a folder that was copied from version 0.4.
const OLDER_EXPLORE: &str = "stage.html";

#[derive(Clone)]
pub(crate) enum PageFiles {
    BuiltIn,
    /// Read again for each request.
    Folder(PathBuf),
}

impl PageFiles {
    /// Rejects a folder without the page. Its files are served publicly, so a wrong path would expose other
    /// files.
    pub(crate) fn new(folder: Option<&Path>) -> anyhow::Result<Self> {
        let Some(folder) = folder.filter(|folder| !folder.as_os_str().is_empty()) else {
            return Ok(Self::BuiltIn);
        };
        anyhow::ensure!(
            folder.join(EXPLORE).is_file() || folder.join(OLDER_EXPLORE).is_file(),
            "--page-dir {} has no {EXPLORE}; in the repository, the page is in page/public",
            folder.display()
        );
        Ok(Self::Folder(folder.canonicalize()?))
    }

    /// Returns each page's URL path and HTML file.
    pub(crate) fn pages(&self) -> [(&'static str, &'static str); 5] {
        let is_older = matches!(self, Self::Folder(folder) if !folder.join(EXPLORE).is_file());
        [
            ("/", "talk/talk.html"),
            ("/notes", "talk/notes.html"),
            ("/explore", if is_older { OLDER_EXPLORE } else { EXPLORE }),
            // The page changes this address itself. A redirect that names a tab would drop the presenter's
            // `#token=…`.
            ("/workbench", if is_older { "workbench.html" } else { EXPLORE }),
            ("/buy", "phone/phone.html"),
        ]
    }

    /// Returns a file such as `talk/talk.html`. Hidden files, and files outside of the folder, count as
    /// missing.
    pub(crate) async fn read(&self, name: &str) -> Option<Cow<'static, [u8]>> {
        if name.contains(['\\', ':']) || name.split('/').any(|part| part.is_empty() || part.starts_with('.'))
        {
            return None;
        }
        match self {
            Self::BuiltIn => ticketing_page::file(name).map(Cow::Borrowed),
            Self::Folder(folder) => {
                // A symbolic link could lead out of the folder.
                let path = tokio::fs::canonicalize(folder.join(name)).await.ok();
                tokio::fs::read(path.filter(|path| path.starts_with(folder))?).await.ok().map(Cow::Owned)
            }
        }
    }
}
