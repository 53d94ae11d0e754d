//! The [`Shop`] client's requests for fault injection.
//!
//! A *fault point* is a named hook in a service. Once *armed*, it applies an effect, such as a delay or an
//! error, to passing requests.

use std::fmt;

use reqwest::Method;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Shop, ShopError};

/// An active injected fault, as `GET /v1/faults` lists it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    /// Where in the shop it is injected, such as `gateway.after-charge`.
    pub point: String,
    /// What it does.
    pub rule: Rule,
}

/// What a fault does. `effect` is a string, because a newer shop may support more effects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    /// For example `delay=20ms`.
    pub effect: String,
    /// The percentage of requests that it affects.
    pub percent: u8,
    /// Limits the fault to one event, purchase or payment.
    pub scope: Option<String>,
}

impl Fault {
    /// Returns the active faults in a response of [`Shop::faults`].
    pub fn all_in(response: &Value) -> Vec<Self> {
        // Inactive fault points have no rule, so they fail to deserialize and are skipped.
        let points = response["points"].as_array().into_iter().flatten();
        points.filter_map(|point| Self::deserialize(point).ok()).collect()
    }

    /// Whether this fault pauses any request of the service while it holds its lock.
    pub fn pauses_holders_in(&self, service: &str) -> bool {
        self.point == format!("{service}.critical-section")
            && self.rule.effect.starts_with("pause")
            && self.rule.scope.is_none()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rule { effect, percent, scope } = &self.rule;
        write!(f, "{}={}", self.point.escape_debug(), effect.escape_debug())?;
        if *percent < 100 {
            write!(f, " for {percent} %")?;
        }
        match scope {
            Some(scope) => write!(f, " (only for {})", scope.escape_debug()),
            None => Ok(()),
        }
    }
}

impl Shop {
    /// Returns the fault points, with their counts summed over all instances.
    pub async fn faults(&self) -> Result<Value, ShopError> {
        self.get("reading the faults", "/v1/faults").await
    }

    /// Whether the shop reports fault injection as disabled. It then ignores a purchase's `Fault` header.
    pub async fn ignores_faults(&self) -> bool {
        self.faults().await.is_ok_and(|faults| faults["enabled"] == false)
    }

    /// Arms a fault point in all instances, with an effect such as `delay=30ms`.
    pub async fn arm(&self, point: &str, effect: &str) -> Result<(), ShopError> {
        let request = self.request(Method::PUT, &format!("/v1/faults/{point}"));
        let body = json!({ "effect": effect });
        self.send::<IgnoredAny>("setting a fault", request.json(&body)).await?;
        Ok(())
    }

    /// Ends the fault at this point.
    pub async fn disarm(&self, point: &str) -> Result<(), ShopError> {
        let request = self.request(Method::DELETE, &format!("/v1/faults/{point}"));
        self.send("ending a fault", request).await
    }
}
