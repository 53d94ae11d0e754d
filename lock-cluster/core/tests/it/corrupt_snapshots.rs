//! Restores snapshots that each violate one invariant. All must be rejected.
//!
//! No command can produce such a state, so the types here mirror the snapshot format with plain, mutable
//! values.

use std::collections::BTreeMap;

use lock_core::limits::WAIT_MS_MAX;
use lock_core::{EndReason, Limits, LockState, RestoreError, SessionId};
use serde::Serialize;

const NOW: u64 = 1_000;
const TTL: u64 = 500;
const ANA: SessionId = SessionId::new(uuid::Uuid::from_u128(1));
const BEN: SessionId = SessionId::new(uuid::Uuid::from_u128(2));

/// Corrupts a valid snapshot.
type Damage = fn(&mut Stored);

#[test]
fn a_corrupt_snapshot_is_rejected_with_the_violated_invariant() {
    at_every_limit().restore().expect("each value is just allowed").check_invariants();

    let damages: [(&str, Damage); 14] = [
        ("but is not first in each queue", |stored| *stored.phase(BEN, 1) = granted(3, NOW)),
        ("but waits", |stored| *stored.phase(ANA, 1) = Phase::Waiting { until: NOW }),
        // With a counter that is too low, a later request would get a number or a token again.
        ("Arrival(3) is higher than the counter", |stored| stored.last_arrival -= 1),
        ("of b is higher than the counter", |stored| stored.last_token -= 1),
        ("was granted twice", |stored| *stored.phase(ANA, 2) = granted(1, NOW)),
        ("was acknowledged, but not forgotten", |stored| stored.session(BEN).acknowledged = Some(2)),
        ("expires too late", |stored| stored.session(ANA).expires_at += 1),
        ("in the future", |stored| *stored.phase(ANA, 1) = granted(1, NOW + 1)),
        ("longer than allowed", |stored| {
            *stored.phase(BEN, 1) = Phase::Waiting { until: NOW + WAIT_MS_MAX + 1 };
        }),
        ("2 sessions are open", |stored| stored.limits.sessions -= 1),
        ("2 names are locked", |stored| stored.limits.names -= 1),
        ("1 requests wait for a", |stored| stored.limits.waiters_per_name -= 1),
        ("a session has too many", |stored| stored.limits.acquisitions_per_session -= 1),
        ("there are too many", |stored| stored.limits.acquisitions -= 1),
    ];
    for (rule, damage) in damages {
        let mut stored = at_every_limit();
        damage(&mut stored);
        let error = stored.restore().expect_err(rule).to_string();
        assert!(error.contains(rule), "{rule}: {error}");
    }
}

/// Ana holds `a` and `b`. Ben waits for `a`, and has released `c`.
fn at_every_limit() -> Stored {
    let active = |name, arrival, phase| Acquisition::Active {
        names: vec![name],
        arrival,
        deliveries: Deliveries::Known(vec![0]),
        phase,
    };
    let session = |first, second| Session {
        ttl: TTL,
        label: "",
        expires_at: NOW + TTL,
        acknowledged: Some(1),
        acquisitions: [(1, first), (2, second)].into(),
    };
    let ana = session(active("a", 1, granted(1, NOW)), active("b", 2, granted(2, NOW)));
    let ben = session(
        active("a", 3, Phase::Waiting { until: NOW + WAIT_MS_MAX }),
        Acquisition::Finished { names: vec!["c"], reason: EndReason::Released },
    );
    Stored {
        version: 0,
        limits: Limits {
            acquisitions_per_session: 2,
            waiters_per_name: 1,
            sessions: 2,
            names: 2,
            acquisitions: 4,
        },
        now: NOW,
        last_token: 2,
        last_arrival: 3,
        sessions: [(ANA, ana), (BEN, ben)].into(),
    }
}

fn granted(fencing_token: u64, at: u64) -> Phase {
    Phase::Granted { fencing_token, at }
}

#[derive(Serialize)]
struct Stored {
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

impl Stored {
    fn restore(&self) -> Result<LockState, RestoreError> {
        LockState::restore(postcard::from_bytes(&postcard::to_stdvec(self).unwrap()).unwrap())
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
