//! The style sheet of all HTML reports. It has the colours and the font of the shop's web page.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

const RULES: &str = include_str!("../../templates/report.css");

/// Returns the style sheet with the font embedded, because a report is shared as a single file.
pub(super) fn sheet() -> String {
    let faces = ticketing_page::FONTS.map(|(weight, font)| {
        let url = format!("data:font/woff2;base64,{}", BASE64_STANDARD.encode(font));
        format!("@font-face {{ font-family: \"Ticket Sans\"; font-weight: {weight}; src: url({url}) }}\n")
    });
    let credit = "/* Roboto. Copyright 2011 The Roboto Project Authors, SIL Open Font License 1.1. */";
    format!("{RULES}{credit}\n{}", faces.concat())
}

/// Returns the CSS class for a verdict or damage count.
pub(super) fn class_of(words: &str) -> &'static str {
    match words {
        "0" | "pass" => "good",
        "–" => "",
        "damage" => "bad",
        _ if words.ends_with("fail") || words.starts_with(|c: char| c.is_ascii_digit()) => "bad",
        _ => "open",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_the_colours_of_the_page() {
        let page = str::from_utf8(ticketing_page::file("explore/explore.css").unwrap()).unwrap();
        for name in ["--paper:", "--card:", "--ink:", "--soft:", "--line:", "--good:", "--bad:", "--unsure:"]
        {
            let colour = page.lines().find(|line| line.contains(name)).expect(name);
            assert!(RULES.contains(colour), "{colour}");
        }
    }
}
