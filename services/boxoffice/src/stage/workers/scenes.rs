//! Runs the scene: two real purchases that the presenter steps through with breakpoints. There is one scene
//! at a time, shared by all pages (browser tabs). `buyers::scene` has its rules.
//!
//! The worker polls the scene twice per second, and ends one that has
//! timed out or whose page is closed. The purchases then run to completion like any others.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use buyers::Plan;
use buyers::scene::{Action, Challenge, Pair, Scene, Setup, action_refused};
use lock_api::Lock;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;
use service_core::problem::Problem;
use service_kit::outgoing::Outgoing;
use service_kit::tasks::repeat;
use ticketing_types::inventory::StrategyList;
use ticketing_types::stepping::{GuardedRow, TIME_MAX};
use ticketing_types::{Cart, EventId, ProblemKind, Strategy};
use timestamp::Timestamp;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;
use utoipa::ToSchema;

use super::experiments::Experiments;
use crate::domain::audit::{Statements, evaluate, is_complete};
use crate::records;
use crate::stage::domain::experiment::Experiment;
use crate::stage::domain::pages::{Owner, Pages};
use crate::stage::domain::poll::Poll;
use crate::stage::domain::question::PollResult;
use crate::stage::domain::votes::{self, SavedVotes, Vote};
use crate::state::AppState;

/// The timeout for each read of what the purchases have changed.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long an action waits for its step to finish.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
const STEP_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A scene ends after this time without an action.
const IDLE_TIMEOUT: Duration = Duration::from_mins(5);

/// A snapshot of the scene.
#[derive(Debug, Clone, Default, Serialize, ToSchema)]
pub(crate) struct SceneView {
    /// Increases with each change, so that a client can discard snapshots that arrive out of order.
    revision: i64,
    /// Null if no scene was started, or if it was ended before its result.
    scene: Option<Scene>,
}

/// The scene of this box office.
pub(crate) struct Scenes {
    experiments: Experiments,
    /// The published copy of the scene, which the pages show.
    view: watch::Sender<SceneView>,
    poll: parking_lot::Mutex<Poll>,
    /// Locked during calls to the services, so that stale breakpoint settings cannot overwrite newer ones.
    running: Mutex<Option<RunningScene>>,
    /// The votes of a scene whose page disconnected, in case that page starts it again.
    saved_votes: parking_lot::Mutex<Option<SavedVotes>>,
}

/// The working copy of a scene. The first poll after its result drops it.
struct RunningScene {
    scene: Scene,
    purchases: Pair<AppState>,
    /// The page that started the scene, if any.
    owner: Option<Owner>,
    started_at: Instant,
    last_action_at: Instant,
}

impl Scenes {
    pub(crate) fn new(experiments: Experiments) -> Self {
        let (view, running, saved_votes) = Default::default();
        Self { experiments, view, poll: votes::new_poll().into(), running, saved_votes }
    }

    /// Polls the scene until the box office stops.
    pub(crate) async fn run(&self, state: &AppState, pages: &Pages) {
        repeat(POLL_INTERVAL, state.shutdown.clone(), move || self.poll(state, pages)).await;
        self.end().await;
    }

    pub(crate) fn view(&self) -> SceneView {
        self.view.borrow().clone()
    }

    pub(crate) fn has_scene(&self) -> bool {
        self.view.borrow().scene.is_some()
    }

