//! The files of the page: the folder `page`, as it was built into this program, or a folder on the disk (`--page-dir`).

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use include_dir::{Dir, include_dir};

static BUILT_IN: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/page");

/// A file by which a folder is recognised as the page.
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
    /// Refuses a folder without the page. Everyone can read the folder, so a wrong path would publish other files.
    pub(crate) fn new(folder: Option<&Path>) -> anyhow::Result<Self> {
        let Some(folder) = folder.filter(|folder| !folder.as_os_str().is_empty()) else {
            return Ok(Self::BuiltIn);
        };
        anyhow::ensure!(
            folder.join(EXPLORE).is_file() || folder.join(OLDER_EXPLORE).is_file(),
            "--page-dir {} has no {EXPLORE}; in the repository, the page is in services/boxoffice/src/page",
            folder.display()
        );
        Ok(Self::Folder(folder.canonicalize()?))
    }

    /// Returns the addresses that people open, and their files.
    pub(crate) fn pages(&self) -> [(&'static str, &'static str); 5] {
        let is_older = matches!(self, Self::Folder(folder) if !folder.join(EXPLORE).is_file());
        [
            ("/", "talk/talk.html"),
            ("/notes", "talk/notes.html"),
            ("/explore", if is_older { OLDER_EXPLORE } else { EXPLORE }),
            // The page changes this address itself. A redirect that names a tab would drop the presenter's `#token=…`.
            ("/workbench", if is_older { "workbench.html" } else { EXPLORE }),
            ("/buy", "phone/phone.html"),
        ]
    }

    /// Returns a file such as `talk/talk.html`. Hidden files, and files outside of the folder, count as missing.
    pub(crate) async fn read(&self, name: &str) -> Option<Cow<'static, [u8]>> {
        if name.contains(['\\', ':']) || name.split('/').any(|part| part.is_empty() || part.starts_with('.'))
        {
            return None;
        }
        match self {
            Self::BuiltIn => BUILT_IN.get_file(name).map(|file| file.contents().into()),
            Self::Folder(folder) => {
                // A symbolic link could lead out of the folder.
                let path = tokio::fs::canonicalize(folder.join(name)).await.ok();
                tokio::fs::read(path.filter(|path| path.starts_with(folder))?).await.ok().map(Cow::Owned)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the name and the content of each text file in this folder and below it.
    fn texts(folder: &'static Dir<'static>) -> Vec<(&'static str, &'static str)> {
        let own = folder.files().filter_map(|file| file.path().to_str().zip(file.contents_utf8()));
        own.chain(folder.dirs().flat_map(texts)).collect()
    }

    #[test]
    fn nothing_on_the_page_comes_from_elsewhere() {
        // The licence of the font has links, but no page loads it.
        for (name, content) in texts(&BUILT_IN).into_iter().filter(|(name, _)| !name.ends_with(".txt")) {
            let content = content.replace("http://www.w3.org/2000/svg", "");
            for outside in ["http://", "https://", "//cdn", "@import"] {
                assert!(!content.contains(outside), "{name} contains {outside}");
            }
            for rest in content.split("url(").skip(1) {
                let url = rest.split(')').next().unwrap_or_default().trim_matches('"');
                let file =
                    url.strip_prefix("/assets/").map_or(Path::new(name).with_file_name(url), PathBuf::from);
                assert!(url.starts_with('#') || BUILT_IN.contains(file), "{name} loads {url}");
            }
        }
    }

    #[test]
    fn the_page_asks_for_nothing_that_its_policy_forbids() {
        for (name, html) in texts(&BUILT_IN).into_iter().filter(|(name, _)| name.ends_with(".html")) {
            assert!(!html.contains("<style") && !html.contains(" style="), "{name}: inline style");
            assert!(!html.contains("onclick") && !html.contains("<script>"), "{name}: inline script");
            for rest in ["src=\"", "href=\"/assets/"].into_iter().flat_map(|mark| html.split(mark).skip(1)) {
                let file = rest.split('"').next().unwrap_or_default().trim_start_matches("/assets/");
                // All pages are directly under `/`, so a relative address leads to the same files.
                let file = file.trim_start_matches("assets/");
                assert!(BUILT_IN.contains(file), "{name}: {file} is not served");
            }
        }
    }
}
