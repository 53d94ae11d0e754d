//! Fault injection: named points in a service where a test or a demonstration can cause a failure.
//!
//! A point is one line: `faults.at("billing.after-capture", &context).scope(id).hit().await?`. No fault
//! fires there unless the process was started with faults enabled *and* the point is armed: for all
//! requests (`PUT /v1/faults/{point}`) or for one (the `Fault` header).
//!
//! | effect | what happens at the point |
//! |---|---|
//! | `delay=500ms` | waits |
//! | `pause=6s` | suspends the lock's keep-alives, then waits ([`Hit::on_pause`]) |
//! | `error=503` | returns a [`Problem`]; at a point `….after-…` it has `"outcome": "unknown"` |
//! | `drop-reply` | continues, but the response is lost |
//! | `duplicate` | continues; a point that sends a request sends it twice |
//! | `exit` | ends the process, as `kill -9` does |
//!
//! Whether a fault fires depends on its rule's seed and the hit count, not on the clock. So the same seed
//! fires at the same hits again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use axum_core::extract::FromRequestParts;
use futures::future::try_join_all;
use http::StatusCode;
use http::request::Parts;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use crate::breakpoints::{BREAKPOINTS, BreakpointSettings, Breakpoints, Controlled};
use crate::fault_syntax::{Effect, FaultSpec};
use crate::headers::parse_header;
use crate::log_rules::INJECTED_FAULTS;
use crate::problem::Problem;

/// The seed for a fault from the `Fault` header, which cannot name one.
const HEADER_SEED: u64 = 0;
/// How long the effect `exit` waits for buffered output to be written.
const EXIT_FLUSH_TIMEOUT: Duration = Duration::from_millis(50);
/// The exit status that a shell reports after SIGKILL, which is signal 9.
const EXIT_KILLED: i32 = 128 + 9;

/// The fault to inject at a point.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// `delay=500ms`, `pause=6s`, `error=503`, `drop-reply`, `duplicate` or `exit`.
    #[schema(value_type = String, example = "delay=500ms")]
    pub effect: Effect,
    /// The percentage of requests affected, 1 to 100.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 100)]
    pub percent: Percent,
    /// The random seed. The same seed selects the same hits.
    #[serde(default)]
    pub seed: u64,
    /// Limits the rule to one event, payment or purchase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
}

/// A whole number from 1 to 100. The default is 100.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(try_from = "u64")]
#[schema(value_type = u8, minimum = 1, maximum = 100)]
pub struct Percent(u8);

impl Percent {
    /// Returns the number.
    pub fn get(self) -> u8 {
        self.0
    }
}

impl TryFrom<u64> for Percent {
    type Error = &'static str;
    fn try_from(percent: u64) -> Result<Self, Self::Error> {
        match percent {
            1..=100 => Ok(Self(percent as u8)),
            _ => Err("percent must be a whole number from 1 to 100"),
        }
    }
}

impl Default for Percent {
    fn default() -> Self {
        Self(100)
    }
}

/// The state of one point.
#[derive(Debug, Clone, PartialEq, Serialize, utoipa::ToSchema)]
pub struct PointView {
    /// `<service>.<place>`.
    pub point: &'static str,
    /// What is armed, if anything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<Rule>,
    /// How often the point was reached since it was last armed or disarmed.
    pub hits: u64,
    /// How often a fault was injected there.
    pub fired: u64,
}

/// The body of `GET /v1/faults`.
#[derive(Debug, Clone, PartialEq, Serialize, utoipa::ToSchema)]
pub struct FaultsView {
    /// Whether the process allows faults.
    pub enabled: bool,
    /// All points of the process.
    pub points: Vec<PointView>,
}

/// The fault points of one process. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Faults {
    enabled: bool,
    points: Arc<Mutex<BTreeMap<&'static str, PointView>>>,
    breakpoints: Breakpoints,
}

/// The header that injects a fault into one request: `Fault: billing.after-capture=drop-reply@50`.
pub const FAULT: &str = "fault";

