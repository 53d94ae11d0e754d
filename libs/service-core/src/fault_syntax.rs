//! Parses faults: `<point>=<effect>[@percent]`, as in the `Fault` header and in `/v1/faults`.
//!
//! A *point* is a named place in a service where a fault can be injected. For example,
//! `billing.after-capture=drop-reply@50` loses about half of billing's responses to captures.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// What happens at a fault point. Written `delay=500ms`, `pause=6s`, `error=503`, `drop-reply`, `duplicate`,
/// `exit`.
#[derive(Debug, Clone, Display, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Effect {
    /// Wait, then continue.
    #[display("delay={}ms", _0.as_millis())]
    Delay(Duration),
    /// Pause inside the critical section, and suspend the lock's keep-alives.
    #[display("pause={}ms", _0.as_millis())]
    Pause(Duration),
    /// Respond with this status (400 to 599).
    #[display("error={_0}")]
    Error(u16),
    /// Do the work, and close the connection without responding.
    #[display("drop-reply")]
    DropReply,
    /// Abort the process.
    #[display("exit")]
    Exit,
    /// Send the request twice at the same moment. Only a point that sends a request can do this.
    #[display("duplicate")]
    Duplicate,
}

/// The longest delay or pause.
const FAULT_WAIT_MAX: Duration = Duration::from_secs(300);

fn parse_wait(text: &str) -> Option<Duration> {
    kit_text::input::duration(text).ok().filter(|wait| *wait <= FAULT_WAIT_MAX)
}

impl FromStr for Effect {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let effect = match text.split_once('=') {
            Some(("delay", wait)) => parse_wait(wait).map(Self::Delay),
            Some(("pause", wait)) => parse_wait(wait).map(Self::Pause),
            Some(("error", status)) => {
                status.parse().ok().filter(|status| (400..600).contains(status)).map(Self::Error)
            }
            None if text == "drop-reply" => Some(Self::DropReply),
            None if text == "duplicate" => Some(Self::Duplicate),
            None if text == "exit" => Some(Self::Exit),
            _ => None,
        };
        effect.ok_or_else(|| {
            "expected an effect such as delay=500ms, pause=6s (both up to 300s), error=503 (400 to 599), \
             drop-reply, duplicate or exit"
                .to_owned()
        })
    }
}

impl TryFrom<String> for Effect {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Effect> for String {
    fn from(effect: Effect) -> String {
        effect.to_string()
    }
}

/// A fault: `<point>=<effect>[@percent]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultSpec {
    /// `<service>.<place>`, such as `inventory.critical-section`.
    pub point: String,
    /// What happens there.
    pub effect: Effect,
    /// The probability, 1 to 100.
    pub percent: u8,
}

impl FromStr for FaultSpec {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error =
            || "expected <point>=<effect>[@percent], such as billing.after-capture=drop-reply@50".to_owned();

        let without_percent = text.rsplit_once('@').map_or(text, |(effect, _)| effect);
        if let Ok(effect) = without_percent.parse::<Effect>() {
            return Err(missing_point_error(text, &effect));
        }

        let (point, rest) = text.split_once('=').ok_or_else(syntax_error)?;
        if !is_point_name(point) {
            return Err(syntax_error());
        }
        let (effect, percent) = match rest.rsplit_once('@') {
            Some((effect, percent)) => (effect, parse_percent(percent).ok_or_else(syntax_error)?),
            None => (rest, 100),
        };
        Ok(Self { point: point.to_owned(), effect: effect.parse()?, percent })
    }
}

/// Returns the error for an effect without a point. Its example uses a point that supports the effect.
fn missing_point_error(text: &str, effect: &Effect) -> String {
    let point = match effect {
        Effect::Duplicate => "checkout.payment-request",
        _ => "inventory.critical-section",
    };
    format!("{text} needs a fault point, as in {point}={text}; GET /v1/faults lists the points")
}

fn is_point_name(text: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'/');
    !text.is_empty() && text.bytes().all(is_allowed)
}

fn parse_percent(text: &str) -> Option<u8> {
    text.parse().ok().filter(|percent| (1..=100).contains(percent))
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.point, self.effect)?;
        if self.percent < 100 {
            write!(f, "@{}", self.percent)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_round_trips() {
        for text in [
            "inventory.critical-section=delay=500ms",
            "billing.after-capture=drop-reply@50",
            "checkout.after-authorize=exit",
            "checkout.payment-request=duplicate",
            "raft.peer/2=error=503",
        ] {
            assert_eq!(text.parse::<FaultSpec>().expect(text).to_string(), text);
        }

        let pause = "inventory.critical-section=pause=6s".parse::<FaultSpec>().expect("a pause");
        assert_eq!(pause.effect, Effect::Pause(Duration::from_secs(6)));
    }

    #[test]
    fn a_malformed_fault_is_rejected() {
        for text in [
            "",
            "a",
            "=delay=1s",
            "a.b=delay",
            "a.b=delay=1h",
            "a.b=delay=999s",
            "a.b=error=200",
            "a.b=exit@0",
            "a.b=exit@101",
            "A.b=exit",
        ] {
            assert!(text.parse::<FaultSpec>().is_err(), "{text:?}");
        }
    }
}
