//! Applies 10,000 random histories to the real state and to a simple model, and compares both after each
//! command.
//!
//! A failing history is shrunk before it is printed. Each run tries the same histories: `LOCK_CORE_SEED`
//! chooses others, and `LOCK_CORE_CASES` sets their number.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem;

use lock_core::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};

use crate::histories::{ACQUIRE_IDS, NAMES, SESSIONS, Step, Timed};
use crate::reference::{Expected, ModelRun, Reference};

/// How often each kind of reply and event occurred.
type Tally = BTreeMap<String, u64>;

thread_local! {
    static TALLY: RefCell<Tally> = const { RefCell::new(Tally::new()) };
}

#[test]
fn the_state_behaves_like_the_simple_model() {
    compare_with_the_model(number("LOCK_CORE_CASES").unwrap_or(2_000) as u32);
}

#[thorough::only]
#[test]
fn the_state_behaves_like_the_simple_model_also_in_rare_cases() {
    compare_with_the_model(10_000);
}

fn compare_with_the_model(cases: u32) {
    let seed = number("LOCK_CORE_SEED").unwrap_or(1);
    println!("{cases} histories; repeat them with LOCK_CORE_SEED={seed} LOCK_CORE_CASES={cases}");

    // ChaCha would need more time than the test itself in a debug build.
    let mut bytes = [0x5e; 16];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config.clone(), TestRng::from_seed(RngAlgorithm::XorShift, &bytes));
    let histories = Reference::sequential_strategy(1..60);
    let outcome = runner.run(&histories, |(initial, steps, seen)| {
        Run::test_sequential(config.clone(), initial, steps, seen);
        Ok(())
    });
    if let Err(failure) = outcome {
        panic!("seed {seed}: {failure}");
    }
    // Check coverage: the histories must produce every kind of result often enough.
    let tally = TALLY.with_borrow_mut(mem::take);
    println!("{tally:#?}");
    if cases >= 10_000 {
        for kind in EXPECTED {
            assert!(tally.get(*kind).is_some_and(|n| *n >= 50), "{kind} occurred too rarely");
        }
    }
}

/// The results that must occur.
const EXPECTED: &[&str] = &[
    "Reply Acquire(Abandoned)",
    "Reply Acquire(Broken)",
    "Reply Acquire(Granted)",
    "Reply Acquire(Held)",
    "Reply Acquire(Queued)",
    "Reply Acquire(Released)",
    "Reply Acquire(TimedOut)",
    "Reply Broken",
    "Reply Expired",
    "Reply KeptAlive",
    "Reply Refused(Acknowledged)",
    "Reply Refused(NamesDiffer)",
    "Reply Refused(NeverAnswered)",
    "Reply Refused(NotHeld)",
    "Reply Refused(SessionExpired)",
    "Reply Refused(StaleToken)",
    "Reply Refused(TokenFloorTooHigh)",
    "Reply Refused(TooManyAcquisitions)",
    "Reply Refused(TooManyNames)",
    "Reply Refused(TooManySessions)",
    "Reply Refused(TooManyUnacknowledged)",
    "Reply Refused(TooManyWaiters)",
    "Reply Released",
    "Reply SessionClosed",
    "Reply SessionOpened",
    "Reply TokenFloor",
    "granted after a wait",
    "granted several names after a wait",
    "reminded of a broken lock",
    "Released Abandoned",
    "Released Broken",
    "Released Released",
    "Released SessionClosed",
    "Released SessionExpired",
    "WaitEnded Abandoned",
    "WaitEnded Released",
    "WaitEnded SessionClosed",
    "WaitEnded SessionExpired",
    "WaitEnded TimedOut",
];

/// The real state, and checks that do not need the model.
struct Run {
    state: LockState,
    /// Applies the same commands, but is never restored.
    never_restored: LockState,
    highest_token: u64,
    holders: BTreeMap<LockName, (SessionId, AcquireId)>,
}

impl StateMachineTest for Run {
    type SystemUnderTest = Self;
    type Reference = Reference;

    fn init_test(expected: &ModelRun) -> Self {
        let mut run = Self {
            state: LockState::with_limits(expected.limits),
            never_restored: LockState::with_limits(expected.limits),
            highest_token: 0,
            holders: BTreeMap::new(),
        };
        // Replay on the real state the session openings that the model has already applied.
        let fresh = ModelRun::before(expected);
        expected.openings.iter().fold(fresh, |expected, opening| {
            let expected = expected.step(opening);
            run.follow(&expected);
            expected
        });
        run
    }

    fn apply(mut run: Self, expected: &ModelRun, (_, step): Timed) -> Self {
        if matches!(step, Step::Restore) {
            run.restore();
        }
        run.follow(expected);
        run
    }

