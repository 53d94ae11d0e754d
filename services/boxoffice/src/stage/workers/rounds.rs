//! Runs rounds (short load tests) one at a time, in the background, through the box office itself.
//!
//! Concurrent rounds on one machine would distort each other's measurements. The last fifty are kept in
//! memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use buyers::{Plan, Progress, RunId, Shop, ShopError};
use parking_lot::Mutex;
use service_core::problem::Problem;
use service_kit::tasks::Tasks;
use ticketing_types::ProblemKind;
use timestamp::Timestamp;

use super::experiments::Experiments;
use super::sales;
use crate::stage::domain::experiment::Experiment;
use crate::stage::domain::round::{RoundStatus, RoundView, StartRound};
use crate::stage::domain::sales::Sales;
use crate::state::AppState;

const HISTORY_MAX: usize = 50;
/// How long a round's result waits for the sales whose responses did not pass the box office.
const SALES_TIMEOUT: Duration = Duration::from_secs(10);

/// The recent rounds of this box office, newest first. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rounds {
    shop: Shop,
    history: Arc<Mutex<VecDeque<Round>>>,
    /// Rounds in progress; the shutdown waits briefly for them.
    pub(crate) tasks: Tasks,
    app: AppState,
    sales: Sales,
    experiments: Experiments,
}

/// A running or finished round.
struct Round {
    /// Its `progress` field keeps the initial value. [`Round::current_view`] fills in the live one.
    view: RoundView,
    /// The live progress, shared with the round's task.
    progress: Progress,
}

impl Round {
    fn is_running(&self) -> bool {
        self.view.status == RoundStatus::Running
    }

    fn current_view(&self) -> RoundView {
        RoundView { progress: self.progress.now(), ..self.view.clone() }
    }
}

impl Rounds {
    /// Creates an empty list of rounds, whose buyers will buy from `shop`.
    pub(crate) fn new(shop: Shop, app: AppState, sales: Sales, experiments: Experiments) -> Self {
        Self { shop, history: Arc::default(), tasks: Tasks::default(), app, sales, experiments }
    }

    /// Starts a round, unless another one is running.
    pub(crate) fn start(&self, request: StartRound) -> Result<RoundView, Problem> {
        let plan = request.plan(RunId::fresh())?;
        let mut history = self.history.lock();
        if let Some(running) = history.iter().find(|round| round.is_running()) {
            return Err(ProblemKind::RoundRunning
                .problem()
                .detail("another round is running; wait for it to finish")
                .with("round", &running.view.id)
                .retry_after(Duration::from_secs(5)));
        }
        Ok(self.launch(&mut history, request, plan))
    }

    /// Adds a round to the front of `history`, and spawns its task.
    fn launch(&self, history: &mut VecDeque<Round>, request: StartRound, plan: Plan) -> RoundView {
        let progress = Progress::default();
        let view = RoundView {
            id: format!("round-{}", plan.run),
            status: RoundStatus::Running,
            request,
            event_id: plan.event_id(0),
            started_at: Timestamp::now(),
            progress: progress.now(),
            result: None,
            detail: None,
            next: None,
        };
        history.push_front(Round { view: view.clone(), progress: progress.clone() });
        history.truncate(HISTORY_MAX);

        let rounds = self.clone();
        let probe = view.request.probe;
        self.tasks.spawn(async move { rounds.run(&plan, probe, &progress).await });
        view
    }

    /// Runs a round, records its result, and starts the second round if one was requested. With `probe`, a
    /// single purchase tests the strategy first.
    async fn run(&self, plan: &Plan, probe: bool, progress: &Progress) {
        let round = async {
            let report = if probe {
                buyers::round::run(&self.shop, plan, progress).await?
            } else {
                buyers::round::run_without_probe(&self.shop, plan, progress).await?
            };
            sales::add_missing(&self.app, &self.sales, &plan.event_id(0), report.sold, SALES_TIMEOUT).await;
            Ok(report)
        };
        let (status, result, detail) = tokio::select! {
            result = round => match result {
                Ok(report) => (RoundStatus::Done, Some(report), None),
                Err(error @ ShopError::StrategyUnavailable { .. }) => {
                    (RoundStatus::Skipped, None, Some(error.to_string()))
                }
                Err(error) => (RoundStatus::Failed, None, Some(error.to_string())),
            },
            () = self.app.shutdown.cancelled() => {
                (RoundStatus::Failed, None, Some("the box office was stopped".to_owned()))
            }
        };

        self.experiments.record(result.as_ref().map(|report| Experiment::of_round(plan.scenario(), report)));

        // There is one running round at a time, and it is the newest.
        let mut history = self.history.lock();
        self.app.log.round_ended(plan, &format!("{status:?}"), result.as_ref(), detail.as_deref());
        let Some(Round { view, .. }) = history.front_mut() else { return };
        view.status = status;
        view.result = result;
        view.detail = detail;

        // Start the second round under the same lock, so that no other round comes between the two.
        if let Some(request) = view.request.second_round()
            && !self.app.shutdown.is_cancelled()
            && let Ok(plan) = request.plan(RunId::fresh())
        {
            let second = self.launch(&mut history, request, plan);
            // The second round is now at the front, followed by the one that just ended.
            history[1].view.next = Some(second.id);
        }
    }

    /// Returns all rounds with their progress, newest first.
    pub(crate) fn list(&self) -> Vec<RoundView> {
        self.history.lock().iter().map(Round::current_view).collect()
    }

    pub(crate) fn newest(&self) -> Option<RoundView> {
        self.history.lock().front().map(Round::current_view)
    }

    /// Forgets the finished rounds. A running one continues, because a client may wait for it, but starts no
    /// second round.
    pub(crate) fn clear(&self) {
        self.history.lock().retain_mut(|round| {
            round.view.request.then = None;
            round.is_running()
        });
    }
}
