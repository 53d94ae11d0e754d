//! Resets the shop before a round, for `--reset` and `--reset-command`.
//!
//! No error shows the URL, the command or its output, because each may contain a password.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use reqwest::{Client, redirect};

use super::count::{TIME_LIMIT, output_of};
use crate::cli::RaceArgs;

pub(super) enum Reset {
    Url(Client, String),
    Command(String),
}

impl Reset {
    /// Returns `None` if neither flag is set.
    pub(super) fn of(args: &RaceArgs) -> anyhow::Result<Option<Self>> {
        let Some(text) = &args.reset else {
            return Ok(args.reset_command.clone().map(Self::Command));
        };
        let url = super::variables::url(text).ok();
        let url = url.context("--reset needs a URL, such as http://127.0.0.1:3000/reset")?;
        let builder = if args.insecure {
            Client::builder().no_proxy().tls_danger_accept_invalid_certs(true)
        } else {
            service_kit::http_client_builder()
        };
        // A redirect may lead to a login page, whose 200 would look like a reset.
        let client = builder.redirect(redirect::Policy::none()).timeout(TIME_LIMIT);
        // Disable connection reuse: the shop may close an idle connection just as the next reset uses it.
        let client = client.pool_max_idle_per_host(0);
        Ok(Some(Self::Url(client.build().context("--reset: cannot create a client")?, url)))
    }

    pub(super) async fn run(&self) -> anyhow::Result<()> {
        match self {
            // Discard the output, so that the command can print any amount, or restart the shop in the
            // background without holding a pipe open.
            Self::Command(command) => {
                output_of(command, Stdio::null(), TIME_LIMIT).await.context("--reset-command")?;
            }
            Self::Url(client, url) => {
                let sent = client.post(url).header("content-length", "0").send().await;
                let answer = sent.map_err(reqwest::Error::without_url).context("--reset: no response")?;
                // A 202 says that the reset is still in progress.
                let status = answer.status().as_u16();
                ensure!(
                    [200, 201, 204].contains(&status),
                    "--reset: the URL returned {status} instead of 200, 201 or 204"
                );
            }
        }
        Ok(())
    }
}
