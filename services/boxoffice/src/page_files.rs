//! The static files of the shop's web page. They are built into this program, but `--page-dir` can replace
//! them with a folder, to show edits without a rebuild.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// The file by which a page folder is recognized.
const EXPLORE_HTML: &str = "explore/explore.html";

/// Each page's URL path and HTML file.
pub(crate) const PAGES: [(&str, &str); 4] = [
    ("/", "talk/talk.html"),
    ("/notes", "talk/notes.html"),
    ("/explore", EXPLORE_HTML),
    ("/buy", "phone/phone.html"),
];

/// Where the page's files come from.
#[derive(Clone)]
pub(crate) enum PageFiles {
    BuiltIn,
    /// A canonical path. Its files are read again for each request.
    Folder(PathBuf),
}

impl PageFiles {
    /// Uses `folder`, or the built-in files if the path is absent or empty.
    ///
    /// A folder without the page is rejected: its files are served publicly, so a wrong path would expose
    /// other files.
    pub(crate) fn new(folder: Option<&Path>) -> anyhow::Result<Self> {
        let Some(folder) = folder.filter(|folder| !folder.as_os_str().is_empty()) else {
            return Ok(Self::BuiltIn);
        };
        anyhow::ensure!(
            folder.join(EXPLORE_HTML).is_file(),
            "--page-dir {} has no {EXPLORE_HTML}; in the repository, the page is in page/public",
            folder.display()
        );
        Ok(Self::Folder(folder.canonicalize()?))
    }

    /// Returns a file such as `talk/talk.html`. Hidden files, and files outside of the folder, count as
    /// missing.
    pub(crate) async fn read(&self, name: &str) -> Option<Cow<'static, [u8]>> {
        let has_windows_syntax = name.contains(['\\', ':']);
        // This also covers `..` and absolute paths.
        let has_forbidden_segment =
            name.split('/').any(|segment| segment.is_empty() || segment.starts_with('.'));
        if has_windows_syntax || has_forbidden_segment {
            return None;
        }

        match self {
            Self::BuiltIn => page::file(name).map(Cow::Borrowed),
            Self::Folder(folder) => {
                // A symbolic link could lead out of the folder.
                let path = tokio::fs::canonicalize(folder.join(name)).await.ok()?;
                if !path.starts_with(folder) {
                    return None;
                }
                tokio::fs::read(path).await.ok().map(Cow::Owned)
            }
        }
    }
}
