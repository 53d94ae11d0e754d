//! Runs the scene: two real purchases that the presenter steps through with breakpoints. There is one scene
//! at a time, shared by all pages (browser tabs). `stage/domain/scene` has its rules.
//!
//! The worker polls the scene twice per second, which also renews its breakpoints. It ends a scene that has
//! timed out or whose page is closed. The purchases then run to completion like any others.

mod purchases;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chrono::Utc;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;
use service_kit::{Problem, repeat};
use ticketing_types::inventory::StrategyList;
use ticketing_types::stepping::TIME_MAX;
use ticketing_types::{Cart, EventId, ProblemKind, Strategy};
use tokio::sync::{Mutex, watch};
use utoipa::ToSchema;

use self::purchases::Purchases;
use crate::stage::domain::pages::{Owner, Pages};
use crate::stage::domain::question::PollResult;
use crate::stage::domain::scene::{Action, Challenge, SavedVotes, Scene, Setup, Vote, action_refused};
use crate::state::AppState;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long an action waits for its step to finish.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
const STEP_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A scene ends after this time without an action.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// A snapshot of the scene.
#[derive(Debug, Clone, Default, Serialize, ToSchema)]
pub(crate) struct SceneView {
    /// Increases with each change, so that a client can discard snapshots that arrive out of order.
    revision: i64,
    /// Null if no scene was started, or if it was ended before its result.
    scene: Option<Scene>,
}

/// The scene of this box office.
#[derive(Default)]
pub(crate) struct Scenes {
    /// The published copy of the scene, which the pages show and which collects the votes.
    view: watch::Sender<SceneView>,
    /// Locked during calls to the services, so that stale breakpoint settings cannot overwrite newer ones.
    running: Mutex<Option<RunningScene>>,
    /// The votes of a scene whose page disconnected, in case that page starts it again.
    saved_votes: parking_lot::Mutex<Option<SavedVotes>>,
}

/// The working copy of a scene. The first poll after its result drops it.
struct RunningScene {
    scene: Scene,
    purchases: Purchases,
    /// The page that started the scene, if any.
    owner: Option<Owner>,
    started_at: Instant,
    last_action_at: Instant,
}

impl Scenes {
    /// Polls the scene until the box office stops.
    pub(crate) async fn run(&self, state: &AppState, pages: &Pages) {
        repeat(POLL_INTERVAL, state.shutdown.clone(), move || self.poll(state, pages)).await;
        self.end(state).await;
    }

    pub(crate) fn view(&self) -> SceneView {
        self.view.borrow().clone()
    }

    pub(crate) fn has_scene(&self) -> bool {
        self.view.borrow().scene.is_some()
    }

    /// Returns the right answer to the vote on the published scene, once it is known.
    pub(crate) fn vote_result(&self) -> Option<PollResult> {
        self.view.borrow().scene.as_ref()?.vote_result()
    }

    /// Rejects a cart with an unfinished scene's event. Its buyer would take the scene's seat, or be blocked
    /// by a purchase that is paused at a breakpoint.
    pub(crate) fn admit(&self, cart: &Cart) -> Result<(), Problem> {
        let view = self.view.borrow();
        let Some(Scene { event_id, result: None, .. }) = &view.scene else { return Ok(()) };
        if cart.lines().iter().all(|line| line.event_id != *event_id) {
            return Ok(());
        }

        let detail = format!("the presenter is selling {event_id} step by step; nothing was done");
        Err(ProblemKind::EventOnStage
            .problem()
            .retry_after(Duration::from_secs(5))
            .detail(detail)
            .with("event_id", event_id))
    }

    /// Starts a scene on a new event, replacing the previous scene.
    pub(crate) async fn start(
        &self,
        state: &AppState,
        setup: Setup,
        has_vote: bool,
        owner: Option<Owner>,
    ) -> Result<(), Problem> {
        if setup.has_transaction() {
            check_transaction_supported(state, setup.challenge).await?;
        }

        let event_id = EventId::parse(format!("scene-{:016x}", rand::random::<u64>())).expect("a valid id");
        let mut scene = Scene::new(event_id, setup, has_vote, Utc::now());
        let mut purchases = Purchases::new(&scene);
        // Set the breakpoints first, so that no event is created if fault injection is disabled.
        purchases.advance(state, &mut scene).await?;
        create_event(state, &scene).await?;
        purchases.observe(state, &mut scene).await;

        let mut running = self.running.lock().await;
        let now = Instant::now();
        if let Some(saved) = self.saved_votes.lock().take()
            && let Some(owner) = &owner
            && has_vote
        {
            scene.votes = saved.restore(setup, owner, now);
        }
        self.modify_view(|published| *published = Some(scene.clone()));

        let previous =
            running.replace(RunningScene { scene, purchases, owner, started_at: now, last_action_at: now });
        if let Some(previous) = previous {
            previous.purchases.release(state).await;
        }
        Ok(())
    }

