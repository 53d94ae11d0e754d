//! Applies random histories (sequences of commands) to the real state and to a simple model, and compares the
//! two after each command.
//!
//! A failing history is shrunk before it is printed. Each run tries the same histories: `LOCK_CORE_SEED`
//! chooses others, and `LOCK_CORE_CASES` sets their number.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem;

use lock_core::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};

use crate::histories::{ACQUIRE_IDS, NAMES, SESSIONS, Step, TimedStep};
use crate::reference::{Expected, ModelRun, Reference};

const DEFAULT_CASES: u32 = 2_000;
/// Enough histories to produce every kind of result at least [`OCCURRENCES_MIN`] times.
const THOROUGH_CASES: u32 = 10_000;
const OCCURRENCES_MIN: u64 = 50;

/// How often each kind of reply and event occurred.
type Tally = BTreeMap<String, u64>;

thread_local! {
    static TALLY: RefCell<Tally> = const { RefCell::new(Tally::new()) };
}

#[test]
fn the_state_behaves_like_the_simple_model() {
    let cases = env_number("LOCK_CORE_CASES").map_or(DEFAULT_CASES, |cases| cases as u32);
    run_histories(cases);
}

#[test]
#[ignore = "slow"]
fn the_state_behaves_like_the_simple_model_also_in_rare_cases() {
    run_histories(THOROUGH_CASES);
}

fn run_histories(cases: u32) {
    let seed = env_number("LOCK_CORE_SEED").unwrap_or(1);
    println!("{cases} histories; repeat them with LOCK_CORE_SEED={seed} LOCK_CORE_CASES={cases}");

    let mut seed_bytes = [0x5e; 16]; // the second half is arbitrary padding
    seed_bytes[..8].copy_from_slice(&seed.to_le_bytes());
    // ChaCha would need more time than the test itself in a debug build.
    let rng = TestRng::from_seed(RngAlgorithm::XorShift, &seed_bytes);
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config.clone(), rng);

    let histories = Reference::sequential_strategy(1..60);
    let outcome = runner.run(&histories, |(initial, steps, seen_counter)| {
        RealRun::test_sequential(config.clone(), initial, steps, seen_counter);
        Ok(())
    });
    if let Err(failure) = outcome {
        panic!("seed {seed}: {failure}");
    }

    // Check coverage: the histories must produce every kind of result often enough.
    let tally = TALLY.with_borrow_mut(mem::take);
    println!("{tally:#?}");
    if cases >= THOROUGH_CASES {
        for kind in REQUIRED_KINDS {
            let occurrences = tally.get(*kind).copied().unwrap_or(0);
            assert!(occurrences >= OCCURRENCES_MIN, "{kind} occurred too rarely");
        }
    }
}

/// The kinds of result that must occur, as [`tally_results`] names them.
const REQUIRED_KINDS: &[&str] = &[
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
    "Reply Rejected(Acknowledged)",
    "Reply Rejected(NamesDiffer)",
    "Reply Rejected(NeverAnswered)",
    "Reply Rejected(NotHeld)",
    "Reply Rejected(SessionExpired)",
    "Reply Rejected(StaleToken)",
    "Reply Rejected(TokenFloorTooHigh)",
    "Reply Rejected(TooManyAcquisitions)",
    "Reply Rejected(TooManyNames)",
    "Reply Rejected(TooManySessions)",
    "Reply Rejected(TooManyUnacknowledged)",
    "Reply Rejected(TooManyWaiters)",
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

/// The system under test: the real state, plus what the safety checks track.
struct RealRun {
    state: LockState,
    /// Applies the same commands, but is never restored.
    never_restored: LockState,
    highest_token: u64,
    /// Each lock's holder, according to the events so far.
    holders: BTreeMap<LockName, (SessionId, AcquireId)>,
}

impl StateMachineTest for RealRun {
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
        let mut replay = expected.reset();
        for opening in &expected.openings {
            replay = replay.step(opening);
            run.apply_and_compare(&replay);
        }
        run
    }

    fn apply(mut run: Self, expected: &ModelRun, (_, step): TimedStep) -> Self {
        if matches!(step, Step::Restore) {
            run.restore();
        }
        run.apply_and_compare(expected);
        run
    }

    fn check_invariants(run: &Self, expected: &ModelRun) {
        run.compare_with_model(expected);
    }

    fn teardown(mut run: Self, _: ModelRun) {
        run.restore();
    }
}

