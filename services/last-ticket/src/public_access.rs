//! [`Invitation`]: what a shop needs when other people can reach it: an address for them, and a token for its
//! presenter.
//!
//! A token that outlives the process is never printed. The presenter gets a link that works once instead.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use boxoffice::PublicUrl;
use kit_output::announce;
use last_ticket::ShopConfig;
use service_kit::Secret;

/// How often the shop checks whether its machine has joined another network.
const CHECK_NETWORK_EVERY: Duration = Duration::from_secs(2);

/// The addresses of a front door that other machines or containers can reach.
pub(crate) struct Invitation {
    /// The address for phones.
    pub(crate) url: String,
    /// The rest of the presenter's line, after the `#` of the link.
    presenter: String,
    /// The file in which the shop keeps a token that it has made.
    token_file: Option<PathBuf>,
}

impl Invitation {
    /// Invites to the whole shop, if its settings let phones in. Adds the token and the code of the link to
    /// `config`.
    pub(crate) fn to_shop(config: &mut ShopConfig) -> anyhow::Result<Option<Self>> {
        let Some(url) = config.public_url.clone().or_else(|| config.url_for_phones().current()) else {
            ensure!(
                !config.phones,
                "phones cannot reach this machine, because it has no network connection. Connect to Wi-Fi, \
                 or omit --phones"
            );
            return Ok(None);
        };
        if !config.phones && PublicUrl::InNetwork(config.ports.front_door).current().as_ref() == Some(&url) {
            tracing::warn!("{url} is this machine, but the shop listens on 127.0.0.1 only: add --phones");
        }
        let token_file = config.keep_presenter_token()?;
        Ok(Some(Self {
            token_file,
            ..Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code)
        }))
    }

    /// Invites to a front door in its own process. Adds the address and the secret of the link to `config`.
    pub(crate) fn to_front_door(url: String, config: &mut boxoffice::Config) -> Self {
        config.public_url = PublicUrl::Fixed(url.clone());
        Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code)
    }

    fn new(url: String, token: &mut Option<Secret>, code: &mut Option<Secret>) -> Self {
        let presenter = match token {
            Some(_) => format!("code={}  (works once)", code.insert(random_secret()).expose()),
            // This token ends with the process, and the presenter has no other way to learn it.
            None => format!("token={}", token.insert(random_secret()).expose()),
        };
        Self { url, presenter, token_file: None }
    }

    /// Returns the lines of the start message. `door` is the address at which the presenter reaches the front
    /// door.
    pub(crate) fn lines(&self, door: &str) -> Vec<(&'static str, String)> {
        let mut lines = vec![("for the presenter", format!("{door}/#{}", self.presenter))];
        if let Some(file) = &self.token_file {
            lines.push(("presenter's token", format!("in the file {}", file.display())));
        }
        lines
    }

    /// Prints the address for phones each time that it changes. Never returns.
    pub(crate) async fn follow_network(mut self, public_url: PublicUrl) {
        loop {
            tokio::time::sleep(CHECK_NETWORK_EVERY).await;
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
