//! [`Wait`]: how long a client wants its request to stay open, as in the audit's `?wait=5s`.

use std::time::Duration;

use serde::Deserialize;
use utoipa::ToSchema;

/// The maximum wait. A hold (seat reservation) abandoned by its purchase expires within this time.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// A duration of up to two minutes: `500ms`, `1.5s`, `1m30s`.
#[derive(Debug, Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(try_from = "String")]
#[schema(
    value_type = String,
    pattern = r"^(0|[0-9]{1,5}ms|([0-9]{1,2}|1[01][0-9])(\.[0-9]{1,3})?s|120s|1m([0-5]?[0-9]s)?|2m)$"
)]
pub(crate) struct Wait(pub(crate) Duration);

impl TryFrom<String> for Wait {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let wait = kit_text::input::duration(&text)?;
        if wait > WAIT_MAX {
            return Err(format!("the limit is {}s", WAIT_MAX.as_secs()));
        }
        Ok(Self(wait))
    }
}