/// One request's injected fault, and whether to drop its response.
///
/// `drop-reply` may fire while the work is in progress. It only sets a flag here. The work continues, and
/// `HttpService` then closes the connection instead of responding.
#[derive(Debug, Clone, Default)]
pub struct RequestFault {
    /// From the `Fault` header, if the process allows faults.
    pub spec: Option<FaultSpec>,
    /// The breakpoints at which this request stops. They come from the `Breakpoints` header,
    /// if the process allows faults.
    pub controlled: Option<Controlled>,
    reply_dropped: Arc<AtomicBool>,
}

impl RequestFault {
    /// Marks the response as lost. The work continues.
    pub fn drop_reply(&self) {
        self.reply_dropped.store(true, Relaxed);
    }

    /// Whether the response must be lost.
    pub fn is_reply_dropped(&self) -> bool {
        self.reply_dropped.load(Relaxed)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for RequestFault {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        let mut fault = parts.extensions.get::<Self>().cloned().unwrap_or_default();
        // If faults are disabled, the header is ignored, even if it is invalid.
        if let Some(faults) = parts.extensions.get::<Faults>().filter(|faults| faults.enabled) {
            // Postman sends each documented header, so an empty one must mean "no fault".
            if parts.headers.get_all(FAULT).iter().any(|value| !value.is_empty()) {
                fault.spec = parse_header(&parts.headers, FAULT)?;
            }
            let settings_name = parse_header(&parts.headers, BREAKPOINTS)?;
            fault.controlled = settings_name.map(|name| faults.breakpoints.find(name));
        }
        Ok(fault)
    }
}

/// A request that has reached a point.
#[must_use = "nothing happens until `.hit()` is awaited"]
pub struct Hit<'a, F = fn()> {
    faults: &'a Faults,
    point: &'static str,
    request: &'a RequestFault,
    scope: Option<&'a str>,
    on_pause: Option<F>,
}

impl Faults {
    /// Declares a process's fault points, all disarmed. `/v1/faults` lists them and rejects other names.
    pub fn new(enabled: bool, points: &[&'static str]) -> Self {
        let disarmed = |&point| (point, PointView { point, rule: None, hits: 0, fired: 0 });
        let points = points.iter().map(disarmed).collect();
        Self { enabled, points: Arc::new(Mutex::new(points)), breakpoints: Breakpoints::default() }
    }

    /// Returns a disabled registry without fault points.
    pub fn disabled() -> Self {
        Self::new(false, &[])
    }

    /// Whether a point can be armed at all.
    pub fn enabled(&self) -> bool {
        self.enabled
    }

    /// Returns 403 `faults-disabled`, unless points can be armed.
    pub fn ensure_enabled(&self) -> Result<(), Problem> {
        if self.enabled {
            return Ok(());
        }
        Err(Problem::new(StatusCode::FORBIDDEN, "faults-disabled")
            .detail("this process was started without --enable-faults"))
    }

    /// Sets or renews the breakpoints with this name. If their request is waiting, returns what it observed.
    pub fn set_breakpoints(
        &self,
        name: String,
        settings: BreakpointSettings,
    ) -> Result<Option<serde_json::Value>, Problem> {
        self.ensure_enabled()?;
        self.breakpoints.configure(name, settings)
    }

    /// Whether a request may be waiting at a breakpoint. All instances of a service get the same breakpoints,
    /// so the request can be in another instance.
    pub fn has_breakpoints(&self) -> bool {
        self.breakpoints.is_any_set()
    }

    /// Prepares a hit: `faults.at(point, &context).scope(&id).on_pause(|| …).hit().await?`.
    pub fn at<'a>(&'a self, point: &'static str, request: impl Into<&'a RequestFault>) -> Hit<'a> {
        Hit { faults: self, point, request: request.into(), scope: None, on_pause: None }
    }

    /// Hits a point concurrently, once for each scope. An error is the response to send.
    pub async fn hit_all<'a>(
        &self,
        point: &'static str,
        request: impl Into<&'a RequestFault>,
        scopes: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), Problem> {
        let request = request.into();
        let hits = scopes.into_iter().map(|scope| self.at(point, request).scope(scope).hit());
        try_join_all(hits).await.map(drop)
    }

    /// Hits a point outside of any request. Returns the effect; the caller executes it.
    pub fn check(&self, point: &'static str) -> Option<Effect> {
        self.decide(point, None, None)
    }

    /// Arms a point, or disarms it if `rule` is `None`. Both reset its counters.
    pub fn set(&self, point: &str, rule: Option<Rule>) -> Result<(), Problem> {
        self.ensure_enabled()?;
        let mut points = self.points();
        let Some(state) = points.get_mut(point) else {
            let known: Vec<_> = points.keys().collect();
            return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-fault-point")
                .detail(format!("this process has no fault point {point:?}"))
                .with("known", known));
        };
        *state = PointView { point: state.point, rule, hits: 0, fired: 0 };
        Ok(())
    }

    /// Arms a point.
    pub fn arm(&self, point: &str, rule: Rule) -> Result<(), Problem> {
        self.set(point, Some(rule))
    }

    /// Returns the state of all points.
    pub fn view(&self) -> FaultsView {
        FaultsView { enabled: self.enabled, points: self.points().values().cloned().collect() }
    }

    /// Counts the hit, and decides whether a fault is injected.
    fn decide(&self, point: &str, requested: Option<&FaultSpec>, scope: Option<&str>) -> Option<Effect> {
        if !self.enabled {
            return None;
        }
        let mut points = self.points();
        let state = points.get_mut(point)?;
        state.hits += 1;
        let hit = state.hits;

        let requested =
            requested.filter(|fault| fault.point == point && fires(HEADER_SEED, hit, fault.percent));
        let armed = state.rule.as_ref().filter(|rule| {
            let in_scope = rule.scope.is_none() || rule.scope.as_deref() == scope;
            in_scope && fires(rule.seed, hit, rule.percent.0)
        });

        // The request's own fault takes precedence over the point's rule.
        let effect = match (requested, armed) {
            (Some(fault), _) => fault.effect.clone(),
            (None, Some(rule)) => rule.effect.clone(),
            (None, None) => return None,
        };
        state.fired += 1;
        Some(effect)
    }

    fn points(&self) -> MutexGuard<'_, BTreeMap<&'static str, PointView>> {
        self.points.lock()
    }
}

