//! Runs rounds one at a time, in the background, through the front door itself.
//!
//! Concurrent rounds on one machine would distort each other's measurements. The last fifty are kept in
//! memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use buyers::{Plan, Progress, RunId, Shop, ShopError};
use chrono::Utc;
use parking_lot::{Mutex, MutexGuard};
use service_kit::{Problem, Tasks};
use ticketing_types::ProblemKind;
use tokio_util::sync::CancellationToken;

use crate::stage::domain::round::{RoundStatus, RoundView, StartRound};

/// How many rounds are kept.
const KEPT_MAX: usize = 50;
/// When to retry while another round runs.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// All rounds of this front door, newest first. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rounds {
    shop: Shop,
    kept: Arc<Mutex<VecDeque<(RoundView, Progress)>>>,
    /// Rounds in progress; the shutdown waits for them.
    pub(crate) tasks: Tasks,
    shutdown: CancellationToken,
}

impl Rounds {
    /// Creates an empty list of rounds, whose buyers will buy from `shop`.
    pub(crate) fn new(shop: Shop, shutdown: CancellationToken) -> Self {
        Self { shop, kept: Arc::default(), tasks: Tasks::default(), shutdown }
    }

    /// Starts a round, unless another one is running.
    pub(crate) fn start(&self, request: StartRound) -> Result<RoundView, Problem> {
        let plan = request.plan(RunId::fresh())?;
        let mut kept = self.kept();
        if let Some((running, _)) = kept.iter().find(|(round, _)| round.status == RoundStatus::Running) {
            return Err(ProblemKind::RoundRunning
                .problem()
                .detail("another round is running; wait for it to finish")
                .with("round", &running.id)
                .retry_after(RETRY_AFTER));
        }
        Ok(self.launch(&mut kept, request, plan))
    }

    fn launch(
        &self,
        kept: &mut VecDeque<(RoundView, Progress)>,
        request: StartRound,
        plan: Plan,
    ) -> RoundView {
        let progress = Progress::default();
        let round = RoundView {
            id: format!("round-{}", plan.run),
            status: RoundStatus::Running,
            request,
            event_id: plan.event_id(0),
            started_at: Utc::now(),
            progress: progress.now(),
            result: None,
            detail: None,
            next: None,
        };
        kept.push_front((round.clone(), progress.clone()));
        kept.truncate(KEPT_MAX);
        let rounds = self.clone();
        let probe = round.request.probe;
        self.tasks.spawn(async move { rounds.run(&plan, probe, &progress).await });
        round
    }

    async fn run(&self, plan: &Plan, probe: bool, progress: &Progress) {
        let round = async {
            if probe {
                buyers::round::run(&self.shop, plan, progress).await
            } else {
                buyers::round::run_without_probe(&self.shop, plan, progress).await
            }
        };
        let (status, result, detail) = tokio::select! {
            ended = round => match ended {
                Ok(report) => (RoundStatus::Done, Some(report), None),
                Err(error @ ShopError::StrategyUnavailable { .. }) => {
                    (RoundStatus::Skipped, None, Some(error.to_string()))
                }
                Err(error) => (RoundStatus::Failed, None, Some(error.to_string())),
            },
            () = self.shutdown.cancelled() => {
                (RoundStatus::Failed, None, Some("the front door was stopped".to_owned()))
            }
        };
        let verdict = result.as_ref().map(|report| report.verdict.name());
        tracing::info!(event.id = %plan.event_id(0), ?status, verdict, detail, "a round ended");
        // There is one running round at a time, and it is the newest.
        let mut kept = self.kept();
        let Some((round, _)) = kept.front_mut() else { return };
        round.status = status;
        round.result = result;
        round.detail = detail;
        // Under the same lock, so that no other round comes between the two.
        if let Some(second) = round.request.second().filter(|_| !self.shutdown.is_cancelled())
            && let Ok(plan) = second.plan(RunId::fresh())
        {
            let next = self.launch(&mut kept, second, plan);
            kept[1].0.next = Some(next.id);
        }
    }

    /// Returns all rounds with their progress, newest first.
    pub(crate) fn list(&self) -> Vec<RoundView> {
        self.kept().iter().map(with_progress).collect()
    }

    /// Returns the newest round with its progress.
    pub(crate) fn newest(&self) -> Option<RoundView> {
        self.kept().front().map(with_progress)
    }

    /// Forgets the finished rounds. A running one continues, because a client may wait for it, but starts no
    /// second round.
    pub(crate) fn clear(&self) {
        self.kept().retain_mut(|(round, _)| {
            round.request.then = None;
            round.status == RoundStatus::Running
        });
    }

    fn kept(&self) -> MutexGuard<'_, VecDeque<(RoundView, Progress)>> {
        self.kept.lock()
    }
}

fn with_progress((round, progress): &(RoundView, Progress)) -> RoundView {
    RoundView { progress: progress.now(), ..round.clone() }
}
