//! Checks that a round actually tested a leader failover.
//!
//! An election before the first sale or after the last one cannot oversell a seat, and neither can a shop
//! that has stopped. Such a round is *unknown*. It is never *failed*, because a slow machine looks the same.

use std::collections::BTreeSet;

use ticketing_types::plural;

use crate::Record;
use crate::failover::timeline::Failover;

/// Describes the leader change, or returns which evidence is missing.
pub(super) fn check(records: &[Record], seen: &Failover) -> Result<String, &'static str> {
    let sales = || records.iter().filter(|record| record.answer.is_completed());
    let old = seen.cut.ok_or("the shop did not confirm that its leader was partitioned")?;
    if !sales().any(|sale| sale.answered_ms() <= old.at_ms) {
        return Err("no ticket was sold before the leader was partitioned");
    }
    let new = seen.elected.filter(|new| new.term > old.term && new.member != old.member);
    let new = new.ok_or("the shop did not report a new leader in time")?;
    let left = seen.seats_left.filter(|&left| left > 0).ok_or("no free seat was seen after the election")?;
    // An earlier buyer may have got the lock from the old leader, however late its response arrived.
    let earlier: BTreeSet<_> =
        records.iter().filter(|it| it.sent_ms < new.at_ms).map(|it| it.index).collect();
    if sales().all(|sale| earlier.contains(&sale.index)) {
        return Err("no buyer who arrived after the election got a ticket");
    }
    Ok(format!(
        "member {} (term {}) replaced member {} (term {}) with {} left, and the sale continued",
        new.member,
        new.term,
        old.member,
        old.term,
        plural(left, "seat")
    ))
}