impl<'a, F: FnOnce()> Hit<'a, F> {
    /// Names the event, payment or purchase that the request is about.
    pub fn scope(mut self, scope: &'a str) -> Self {
        self.scope = Some(scope);
        self
    }

    /// Sets the callback that suspends the lock's keep-alives before a `pause`.
    pub fn on_pause<G: FnOnce()>(self, on_pause: G) -> Hit<'a, G> {
        let Self { faults, point, request, scope, .. } = self;
        Hit { faults, point, request, scope, on_pause: Some(on_pause) }
    }

    /// Waits if the request has a breakpoint here. Then injects the fault, if there is one, and returns its
    /// effect. An error is the response to send.
    pub async fn hit(mut self) -> Result<Option<Effect>, Problem> {
        if let Some(breakpoints) = &self.request.controlled {
            let pause = || {
                if let Some(on_pause) = self.on_pause.take() {
                    on_pause();
                }
            };
            // Boxed, so that the future of an ordinary request does not grow.
            Box::pin(breakpoints.wait_at(self.point, serde_json::json!({ "point": self.point }), pause))
                .await;
            if breakpoints.drops_reply_at(self.point) {
                self.request.drop_reply();
            }
        }

        let Some(effect) = self.faults.decide(self.point, self.request.spec.as_ref(), self.scope) else {
            return Ok(None);
        };
        tracing::warn!(
            target: INJECTED_FAULTS,
            { fault.point = self.point, fault.effect = %effect },
            "fault injected"
        );

        match &effect {
            Effect::Delay(wait) => tokio::time::sleep(*wait).await,
            Effect::Pause(wait) => {
                if let Some(on_pause) = self.on_pause {
                    on_pause();
                }
                tokio::time::sleep(*wait).await;
            }
            Effect::Error(status) => return Err(injected_error(self.point, *status)),
            Effect::DropReply => self.request.drop_reply(),
            // The caller sees the returned effect, and sends its request twice.
            Effect::Duplicate => {}
            Effect::Exit => {
                kit_output::flush(EXIT_FLUSH_TIMEOUT);
                kill_this_process()
            }
        }
        Ok(Some(effect))
    }
}

