//! Runs random steps on the reference model, and records the results expected from the real state.
//!
//! The model also knows the current holder of a lock, which is needed for steps like "release this lock".

use lock_core::*;
use proptest::prelude::*;
use proptest_state_machine::ReferenceStateMachine;

use crate::histories::{Action, Step, TimedStep, limits, openings, step};
use crate::model::Model;

/// The leader's clock starts above zero, so that it has room to jump backwards.
const START_MS: u64 = 10_000;

/// The model after some steps.
#[derive(Clone, Debug)]
pub(crate) struct ModelRun {
    pub(crate) limits: Limits,
    /// The initial steps, which open the sessions.
    pub(crate) openings: Vec<TimedStep>,
    pub(crate) model: Model,
    clock_ms: u64,
    /// All commands so far, for steps that repeat one.
    sent: Vec<Command>,
    /// The last command with its results; `None` if the step was not a command.
    pub(crate) last: Option<Expected>,
}

/// A command, and the results that the model expects.
#[derive(Clone, Debug)]
pub(crate) struct Expected {
    pub(crate) at: u64,
    pub(crate) command: Command,
    pub(crate) reply: Reply,
    pub(crate) events: Vec<Event>,
}

impl ModelRun {
    fn new(limits: Limits, openings: Vec<TimedStep>) -> Self {
        let empty = Self {
            limits,
            model: Model::new(limits),
            clock_ms: START_MS,
            sent: vec![],
            last: None,
            openings: vec![],
        };
        let with_sessions = openings.iter().fold(empty, Self::step);
        Self { openings, ..with_sessions }
    }

    /// Returns a run with the same limits and no steps, not even the openings.
    pub(crate) fn reset(&self) -> Self {
        Self::new(self.limits, vec![])
    }

    /// Moves the clock, and applies the step's command to the model, if it has one.
    pub(crate) fn step(mut self, (clock_delta_ms, step): &TimedStep) -> Self {
        self.clock_ms = self.clock_ms.saturating_add_signed(*clock_delta_ms);
        self.last = self.command_for(step).map(|command| {
            self.sent.push(command.clone());
            let at = self.clock_ms;
            let (reply, events) = self.model.apply(at, &command);
            Expected { at, command, reply, events }
        });
        self
    }

    fn command_for(&self, step: &Step) -> Option<Command> {
        match step {
            Step::Apply(command) => Some(command.clone()),
            Step::Target { name, targets_holder, action } => {
                self.targeted_command(name, *targets_holder, *action)
            }
            Step::Repeat(_) if self.sent.is_empty() => None,
            Step::Repeat(index) => Some(self.sent[index % self.sent.len()].clone()),
            Step::Restore => None,
        }
    }

    /// Returns the command for the holder or the first waiter of a lock, if there is one.
    fn targeted_command(&self, name: &LockName, targets_holder: bool, action: Action) -> Option<Command> {
        let lock = self.model.locks().into_iter().find(|lock| lock.name == *name)?;
        let (session_id, acquire_id) = if targets_holder {
            let holder = lock.holder.as_ref()?;
            (holder.session_id, holder.acquire_id)
        } else {
            let waiter = lock.waiters.first()?;
            (waiter.session_id, waiter.acquire_id)
        };

        let command = match action {
            Action::Break => Command::Break { name: name.clone(), fencing_token: lock.holder?.fencing_token },
            Action::Release => Command::Release { session_id, acquire_id },
            Action::Abandon(delivery) => Command::Abandon { session_id, acquire_id, delivery },
            Action::Retry(delivery) => self.retry_command(session_id, acquire_id, delivery)?,
        };
        Some(command)
    }

    /// Returns a copy of the latest acquire with these ids, with the given delivery.
    fn retry_command(&self, session: SessionId, id: AcquireId, delivery: Delivery) -> Option<Command> {
        for command in self.sent.iter().rev() {
            if let Command::Acquire { session_id, acquire_id, ref names, wait, .. } = *command
                && session_id == session
                && acquire_id == id
            {
                return Some(Command::Acquire {
                    session_id,
                    acquire_id,
                    names: names.clone(),
                    wait,
                    delivery,
                });
            }
        }
        None
    }
}

/// Connects the model with `proptest-state-machine`.
pub(crate) struct Reference;

impl ReferenceStateMachine for Reference {
    type State = ModelRun;
    type Transition = TimedStep;

    fn init_state() -> BoxedStrategy<ModelRun> {
        (limits(), openings()).prop_map(|(limits, openings)| ModelRun::new(limits, openings)).boxed()
    }

    fn transitions(_: &ModelRun) -> BoxedStrategy<TimedStep> {
        step()
    }

    fn apply(run: ModelRun, step: &TimedStep) -> ModelRun {
        run.step(step)
    }
}