    fn check_invariants(run: &Self, expected: &ModelRun) {
        run.compare_with_model(expected);
    }

    fn teardown(mut run: Self, _: ModelRun) {
        run.restore();
    }
}

impl Run {
    /// Applies the last command of the model and compares the results.
    fn follow(&mut self, expected: &ModelRun) {
        let Some(Expected { at, command, reply, events }) = &expected.last else {
            return;
        };
        let at = ClusterTime::from_ms(*at);
        let applied = self.state.apply(at, command.clone());
        if !cfg!(debug_assertions) {
            self.state.check_invariants(); // debug builds do it in `apply`
        }
        assert_eq!(&applied.reply, reply, "the reply to {command:?}");
        assert_eq!(&applied.events, events, "the events of {command:?}");
        assert_eq!(self.never_restored.apply(at, command.clone()), applied);
        self.check_history(&applied);
        TALLY.with_borrow_mut(|tally| count(&applied, tally));
    }

    fn compare_with_model(&self, ModelRun { model, .. }: &ModelRun) {
        let state = &self.state;
        assert_eq!(state.now().as_ms(), model.now);
        assert_eq!(state.last_token().get(), model.last_token);
        assert_eq!(state.counts(), model.counts());
        assert_eq!(state.next_deadline().map(ClusterTime::as_ms), model.next_deadline());
        let locks = model.locks();
        assert_eq!(&state.locks("", usize::MAX), &locks);
        for name in NAMES {
            let known = locks.iter().find(|lock| lock.name.as_str() == name);
            assert_eq!(state.lock(name), known.cloned());
        }
        for session in 1..=SESSIONS {
            let session = SessionId::new(uuid::Uuid::from_u128(session));
            for id in (1..=ACQUIRE_IDS).map(AcquireId::new) {
                assert_eq!(state.acquisition(session, id), model.acquisition(session, id));
            }
        }
    }

    /// Checks that tokens grow and that no lock has two holders.
    fn check_history(&mut self, applied: &Applied) {
        for event in &applied.events {
            match event {
                Event::Granted { session_id, acquire_id, fencing_token, names } => {
                    assert!(
                        fencing_token.get() > self.highest_token,
                        "a token is not higher than the one before"
                    );
                    self.highest_token = fencing_token.get();
                    for name in names {
                        let before = self.holders.insert(name.clone(), (*session_id, *acquire_id));
                        assert_eq!(before, None, "{} has two holders", name);
                    }
                }
                Event::Released { session_id, acquire_id, names, .. } => {
                    for name in names {
                        let before = self.holders.remove(name);
                        assert_eq!(before, Some((*session_id, *acquire_id)));
                    }
                }
                _ => {}
            }
        }
    }

    fn restore(&mut self) {
        let bytes = postcard::to_stdvec(&self.state.snapshot()).unwrap();
        let never_restored = postcard::to_stdvec(&self.never_restored.snapshot()).unwrap();
        assert_eq!(bytes, never_restored, "two replicas of one log differ");
        self.state = LockState::restore(postcard::from_bytes(&bytes).unwrap()).unwrap();
        self.state.check_invariants();
        let again = postcard::to_stdvec(&self.state.snapshot()).unwrap();
        assert_eq!(bytes, again, "the restored state differs");
    }
}

fn count(applied: &Applied, tally: &mut Tally) {
    let mut saw = |kind: String| *tally.entry(kind).or_default() += 1;
    let variant = |debug: String| debug.split([' ', '(', '{']).next().unwrap_or_default().to_owned();
    match &applied.reply {
        Reply::Acquire(AcquireAnswer::Ended(reason)) => saw(format!("Reply Acquire({reason:?})")),
        Reply::Acquire(answer) => saw(format!("Reply Acquire({})", variant(format!("{answer:?}")))),
        Reply::Refused(refusal) => saw(format!("Reply Refused({refusal:?})")),
        Reply::KeptAlive { broken, .. } if !broken.is_empty() => saw("reminded of a broken lock".into()),
        reply => saw(format!("Reply {}", variant(format!("{reply:?}")))),
    }
    let at_once = matches!(applied.reply, Reply::Acquire(AcquireAnswer::Granted { .. }));
    for event in &applied.events {
        match event {
            Event::Granted { names, .. } if !at_once => {
                saw("granted after a wait".into());
                if names.as_slice().len() > 1 {
                    saw("granted several names after a wait".into());
                }
            }
            Event::Released { reason, .. } => saw(format!("Released {reason:?}")),
            Event::WaitEnded { reason, .. } => saw(format!("WaitEnded {reason:?}")),
            _ => {}
        }
    }
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable}={text} is not a number")))
}
