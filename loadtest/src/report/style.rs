//! The style sheet of all HTML reports. It has the colours and the font of the shop's web page.

use std::borrow::Borrow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use buyers::Verdict;

const REPORT_CSS: &str = include_str!("../../templates/report.css");

/// Returns the style sheet with the font embedded, because a report is shared as a single file.
pub(super) fn sheet() -> String {
    let font_faces = page::FONTS.map(|(weight, font)| {
        let url = format!("data:font/woff2;base64,{}", BASE64_STANDARD.encode(font));
        format!("@font-face {{ font-family: \"Ticket Sans\"; font-weight: {weight}; src: url({url}) }}\n")
    });
    let credit = "/* Roboto. Copyright 2011 The Roboto Project Authors, SIL Open Font License 1.1. */";
    format!("{REPORT_CSS}{credit}\n{}", font_faces.concat())
}

/// Returns the CSS class that colors a verdict. `open` marks an inconclusive one.
pub(super) fn class_of(verdict: impl Borrow<Verdict>) -> &'static str {
    match verdict.borrow() {
        Verdict::Pass => "good",
        Verdict::Damage | Verdict::Fail => "bad",
        Verdict::Skipped | Verdict::Untested | Verdict::Incomplete | Verdict::Unknown => "open",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_the_colours_of_the_page() {
        let page_css = str::from_utf8(page::file("explore/explore.css").unwrap()).unwrap();
        for name in ["--paper:", "--card:", "--ink:", "--soft:", "--line:", "--good:", "--bad:", "--unsure:"]
        {
            let declaration = page_css.lines().find(|line| line.contains(name)).expect(name);
            assert!(REPORT_CSS.contains(declaration), "{declaration}");
        }
    }
}