    /// Applies an action, and waits briefly for its effect.
    pub(crate) async fn act(&self, state: &AppState, action: Action) -> Result<(), Problem> {
        let mut running = self.running.lock().await;
        let Some(RunningScene { scene, purchases, last_action_at, .. }) = &mut *running else {
            // A finished scene ignores further actions.
            return if self.has_scene() { Ok(()) } else { Err(no_scene()) };
        };
        scene.act(action, Instant::now())?;
        *last_action_at = Instant::now();

        // The action is already accepted. If an instance rejects the breakpoints now, the worker resends
        // them.
        while purchases.advance(state, scene).await.is_ok()
            && scene.has_unblocked_step()
            && last_action_at.elapsed() < STEP_TIMEOUT
        {
            tokio::time::sleep(STEP_POLL_INTERVAL).await;
        }
        purchases.observe(state, scene).await;
        self.publish(scene);
        Ok(())
    }

    /// Counts a vote sent from the address `from`.
    pub(crate) fn vote(&self, vote: Vote, from: SocketAddr) -> Result<(), Problem> {
        let mut result = Err(no_scene());
        self.modify_view(|published| {
            if let Some(scene) = published {
                result = vote.add_to(&mut scene.votes, from);
            }
        });
        result
    }

    /// Removes the scene from the pages, and releases its purchases.
    pub(crate) async fn end(&self, state: &AppState) {
        self.remove(state, &mut *self.running.lock().await).await;
        *self.saved_votes.lock() = None;
    }

    /// Like [`Self::end`], but keeps the saved votes. The caller has locked `running`.
    async fn remove(&self, state: &AppState, running: &mut Option<RunningScene>) {
        self.modify_view(|published| *published = None);
        if let Some(running) = running.take() {
            running.purchases.release(state).await;
        }
    }

    /// Ends an abandoned scene, or else renews its breakpoints and publishes its progress.
    async fn poll(&self, state: &AppState, pages: &Pages) -> Result<(), Infallible> {
        let mut running = self.running.lock().await;
        // A scene with a result stays on the pages, and needs no more work.
        running.take_if(|running| running.scene.result.is_some());
        let Some(RunningScene { scene, purchases, owner, started_at, last_action_at }) = &mut *running else {
            return Ok(());
        };

        let has_left = owner.as_mut().is_some_and(|owner| pages.has_left(owner, Instant::now()));
        let has_timed_out = last_action_at.elapsed() > IDLE_TIMEOUT || started_at.elapsed() > TIME_MAX;
        if has_left || has_timed_out {
            if has_left
                && let Some(owner) = owner.take()
                && let Some(Scene { votes, setup, .. }) = self.view().scene
            {
                *self.saved_votes.lock() = Some(SavedVotes { votes, setup, owner, ended_at: Instant::now() });
            }
            self.remove(state, &mut running).await;
            return Ok(());
        }

        if let Err(error) = purchases.advance(state, scene).await {
            tracing::warn!(%error, "an instance refused the orders of the scene");
        }
        purchases.observe(state, scene).await;
        self.publish(scene);
        Ok(())
    }

    /// Copies the running scene's progress to the published scene.
    fn publish(&self, scene: &Scene) {
        self.modify_view(|published| {
            if let Some(published) = published {
                published.update(scene.clone());
            }
        });
    }

    /// Modifies the published scene, and increases the revision if that changed anything.
    fn modify_view(&self, modify: impl FnOnce(&mut Option<Scene>)) {
        self.view.send_modify(|view| {
            let before = view.scene.clone();
            modify(&mut view.scene);
            if view.scene != before {
                // Use the clock, so that the revision also increases across restarts.
                view.revision = Utc::now().timestamp_millis().max(view.revision + 1);
            }
        });
    }
}

/// Creates the event that the scene's purchases buy. The page's `labels.js` turns its name into a title.
async fn create_event(state: &AppState, scene: &Scene) -> Result<(), Problem> {
    let scenario = match scene.setup.challenge {
        Challenge::SellTwice => "sell-twice",
        Challenge::PayTwice => "pay-twice",
    };
    let context = scene.setup.context();
    let seats = context.strategy.expect("a scene sets its strategy");
    let charges = context.charge_strategy_or(seats);
    let keys = scene.setup.payment_key;
    let event = json!({
        "id": scene.event_id,
        "name": format!("Step by step: {scenario} seats={seats} charges={charges} keys={keys}"),
        "capacity": scene.setup.challenge.seats(),
        "price": { "amount_minor": 4900, "currency": "EUR" }
    });
    state.inventory().peer.post("/v1/events").json(&event).send::<IgnoredAny>().await?;
    Ok(())
}

/// Rejects a transaction scene that the shop cannot run. Its first step would never finish.
async fn check_transaction_supported(state: &AppState, challenge: Challenge) -> Result<(), Problem> {
    if challenge != Challenge::SellTwice {
        return Err(action_refused("only inventory has this protection; choose the challenge sell-twice"));
    }
    let offered = state.inventory().peer.get("/v1/strategies").send::<StrategyList>().await?.body;
    if !offered.strategies.contains(&Strategy::Transaction) {
        return Err(action_refused("this protection needs PostgreSQL; start the shop with --database-url"));
    }
    Ok(())
}

fn no_scene() -> Problem {
    action_refused("no scene is running")
}