    /// Returns the right answer to the vote on the published scene, once it is known.
    pub(crate) fn vote_result(&self) -> Option<PollResult> {
        votes::result(self.view.borrow().scene.as_ref()?)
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
        let mut scene = Scene::new(event_id.clone(), setup, has_vote);
        // This comes first, so that no event is created if fault injection is disabled.
        let purchases = Pair::new(state, setup.plan(event_id)).await?;
        create_event(state, &purchases.plan).await?;
        self.observe(state, &purchases, &mut scene).await;

        let mut running = self.running.lock().await;
        let now = Instant::now();
        let saved = self.saved_votes.lock().take().zip(owner.as_ref()).filter(|_| has_vote);
        self.modify_view(|published, poll| {
            *published = Some(scene.clone());
            *poll = saved.map_or_else(votes::new_poll, |(saved, owner)| saved.restore(setup, owner, now));
        });

        let previous =
            running.replace(RunningScene { scene, purchases, owner, started_at: now, last_action_at: now });
        if let Some(previous) = previous {
            previous.purchases.release().await;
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
        scene.act(action)?;
        *last_action_at = Instant::now();

        // The action is already accepted. If an instance rejects the breakpoints now, the worker resends
        // them.
        while purchases.advance(&mut scene.columns).await.is_ok()
            && scene.has_unblocked_step()
            && last_action_at.elapsed() < STEP_TIMEOUT
        {
            tokio::time::sleep(STEP_POLL_INTERVAL).await;
            if scene.setup.has_lock() {
                read_row_and_lock(state, purchases, scene).await;
            }
        }
        self.observe(state, purchases, scene).await;
        self.publish(scene);
        Ok(())
    }

    /// Counts a vote sent from the address `from`.
    pub(crate) fn vote(&self, vote: Vote, from: SocketAddr) -> Result<(), Problem> {
        let mut result = Err(no_scene());
        self.modify_view(|published, poll| {
            if published.is_some() {
                result = vote.add_to(poll, from);
            }
        });
        result
    }

    /// Removes the scene from the pages, and releases its purchases.
    pub(crate) async fn end(&self) {
        self.remove(&mut *self.running.lock().await).await;
        *self.saved_votes.lock() = None;
    }

    /// Like [`Self::end`], but keeps the saved votes. The caller has locked `running`.
    async fn remove(&self, running: &mut Option<RunningScene>) {
        self.modify_view(|published, _| *published = None);
        if let Some(running) = running.take() {
            running.purchases.release().await;
        }
    }

    /// Ends an abandoned scene, or else publishes its progress.
    async fn poll(&self, state: &AppState, pages: &Pages) -> Result<(), !> {
        let mut running = self.running.lock().await;
        // A scene with a result stays on the pages, and needs no more work.
        running.take_if(|running| running.scene.result.is_some());
        let Some(RunningScene { scene, purchases, owner, started_at, last_action_at }) = &mut *running else {
            return Ok(());
        };

        let has_left = owner.as_mut().is_some_and(|owner| pages.has_left(owner, Instant::now()));
        let has_timed_out = last_action_at.elapsed() > IDLE_TIMEOUT || started_at.elapsed() > TIME_MAX;
        if has_left || has_timed_out {
            if let Some(owner) = owner.take().filter(|_| has_left) {
                let (votes, setup) = (self.poll.lock().clone(), scene.setup);
                *self.saved_votes.lock() = Some(SavedVotes { votes, setup, owner, ended_at: Instant::now() });
            }
            self.remove(&mut running).await;
            return Ok(());
        }

        // The prober logs a service that is down.
        if let Err(error) = purchases.advance(&mut scene.columns).await
            && error.slug != ProblemKind::InstancesUnavailable.slug()
        {
            tracing::warn!(%error, "an instance rejected the breakpoints of the scene");
        }
        self.observe(state, purchases, scene).await;
        self.publish(scene);
        Ok(())
    }

    /// Reads what the purchases have changed. Once they have ended, it has the scene judged.
    async fn observe(&self, state: &AppState, purchases: &Pair<AppState>, scene: &mut Scene) {
        read_row_and_lock(state, purchases, scene).await;
        if !scene.needs_audit() {
            return;
        }
        scene.statements = None;
        let read_records = records::read(&state.services, &scene.event_id, records::Search::AllCarts);
        let Ok(Ok(records)) = timeout(READ_TIMEOUT, read_records).await else { return };
        scene.statements = Statements::from_records(&records).map(|all| all.statements);

        if scene.is_over() && is_complete(&evaluate(&scene.event_id, &records, Timestamp::now())) {
            let service = state.upstream(scene.setup.challenge.service()).map(|service| service.view());
            let has_one_instance = scene.setup.has_lock() && service.is_some_and(|it| it.instances_up() < 2);
            scene.judge(&self.experiments.audit(purchases.evidence(&scene.columns, has_one_instance)).await);
            self.experiments.record(Experiment::of_scene(purchases.plan.scenario(), scene));
        }
    }

    /// Copies the running scene's progress to the published scene.
    fn publish(&self, scene: &Scene) {
        self.modify_view(|published, _| {
            published.iter_mut().for_each(|published| published.clone_from(scene))
        });
    }

    /// Modifies the published scene or its poll, and increases the revision if that changed anything.
    fn modify_view(&self, modify: impl FnOnce(&mut Option<Scene>, &mut Poll)) {
        let poll = &mut *self.poll.lock();
        self.view.send_modify(|view| {
            let before = view.scene.clone();
            modify(&mut view.scene, poll);
            view.scene.iter_mut().for_each(|scene| votes::show(poll, scene));
            if view.scene != before {
                // Use the clock, so that the revision also increases across restarts.
                view.revision = Timestamp::now().unix_millis().max(view.revision + 1);
            }
        });
    }
}

/// Reads the contested database row, and its lock from the lock cluster's leader.
async fn read_row_and_lock(state: &AppState, purchases: &Pair<AppState>, scene: &mut Scene) {
    let order = purchases.order(0);
    let call = match scene.setup.challenge {
        Challenge::SellTwice => state.inventory().peer.get(format!("/v1/events/{}/row", scene.event_id)),
        Challenge::PayTwice => {
            state.checkout().peer.post("/v1/fence/lookup").context(order.headers()).json(&order.body())
        }
    };
    let guarded = call.timeout(READ_TIMEOUT).send::<GuardedRow>().await.ok().map(|response| response.body);
    if scene.setup.has_lock() {
        let read_lock = async {
            let request = Outgoing::get(format!("/v1/locks/{}", guarded.as_ref()?.lock));
            let response = state.leader()?.send(&request, READ_TIMEOUT).await.ok()?;
            serde_json::from_slice::<Lock>(response.body()).ok()
        };
        scene.record_lock(read_lock.await.as_ref());
    }
    scene.row = guarded.map(|guarded| guarded.row);
}

/// Creates the event that the scene's purchases buy. The page's `labels.js` turns its name into a title.
async fn create_event(state: &AppState, plan: &Plan) -> Result<(), Problem> {
    let event = json!({
        "id": plan.event_id(0),
        "name": format!("Step by step: {} {}", plan.scenario(), plan.protections()),
        "capacity": plan.capacity,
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
