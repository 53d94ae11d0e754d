use super::*;

/// Returns what checkout knows after it has read these marks about itself.
fn checkout_with(marks: &[Mark]) -> Known {
    let own = marks[0].database;
    let mut known = Known::new(own, Vec::new());
    known.update(&Rows { databases: vec![own], marks: marks.to_vec() });
    known
}

fn billing_reports(mark: Mark) -> Ids {
    Ids { marks: vec![mark], ..Ids::new(DatabaseId::random(Service::Billing)) }
}

fn mark(number: i64) -> Mark {
    Mark::random(DatabaseId::parse("checkout-000000000001").unwrap(), number)
}

#[test]
fn a_mark_is_lost_unless_its_series_has_reached_it_or_it_is_older_than_all() {
    let first = mark(10);
    let known = checkout_with(&[first, first.renewed(500), mark(900)]);

    for kept in [first, first.renewed(11), first.renewed(500), mark(9)] {
        assert!(!known.lacks(kept), "{kept}");
    }
    for lost in [first.renewed(501), mark(10), mark(11), mark(900), mark(901)] {
        assert!(known.lacks(lost), "{lost}");
    }
}

#[test]
fn a_mark_is_missing_only_from_rows_of_this_database() {
    let mut known = checkout_with(&[mark(1)]);
    let billing = billing_reports(mark(2));
    assert!(known.must_reread_for(&billing));

    known.update(&Rows::default());
    known.record_report(&billing);
    assert!(!known.must_reread_for(&billing));
    assert_eq!(known.ids.lost, BTreeMap::new());
}

#[test]
fn a_stale_instance_of_the_partner_clears_a_loss_only_once_no_other_reports_it() {
    let (kept, lost) = (mark(1), mark(2));
    let mut known = checkout_with(&[kept]);
    for _ in 0..10 {
        known.tick();
        known.record_report(&billing_reports(lost));
        known.record_report(&billing_reports(kept));
        assert!(known.mismatch().is_some());
    }

    for _ in 0..REPORT_TTL_TICKS {
        known.tick();
    }
    assert!(known.mismatch().is_some(), "the partner is silent");
    known.record_report(&billing_reports(kept));
    assert_eq!(known.mismatch(), None);
}

#[test]
fn a_higher_mark_of_another_series_replaces_the_stored_one_only_once_its_owner_has_confirmed_that() {
    let (stored, higher) = (mark(10), mark(11));
    let own = DatabaseId::random(Service::Billing);
    let mut billing = Known::new(own, Vec::new());
    billing.update(&Rows { databases: vec![own, stored.database], marks: vec![stored] });

    let mut checkout = Ids { marks: vec![higher], ..Ids::new(stored.database) };
    assert!(billing.rows_for_renewal(&checkout).is_empty());
    checkout.confirmed.insert(Service::Billing, stored);
    assert_eq!(billing.rows_for_renewal(&checkout).mark.map(|mark| mark.latest), Some(higher));
}
