//! Parses the shop's address as people copy it from a browser.

use kit_text::input::browser_url;
use url::Url;

/// Parses the shop's base URL like [`browser_url`], and also removes the path of one of the shop's pages. Any
/// other path is kept as a reverse proxy's prefix.
///
/// # Errors
/// The same as [`browser_url`].
pub fn shop_url(text: &str) -> Result<String, String> {
    const PAGES: [&str; 5] = ["/explore", "/notes", "/buy", "/docs", "/docs/services"];

    let mut url = Url::parse(&browser_url(text)?).map_err(|error| error.to_string())?;
    let path = url.path().to_owned();
    url.set_path(PAGES.iter().find_map(|page| path.strip_suffix(page)).unwrap_or(&path));
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shops_address_can_be_copied_from_a_browser() {
        for base in ["http://127.0.0.1:8080", "https://me:p%23w@proxy/tickets", "http://docs"] {
            for page in ["", "/#opening", "?lang=es", "/explore#locks", "/buy?event=a/b", "/docs/#/events"] {
                assert_eq!(shop_url(&format!("{base}{page}")).as_deref(), Ok(base), "{page}");
            }
        }
    }
}
