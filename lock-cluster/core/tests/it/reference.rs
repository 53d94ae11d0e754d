//! Runs random steps on the reference model, and records the results expected from the real state.
//!
//! The model also knows the current holder of a lock, which is needed for steps like "release this lock".

use lock_core::*;
use proptest::prelude::*;
use proptest_state_machine::ReferenceStateMachine;

use crate::histories::{Action, Step, Timed, limits, openings, step};
use crate::model::Model;

/// The model after some steps.
#[derive(Clone, Debug)]
pub(crate) struct ModelRun {
    pub(crate) limits: Limits,
    pub(crate) openings: Vec<Timed>,
    pub(crate) model: Model,
    clock: u64,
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
    fn begin(limits: Limits, openings: Vec<Timed>) -> Self {
        let empty = Self {
            limits,
            model: Model::new(limits),
            clock: 10_000,
            sent: vec![],
            last: None,
            openings: vec![],
        };
        let with_sessions = openings.iter().fold(empty, Self::step);
        Self { openings, ..with_sessions }
    }

    /// Returns the run before its first step.
    pub(crate) fn before(&self) -> Self {
        Self::begin(self.limits, vec![])
    }

    pub(crate) fn step(mut self, (moved, step): &Timed) -> Self {
        self.clock = self.clock.saturating_add_signed(*moved);
        self.last = self.command_for(step).map(|command| {
            self.sent.push(command.clone());
            let at = self.clock;
            let (reply, events) = self.model.apply(at, &command);
            Expected { at, command, reply, events }
        });
        self
    }

    fn command_for(&self, step: &Step) -> Option<Command> {
        match step {
            Step::Apply(command) => Some(command.clone()),
            Step::Target(name, holder, action) => self.target(name, *holder, *action),
            Step::Repeat(_) if self.sent.is_empty() => None,
            Step::Repeat(index) => Some(self.sent[index % self.sent.len()].clone()),
            Step::Restore => None,
        }
    }

    /// Returns the command for the holder or the first waiter of a lock, if there is one.
    fn target(&self, name: &LockName, holder: bool, action: Action) -> Option<Command> {
        let lock = self.model.locks().into_iter().find(|lock| lock.name == *name)?;
        let (session_id, acquire_id) = if holder {
            lock.holder.as_ref().map(|one| (one.session_id, one.acquire_id))?
        } else {
            lock.waiters.first().map(|one| (one.session_id, one.acquire_id))?
        };
        Some(match action {
            Action::Break => Command::Break { name: name.clone(), fencing_token: lock.holder?.fencing_token },
            Action::Release => Command::Release { session_id, acquire_id },
            Action::Abandon(delivery) => Command::Abandon { session_id, acquire_id, delivery },
            Action::Retry(by) => {
                let asked = |command: &&Command| {
                    matches!(command, Command::Acquire { session_id: s, acquire_id: a, .. }
                        if (*s, *a) == (session_id, acquire_id))
                };
                let mut again = self.sent.iter().rev().find(asked)?.clone();
                if let Command::Acquire { delivery, .. } = &mut again {
                    *delivery = by;
                }
                again
            }
        })
    }
}

/// Connects the model with `proptest-state-machine`.
pub(crate) struct Reference;

impl ReferenceStateMachine for Reference {
    type State = ModelRun;
    type Transition = Timed;

    fn init_state() -> BoxedStrategy<ModelRun> {
        (limits(), openings()).prop_map(|(limits, openings)| ModelRun::begin(limits, openings)).boxed()
    }

    fn transitions(_: &ModelRun) -> BoxedStrategy<Timed> {
        step()
    }

    fn apply(run: ModelRun, step: &Timed) -> ModelRun {
        run.step(step)
    }
}
