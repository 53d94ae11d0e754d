//! Prepares a shop that other people can reach: a URL for the audience, and a token for the presenter.
//!
//! The presenter is the person who controls the shop, and the token is their admin password. A token that
//! outlives the process is never printed. The presenter gets a one-time sign-in link instead.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use boxoffice::PublicUrl;
use kit_output::announce;
use kit_text::Secret;
use last_ticket::ShopConfig;

/// How often the shop checks whether its machine has joined another network.
const NETWORK_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The addresses of a box office that other machines or containers can reach.
pub(crate) struct PublicAccess {
    /// The address for phones.
    pub(crate) url: String,
    /// The sign-in link's URL fragment, and any note printed after it.
    link_fragment: String,
    /// Where the token is stored, if the shop generated a persistent one.
    token_file: Option<PathBuf>,
}

impl PublicAccess {
    /// Sets up public access to the all-in-one shop, or returns `None` without `--phones` or `--public-url`.
    /// Adds the presenter's token and the sign-in code to `config`.
    pub(crate) fn for_shop(config: &mut ShopConfig) -> anyhow::Result<Option<Self>> {
        let Some(url) = config.public_url.clone().or_else(|| config.url_for_phones().current()) else {
            ensure!(
                !config.phones,
                "phones cannot reach this machine, because it has no network connection. Connect to Wi-Fi, \
                 or omit --phones"
            );
            return Ok(None);
        };

        let network_url = PublicUrl::InNetwork(config.ports.box_office);
        if !config.phones && network_url.current().as_ref() == Some(&url) {
            tracing::warn!("{url} is this machine, but the shop listens on 127.0.0.1 only: add --phones");
        }

        let token_file = config.keep_presenter_token()?;
        let access = Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code);
        Ok(Some(Self { token_file, ..access }))
    }

    /// Sets up public access to a standalone box office. Adds the URL and the link's secret to `config`.
    pub(crate) fn for_box_office(url: String, config: &mut boxoffice::Config) -> Self {
        config.public_url = PublicUrl::Fixed(url.clone());
        Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code)
    }

    /// Generates the sign-in link's secret. If `token` is set, fills `code` with a one-time code that the
    /// page exchanges for it. Otherwise fills `token`.
    fn new(url: String, token: &mut Option<Secret>, code: &mut Option<Secret>) -> Self {
        let link_fragment = match token {
            Some(_) => {
                let code = code.insert(random_secret());
                format!("code={}  (works once)", code.expose())
            }
            // Print the token itself: it expires with the process, and the presenter has no other way to get
            // it.
            None => {
                let token = token.insert(random_secret());
                format!("token={}", token.expose())
            }
        };
        Self { url, link_fragment, token_file: None }
    }

    /// Returns the presenter's lines for the startup message. `base_url` is where the presenter reaches the
    /// box office.
    pub(crate) fn lines(&self, base_url: &str) -> Vec<(&'static str, String)> {
        let mut lines = vec![("for the presenter", format!("{base_url}/#{}", self.link_fragment))];
        if let Some(file) = &self.token_file {
            lines.push(("presenter's token", format!("in the file {}", file.display())));
        }
        lines
    }

    /// Prints the URL for phones whenever it changes. Never returns.
    pub(crate) async fn watch_network(mut self, public_url: PublicUrl) {
        loop {
            tokio::time::sleep(NETWORK_POLL_INTERVAL).await;
            if let Some(url) = public_url.current().filter(|url| *url != self.url) {
                announce!("The network has changed. The new URL for phones is {url}/buy");
                self.url = url;
            }
        }
    }
}

pub(crate) fn random_secret() -> Secret {
    Secret::new(uuid::Uuid::new_v4().simple().to_string()).expect("not empty")
}
