//! Restores snapshots that each violate one invariant. All must be rejected.
//!
//! No command can produce such a state, so the types here mirror the snapshot format with plain, mutable
//! values.

use std::collections::BTreeMap;

use lock_core::limits::WAIT_MS_MAX;
use lock_core::{EndReason, Limits, LockState, RestoreError, SessionId};
use serde::Serialize;

const NOW_MS: u64 = 1_000;
const TTL_MS: u64 = 500;
const ANA: SessionId = SessionId::new(uuid::Uuid::from_u128(1));
const BEN: SessionId = SessionId::new(uuid::Uuid::from_u128(2));

type Corruption = fn(&mut RawSnapshot);

#[test]
fn a_corrupt_snapshot_is_rejected_with_the_violated_invariant() {
    snapshot_at_every_limit().restore().expect("the uncorrupted snapshot is valid").check_invariants();

    // (part of the expected error, the change that causes it)
    let cases: [(&str, Corruption); 14] = [
        ("but is not first in each queue", |snapshot| *snapshot.phase(BEN, 1) = granted(3, NOW_MS)),
        ("but waits", |snapshot| *snapshot.phase(ANA, 1) = Phase::Waiting { until: NOW_MS }),
        // With a counter that is too low, a later request would reuse an arrival number or a token.
        ("Arrival(3) is higher than the counter", |snapshot| snapshot.last_arrival -= 1),
        ("of b is higher than the counter", |snapshot| snapshot.last_token -= 1),
        ("was granted twice", |snapshot| *snapshot.phase(ANA, 2) = granted(1, NOW_MS)),
        ("was acknowledged, but not forgotten", |snapshot| snapshot.session(BEN).acknowledged = Some(2)),
        ("expires too late", |snapshot| snapshot.session(ANA).expires_at += 1),
        ("in the future", |snapshot| *snapshot.phase(ANA, 1) = granted(1, NOW_MS + 1)),
        ("longer than allowed", |snapshot| {
            *snapshot.phase(BEN, 1) = Phase::Waiting { until: NOW_MS + WAIT_MS_MAX + 1 };
        }),
        ("2 sessions are open", |snapshot| snapshot.limits.sessions -= 1),
        ("2 names are locked", |snapshot| snapshot.limits.names -= 1),
        ("1 requests wait for a", |snapshot| snapshot.limits.waiters_per_name -= 1),
        ("a session has too many", |snapshot| snapshot.limits.acquisitions_per_session -= 1),
        ("there are too many", |snapshot| snapshot.limits.acquisitions -= 1),
    ];
    for (expected, corrupt) in cases {
        let mut snapshot = snapshot_at_every_limit();
        corrupt(&mut snapshot);
        let error = snapshot.restore().expect_err(expected).to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

/// Returns a valid snapshot whose counters, deadlines and sizes are all exactly at their limits. Ana holds
/// `a` and `b`. Ben waits for `a`, and has released `c`. Each uses the acquire ids 1 and 2.
fn snapshot_at_every_limit() -> RawSnapshot {
    let active = |name, arrival, phase| Acquisition::Active {
        names: vec![name],
        arrival,
        deliveries: Deliveries::Known(vec![0]),
        phase,
    };
    let session = |first, second| Session {
        ttl: TTL_MS,
        label: "",
        expires_at: NOW_MS + TTL_MS,
        acknowledged: Some(1),
        acquisitions: [(1, first), (2, second)].into(),
    };

    let ana = session(active("a", 1, granted(1, NOW_MS)), active("b", 2, granted(2, NOW_MS)));
    let ben = session(
        active("a", 3, Phase::Waiting { until: NOW_MS + WAIT_MS_MAX }),
        Acquisition::Finished { names: vec!["c"], reason: EndReason::Released },
    );

    RawSnapshot {
        version: 0,
        limits: Limits {
            acquisitions_per_session: 2,
            waiters_per_name: 1,
            sessions: 2,
            names: 2,
            acquisitions: 4,
        },
        now: NOW_MS,
        last_token: 2,
        last_arrival: 3,
        sessions: [(ANA, ana), (BEN, ben)].into(),
    }
}

fn granted(fencing_token: u64, at: u64) -> Phase {
    Phase::Granted { fencing_token, at }
}

/// Has the same encoding as `lock_core::Snapshot`, so the order of fields and variants matters.
#[derive(Serialize)]
struct RawSnapshot {
    /// The tag of the format's enum variant: 0 for the first version.
    version: u8,
    limits: Limits,
    now: u64,
    last_token: u64,
    last_arrival: u64,
    sessions: BTreeMap<SessionId, Session>,
}

#[derive(Serialize)]
struct Session {
    ttl: u64,
    label: &'static str,
    expires_at: u64,
    acknowledged: Option<u64>,
    acquisitions: BTreeMap<u64, Acquisition>,
}

#[derive(Serialize)]
enum Acquisition {
    Active { names: Vec<&'static str>, arrival: u64, deliveries: Deliveries, phase: Phase },
    Finished { names: Vec<&'static str>, reason: EndReason },
}

#[derive(Serialize)]
enum Deliveries {
    Known(Vec<u64>),
}

#[derive(Serialize)]
enum Phase {
    Waiting { until: u64 },
    Granted { fencing_token: u64, at: u64 },
}

impl RawSnapshot {
    fn restore(&self) -> Result<LockState, RestoreError> {
        let bytes = postcard::to_vec(self).unwrap();
        LockState::restore(postcard::from_bytes(&bytes).unwrap())
    }

    fn session(&mut self, session_id: SessionId) -> &mut Session {
        self.sessions.get_mut(&session_id).unwrap()
    }

    fn phase(&mut self, session_id: SessionId, acquire_id: u64) -> &mut Phase {
        match self.session(session_id).acquisitions.get_mut(&acquire_id) {
            Some(Acquisition::Active { phase, .. }) => phase,
            _ => panic!("{session_id}/{acquire_id} is not active"),
        }
    }
}
