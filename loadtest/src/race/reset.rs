//! Resets the shop before a round, for `--reset` and `--reset-command`.
//!
//! No error shows the URL, the command or its output, because each may contain a password.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use reqwest::Client;

use super::shell::{TIMEOUT, run_shell};
use crate::cli::RaceArgs;

/// The user's way to delete all tickets and free the seats.
pub(super) enum Reset {
    /// An empty POST request to this URL.
    Url(Client, String),
    /// A shell command.
    Command(String),
}

impl Reset {
    /// Returns `None` if neither flag is set.
    pub(super) fn from_args(args: &RaceArgs) -> anyhow::Result<Option<Self>> {
        let Some(text) = &args.reset else {
            return Ok(args.reset_command.clone().map(Self::Command));
        };
        let url = super::template::normalize_url(text).ok();
        let url = url.context("--reset needs a URL, such as http://127.0.0.1:3000/reset")?;

        let client = super::client_builder(args).timeout(TIMEOUT).build();
        Ok(Some(Self::Url(client.context("--reset: cannot create a client")?, url)))
    }

    pub(super) async fn run(&self) -> anyhow::Result<()> {
        match self {
            // Discard the output, so that the command can print any amount, or restart the shop in the
            // background without holding a pipe open.
            Self::Command(command) => {
                run_shell(command, Stdio::null(), TIMEOUT).await.context("--reset-command")?;
            }
            Self::Url(client, url) => {
                let result = client.post(url).header("content-length", "0").send().await;
                let response = result.map_err(reqwest::Error::without_url).context("--reset: no response")?;
                // A 202 is not accepted, because it means that the reset is still in progress.
                let status = response.status().as_u16();
                ensure!(
                    [200, 201, 204].contains(&status),
                    "--reset: the URL returned {status} instead of 200, 201 or 204"
                );
            }
        }
        Ok(())
    }
}
