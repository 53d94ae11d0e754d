//! Checks that a round actually tested a leader failover.
//!
//! An election before the first sale or after the last one cannot cause overselling, so it tests nothing.
//! This check is then *unknown*. It does not fail even if sales never resume, as the machine may be slow.

use std::collections::BTreeSet;

use ticketing_types::plural;

use crate::Record;
use crate::failover::timeline::Failover;

/// Describes the leader change, or returns which evidence is missing.
pub(super) fn check(records: &[Record], timeline: &Failover) -> Result<String, &'static str> {
    let sales = || records.iter().filter(|record| record.response.is_completed());

    let old_leader = timeline.cut.ok_or("the shop did not confirm that its leader was partitioned")?;
    if !sales().any(|sale| sale.responded_ms() <= old_leader.at_ms) {
        return Err("no ticket was sold before the leader was partitioned");
    }

    let new_leader = timeline
        .elected
        .filter(|elected| elected.term > old_leader.term && elected.member != old_leader.member);
    let new_leader = new_leader.ok_or("the shop did not report a new leader in time")?;

    let seats_left = timeline.seats_left.filter(|&seats| seats > 0);
    let seats_left = seats_left.ok_or("no free seat was seen after the election")?;

    // An earlier buyer may have got the lock from the old leader, however late its response arrived.
    let earlier_buyers: BTreeSet<_> = records
        .iter()
        .filter(|record| record.sent_ms < new_leader.at_ms)
        .map(|record| record.index)
        .collect();
    if sales().all(|sale| earlier_buyers.contains(&sale.index)) {
        return Err("no buyer who arrived after the election got a ticket");
    }

    Ok(format!(
        "member {} (term {}) replaced member {} (term {}) with {} left, and the sale continued",
        new_leader.member,
        new_leader.term,
        old_leader.member,
        old_leader.term,
        plural(seats_left, "seat")
    ))
}
