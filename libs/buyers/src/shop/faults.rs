//! The [`Shop`] client's requests for fault injection and breakpoints.
//!
//! A *fault point* is a named hook in a service. Once *armed*, it applies an effect, such as a delay or an
//! error, to passing requests. A *breakpoint* pauses one request inside a critical section.

use reqwest::Method;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use service_kit::breakpoints::BreakpointSettings;
use ticketing_types::stepping::Step;

use super::{Shop, ShopError};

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

    /// Sets or renews the breakpoints with this name. If their request is waiting, returns the step that it
    /// stopped after.
    pub async fn order(&self, name: &str, orders: &BreakpointSettings) -> Result<Option<Step>, ShopError> {
        let request = self.request(Method::PUT, &format!("/v1/breakpoints/{name}"));
        self.send("setting a breakpoint", request.json(orders)).await
    }
}