/// Ends the process at once, as `kill -9` does. It does not use `abort()`, which would make the system
/// write a crash report or a core file.
pub fn kill_this_process() -> ! {
    let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
    // PID 1 in a container does not receive its own SIGKILL.
    std::process::exit(EXIT_KILLED)
}

/// Returns the response for the effect `error=<status>`.
fn injected_error(point: &str, status: u16) -> Problem {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut problem = Problem::new(status, "injected-fault").detail(format!("fault injected at {point}"));
    // By convention, a point such as `billing.after-capture` follows the work. A plain 4xx or 503 would tell
    // the caller that nothing was done.
    if point.contains(".after-") {
        problem = problem.with_unknown_outcome();
    }
    match status {
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
            problem.retry_after(Duration::from_secs(1))
        }
        _ => problem,
    }
}

/// Whether a rule with this seed fires at this hit.
fn fires(seed: u64, hit: u64, percent: u8) -> bool {
    // The finalizer of SplitMix64 spreads neighbouring numbers evenly.
    let mut mixed = seed.wrapping_add(hit.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^= mixed >> 31;
    mixed % 100 < u64::from(percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    const POINT: &str = "inventory.critical-section";

    /// Returns a rule that fires at every hit.
    fn always(effect: Effect) -> Rule {
        Rule { effect, percent: Percent(100), seed: 0, scope: None }
    }

    async fn hit(faults: &Faults, request: &RequestFault) -> Result<Option<Effect>, Problem> {
        faults.at(POINT, request).hit().await
    }

    #[tokio::test]
    async fn the_same_seed_fires_at_the_same_hits() {
        let run = async |seed| {
            let faults = Faults::new(true, &[POINT]);
            let rule = Rule { percent: Percent(30), seed, ..always(Effect::Error(503)) };
            faults.arm(POINT, rule).expect("a known fault point");
            let mut fired = Vec::new();
            for _ in 0..200 {
                fired.push(hit(&faults, &RequestFault::default()).await.is_err());
            }
            fired
        };

        let first = run(7).await;
        assert_eq!(first, run(7).await);
        assert_ne!(first, run(8).await);
        let count = first.iter().filter(|fired| **fired).count();
        assert!((40..=80).contains(&count), "about 30 percent of 200, was {count}");
    }

    #[tokio::test]
    async fn a_pause_stops_the_keep_alive_first() {
        let faults = Faults::new(true, &[POINT]);
        faults.arm(POINT, always(Effect::Pause(Duration::ZERO))).expect("a known fault point");

        let mut stopped = false;
        let effect = faults.at(POINT, &RequestFault::default()).on_pause(|| stopped = true).hit().await;
        assert_eq!(effect, Ok(Some(Effect::Pause(Duration::ZERO))));
        assert!(stopped);
    }

    #[tokio::test]
    async fn a_scope_limits_a_rule_to_one_event() {
        let faults = Faults::new(true, &[POINT]);
        let scoped = Rule { scope: Some("ev-1".into()), ..always(Effect::Error(500)) };
        faults.arm(POINT, scoped).expect("a known fault point");
        let request = RequestFault::default();

        assert_eq!(faults.at(POINT, &request).scope("ev-2").hit().await, Ok(None));
        assert_eq!(hit(&faults, &request).await, Ok(None));
        assert!(faults.at(POINT, &request).scope("ev-1").hit().await.is_err());

        let view = &faults.view().points[0];
        assert_eq!(view.hits, 3);
        assert_eq!(view.fired, 1);
    }

    #[tokio::test]
    async fn the_fault_of_a_request_affects_no_other_request_and_needs_faults_to_be_enabled() {
        let spec = Some(format!("{POINT}=error=500").parse().expect("a fault"));
        let request = RequestFault { spec, ..RequestFault::default() };
        let faults = Faults::new(true, &[POINT, "inventory.other"]);
        assert!(hit(&faults, &request).await.is_err());
        assert_eq!(hit(&faults, &RequestFault::default()).await, Ok(None));
        assert_eq!(faults.at("inventory.other", &request).hit().await, Ok(None));

        let disabled = Faults::new(false, &[POINT]);
        assert_eq!(hit(&disabled, &request).await, Ok(None));
        assert_eq!(
            disabled.arm(POINT, always(Effect::Exit)).expect_err("faults are disabled").slug,
            "faults-disabled"
        );
    }
}
