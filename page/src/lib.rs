//! The web page of Last Ticket: the slides of the talk, the tabs of "Explore", and the page for phones.
//!
//! It is plain JavaScript in the folder `public`, without a build step. This crate only compiles that folder
//! into the programs, and the front door (`boxoffice`) serves it. `npm test` runs the tests in the folder
//! `tests` in a browser.

use include_dir::{Dir, include_dir};

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/public");

/// The script that initializes the API documentation page.
pub const DOCS_SCRIPT: &str = include_str!("../public/docs.js");

/// The page's font as WOFF2, by its weight. The reports of the load test use it, too.
pub const FONTS: [(u16, &[u8]); 2] = [
    (400, include_bytes!("../public/pictures/font/roboto-400.woff2")),
    (700, include_bytes!("../public/pictures/font/roboto-700.woff2")),
];

/// Returns the content of a file such as `talk/talk.html`.
pub fn file(name: &str) -> Option<&'static [u8]> {
    FILES.get_file(name).map(|file| file.contents())
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;

    /// Returns the name and the content of each text file in this folder and below it.
    fn texts(folder: &'static Dir<'static>) -> Vec<(&'static str, &'static str)> {
        let own = folder.files().filter_map(|file| file.path().to_str().zip(file.contents_utf8()));
        own.chain(folder.dirs().flat_map(texts)).collect()
    }

    #[test]
    fn the_page_loads_no_external_resources() {
        // The licence of the font has links, but no page loads it.
        for (name, content) in texts(&FILES).into_iter().filter(|(name, _)| !name.ends_with(".txt")) {
            let content = content.replace("http://www.w3.org/2000/svg", "");
            for outside in ["http://", "https://", "//cdn", "@import"] {
                assert!(!content.contains(outside), "{name} contains {outside}");
            }
            for rest in content.split("url(").skip(1) {
                let url = rest.split(')').next().unwrap_or_default().trim_matches('"');
                let file =
                    url.strip_prefix("/assets/").map_or(Path::new(name).with_file_name(url), PathBuf::from);
                assert!(url.starts_with('#') || FILES.contains(file), "{name} loads {url}");
            }
        }
    }

    #[test]
    fn the_page_complies_with_its_content_security_policy() {
        for (name, html) in texts(&FILES).into_iter().filter(|(name, _)| name.ends_with(".html")) {
            assert!(!html.contains("<style"), "{name}: inline style");
            assert!(!html.contains(" style="), "{name}: inline style");
            assert!(!html.contains("onclick"), "{name}: inline script");
            assert!(!html.contains("<script>"), "{name}: inline script");
            for rest in ["src=\"", "href=\"/assets/"].into_iter().flat_map(|mark| html.split(mark).skip(1)) {
                let file = rest.split('"').next().unwrap_or_default().trim_start_matches("/assets/");
                // All pages are directly under `/`, so a relative address leads to the same files.
                let file = file.trim_start_matches("assets/");
                assert!(FILES.contains(file), "{name}: {file} is not served");
            }
        }
    }
}
