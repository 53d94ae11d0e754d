//! Connects to the shop of `--target`, and checks that a lab can run there.
//!
//! This happens before the lab prints its question, so that no class votes on a lab that cannot run.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use buyers::{Shop, ShopError};
use exercises::{Lang, tr};
use kit_text::{Secret, input};
use reqwest::Method;
use reqwest::header::AUTHORIZATION;

use crate::LabArgs;
use crate::words::{NO_FAULTS, NO_SHOP};

/// Where a shop with `--phones` and the default `--data-dir` stores the presenter's token.
const TOKEN_FILE: &str = ".last-ticket/presenter-token";

/// Returns a client for the shop of `--target`, or `None` without that flag.
///
/// # Errors
/// The shop does not respond, rejects the presenter's token, or does not allow faults that the lab needs.
pub(crate) async fn connect(args: &LabArgs, needs_faults: bool) -> anyhow::Result<Option<Shop>> {
    let Some(address) = &args.target else { return Ok(None) };
    let address = input::browser_url(address).map_err(anyhow::Error::msg)?;
    let base = Shop::new(&address)?.without_retries().base_without_page().await;
    let authorization = args.presenter.authorization()?;
    let shop = Shop::new(&base)?.authorized(authorization.clone());

    let lang = args.lang;
    let url = input::without_password(&base);
    let faults = shop.without_retries().faults().await;
    let faults = faults.with_context(|| format!("{url}: {}", NO_SHOP[lang as usize]))?;
    ensure!(!needs_faults || faults["enabled"] == true, "{url}: {}", NO_FAULTS[lang as usize]);

    // `Shop` adds the token only to requests that write.
    let mut request = shop.request(Method::GET, "/v1/presenter");
    if let Some(authorization) = authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    // Only a 401 means that the token is missing or wrong.
    let access = shop.without_retries().send::<()>("checking the token", request).await;
    if let Err(ShopError::Rejected { status: 401, .. }) = access {
        bail!("{url}: {}", explain_rejection(args.presenter.presenter_token.as_ref(), lang));
    }
    Ok(Some(shop))
}

/// Says that the presenter's token is missing or wrong, and how to pass the right one.
///
/// The token in [`TOKEN_FILE`] is only suggested, never sent, because the target may be another shop.
fn explain_rejection(sent: Option<&Secret>, lang: Lang) -> String {
    let problem = match sent {
        None => tr!(
            lang,
            "this shop requires the presenter's token.",
            "esta tienda exige el token de quien presenta."
        ),
        Some(_) => tr!(
            lang,
            "this shop has rejected your presenter's token.",
            "esta tienda rechazó tu token de quien presenta."
        ),
    };

    let stored = Secret::read(Some(Path::new(TOKEN_FILE)), "").ok().flatten();
    let advice = if stored.is_some() && stored.as_ref() != sent {
        tr!(
            lang,
            "If you started the shop in this folder, pass:\n  --presenter-token-file {TOKEN_FILE}",
            "Si iniciaste la tienda en esta carpeta, usa:\n  --presenter-token-file {TOKEN_FILE}"
        )
    } else {
        tr!(
            lang,
            "Pass the shop's token with --presenter-token-file or PRESENTER_TOKEN.\n\
             To find it, see docs/install.md#the-presenters-token",
            "Pasa el token de la tienda con --presenter-token-file o PRESENTER_TOKEN.\n\
             Para encontrarlo, lee docs/install.md#the-presenters-token"
        )
    };
    format!("{problem}\n{advice}")
}