impl RealRun {
    /// Applies the last command of the model and compares the results.
    fn apply_and_compare(&mut self, expected: &ModelRun) {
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
        self.check_safety(&applied);
        TALLY.with_borrow_mut(|tally| tally_results(&applied, tally));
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
            let expected = locks.iter().find(|lock| lock.name.as_str() == name);
            assert_eq!(state.lock(name), expected.cloned());
        }

        for session in 1..=SESSIONS {
            let session = SessionId::new(uuid::Uuid::from_u128(session));
            for id in (1..=ACQUIRE_IDS).map(AcquireId::new) {
                assert_eq!(state.acquisition(session, id), model.acquisition(session, id));
            }
        }
    }

    /// Checks that tokens grow and that no lock has two holders.
    fn check_safety(&mut self, applied: &Applied) {
        for event in &applied.events {
            match event {
                Event::Granted { session_id, acquire_id, fencing_token, names } => {
                    assert!(
                        fencing_token.get() > self.highest_token,
                        "a token is not higher than the one before"
                    );
                    self.highest_token = fencing_token.get();
                    for name in names {
                        let previous_holder = self.holders.insert(name.clone(), (*session_id, *acquire_id));
                        assert_eq!(previous_holder, None, "{name} has two holders");
                    }
                }
                Event::Released { session_id, acquire_id, names, .. } => {
                    for name in names {
                        let previous_holder = self.holders.remove(name);
                        assert_eq!(previous_holder, Some((*session_id, *acquire_id)));
                    }
                }
                _ => {}
            }
        }
    }

    /// Replaces the state with one restored from its snapshot, and checks that nothing changed.
    fn restore(&mut self) {
        let bytes = postcard::to_vec(&self.state.snapshot()).unwrap();
        let never_restored = postcard::to_vec(&self.never_restored.snapshot()).unwrap();
        assert_eq!(bytes, never_restored, "two replicas of one log differ");

        self.state = LockState::restore(postcard::from_bytes(&bytes).unwrap()).unwrap();
        self.state.check_invariants();
        let restored_bytes = postcard::to_vec(&self.state.snapshot()).unwrap();
        assert_eq!(bytes, restored_bytes, "the restored state differs");
    }
}

/// Counts a command's reply and events by kind.
fn tally_results(applied: &Applied, tally: &mut Tally) {
    let mut record = |kind: String| *tally.entry(kind).or_default() += 1;
    let variant_name = |debug: String| debug.split([' ', '(', '{']).next().unwrap_or_default().to_owned();
    match &applied.reply {
        Reply::Acquire(AcquireStatus::Ended(reason)) => record(format!("Reply Acquire({reason:?})")),
        Reply::Acquire(response) => {
            record(format!("Reply Acquire({})", variant_name(format!("{response:?}"))))
        }
        Reply::Rejected(rejection) => record(format!("Reply Rejected({rejection:?})")),
        Reply::KeptAlive { broken, .. } if !broken.is_empty() => record("reminded of a broken lock".into()),
        reply => record(format!("Reply {}", variant_name(format!("{reply:?}")))),
    }

    let granted_immediately = matches!(applied.reply, Reply::Acquire(AcquireStatus::Granted { .. }));
    for event in &applied.events {
        match event {
            Event::Granted { names, .. } if !granted_immediately => {
                record("granted after a wait".into());
                if names.as_slice().len() > 1 {
                    record("granted several names after a wait".into());
                }
            }
            Event::Released { reason, .. } => record(format!("Released {reason:?}")),
            Event::WaitEnded { reason, .. } => record(format!("WaitEnded {reason:?}")),
            _ => {}
        }
    }
}

fn env_number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable}={text} is not a number")))
}
