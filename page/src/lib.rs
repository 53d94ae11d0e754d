//! The web page of Last Ticket: the slides of the talk, the tabs of "Explore", and the page for phones.
//!
//! It is plain JavaScript in the folder `public`, without a build step. This crate only compiles that folder
//! into the programs, and the box office (`boxoffice`) serves it. `npm test` runs the tests in the folder
//! `tests` in a browser.

use include_dir::{Dir, include_dir};

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/public");

/// The script that initializes the API documentation page.
pub const DOCS_SCRIPT: &str = include_str!("../public/docs.js");

/// The page's font as pairs of CSS font weight and WOFF2 data. The load test's reports use it, too.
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

    /// This looks like a URL, but browsers never fetch it.
    const SVG_NAMESPACE: &str = "http://www.w3.org/2000/svg";

    /// Returns the name and the content of each text file in this folder and below it.
    fn text_files(folder: &'static Dir<'static>) -> Vec<(&'static str, &'static str)> {
        let mut files = Vec::new();
        for file in folder.files() {
            if let (Some(name), Some(content)) = (file.path().to_str(), file.contents_utf8()) {
                files.push((name, content));
            }
        }
        files.extend(folder.dirs().flat_map(text_files));
        files
    }

    /// Returns each part of `text` between an occurrence of `start` and the next `end`.
    fn find_between<'a>(text: &'a str, start: &str, end: char) -> Vec<&'a str> {
        text.split(start).skip(1).filter_map(|rest| rest.split(end).next()).collect()
    }

    #[test]
    fn the_page_loads_no_external_resources() {
        for (name, content) in text_files(&FILES) {
            // The font's licence has links, but no page loads it.
            if name.ends_with(".txt") {
                continue;
            }

            let content = content.replace(SVG_NAMESPACE, "");
            for forbidden in ["http://", "https://", "//cdn", "@import"] {
                assert!(!content.contains(forbidden), "{name} contains {forbidden}");
            }

            // Each CSS `url(…)` must refer to an element of the document, or to an embedded file.
            for argument in find_between(&content, "url(", ')') {
                let url = argument.trim_matches('"');
                let path = match url.strip_prefix("/assets/") {
                    Some(asset) => PathBuf::from(asset),
                    None => Path::new(name).with_file_name(url),
                };
                assert!(url.starts_with('#') || FILES.contains(path), "{name} loads {url}");
            }
        }
    }

    #[test]
    fn the_page_complies_with_its_content_security_policy() {
        let html_files = text_files(&FILES).into_iter().filter(|(name, _)| name.ends_with(".html"));
        for (name, html) in html_files {
            assert!(!html.contains("<style"), "{name}: inline style");
            assert!(!html.contains(" style="), "{name}: inline style");
            assert!(!html.contains("onclick"), "{name}: inline script");
            assert!(!html.contains("<script>"), "{name}: inline script");

            let sources = find_between(html, "src=\"", '"');
            let linked_assets = find_between(html, "href=\"/assets/", '"');
            for url in sources.into_iter().chain(linked_assets) {
                // All pages are directly under `/`, so `assets/` and `/assets/` lead to the same files.
                let path = url.trim_start_matches("/assets/").trim_start_matches("assets/");
                assert!(FILES.contains(path), "{name}: {path} is not served");
            }
        }
    }
}
