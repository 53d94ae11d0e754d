//! Applies edits (deliberate corruptions of the databases), runs the audit, and reverts them.
//!
//! An audit costs much more than an edit, so edits of different purchases are batched into one audit. An edit
//! counts as found if the audit fails and names the edit's purchase, if it has one. The other edits of such a
//! batch are retried in a smaller one, and finally one by one.

use std::collections::{BTreeMap, BTreeSet};

use ticketing_types::audit::Verdict;

use super::edits::Edit;
use super::shop::{Databases, QuietShop, Scope};

/// The most findings that the audit lists per invariant.
const FINDINGS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Outcome {
    /// The number of edits that the audit detected.
    pub(super) found: usize,
    /// Edits that the database rejected. A constraint protects the data as well as the audit does.
    pub(super) rejected: usize,
    /// The names of the edits that pass the audit.
    pub(super) passed: Vec<String>,
    /// The edits whose verdict is unknown, or whose purchase no finding names.
    pub(super) unclear: BTreeSet<String>,
}

/// Tries all edits. `may_pass` tells by an edit's name whether it is harmless, which affects only batching.
pub(super) async fn try_all(
    shop: &QuietShop<'_>,
    databases: &mut Databases,
    edits: &[Edit],
    may_pass: impl Fn(&str) -> bool,
) -> Outcome {
    let mut batches = make_batches(shop, edits, may_pass);
    let mut outcome = Outcome::default();
    while let Some(batch) = batches.pop() {
        let mut applied = Vec::new();
        for edit in batch {
            if apply(databases, edit).await {
                applied.push(edit);
            } else if applied.is_empty() {
                outcome.rejected += 1;
            } else {
                // Retry it alone: an earlier edit in this batch may have taken the same primary key.
                batches.push(vec![edit]);
            }
        }

        let Some(first) = applied.first() else { continue };
        let (verdict, findings) = shop.verdict(first.scope).await;
        undo(databases, &applied).await;

        let is_found = |edit: &Edit| {
            verdict == Verdict::Fail && shop.purchase_id_in(&edit.row).is_none_or(|id| findings.contains(id))
        };
        let undetected: Vec<&Edit> = applied.iter().copied().filter(|edit| !is_found(edit)).collect();
        outcome.found += applied.len() - undetected.len();

        if verdict == Verdict::Pass {
            outcome.passed.extend(applied.iter().map(|edit| edit.name.clone()));
        } else if undetected.len() < applied.len() {
            // The audit lists few findings per invariant, so retry the edits that it did not name.
            batches.push(undetected);
        } else if undetected.len() > 1 {
            batches.extend(undetected.into_iter().map(|edit| vec![edit]));
        } else {
            outcome.unclear.insert(format!("{}: {verdict:?}: {findings}", first.name));
        }
    }

    let (verdict, findings) = shop.verdict(Scope::Shop).await;
    assert_eq!(verdict, Verdict::Pass, "an edit was not undone: {findings}");
    assert_eq!(findings, "", "an edit was not undone");
    outcome
}

/// Puts the first edit of each purchase into one batch, the second into the next, and so on.
///
/// An edit gets its own batch unless it concerns exactly one purchase.
fn make_batches<'e>(
    shop: &QuietShop<'_>,
    edits: &'e [Edit],
    may_pass: impl Fn(&str) -> bool,
) -> Vec<Vec<&'e Edit>> {
    let mut batches = Vec::new();
    let mut edits_per_purchase = BTreeMap::<_, usize>::new();
    let mut shared_batches = BTreeMap::<_, Vec<_>>::new();
    for edit in edits {
        let Some(purchase_id) = shop.purchase_id_in(&edit.row).filter(|_| !edit.uses_foreign_id) else {
            batches.push(vec![edit]);
            continue;
        };
        // Batch harmless edits by name, because those with the same name usually get the same verdict.
        let kind = (edit.scope, may_pass(&edit.name).then_some(&edit.name));
        let count = edits_per_purchase.entry((kind, purchase_id)).or_default();
        *count += 1;
        shared_batches.entry((kind, *count)).or_default().push(edit);
    }

    for batch in shared_batches.into_values() {
        let size = if may_pass(&batch[0].name) { batch.len() } else { FINDINGS_MAX };
        batches.extend(batch.chunks(size).map(<[_]>::to_vec));
    }
    batches
}

/// Returns `false` if the database rejects the edit.
async fn apply(databases: &mut Databases, edit: &Edit) -> bool {
    for (service, sql) in &edit.statements {
        if !databases.get_mut(service).unwrap().edit(sql).await {
            assert_eq!(edit.statements.len(), 1, "a part of an edit is refused: {sql}");
            return false;
        }
    }
    true
}

/// Reverts the edits. A database is restored completely if any of its edits has no undo statement.
async fn undo(databases: &mut Databases, edits: &[&Edit]) {
    for (service, database) in databases {
        let service_edits =
            edits.iter().filter(|edit| edit.statements.iter().any(|(target, _)| target == service));
        let undo_statements: Vec<_> = service_edits.map(|edit| edit.undo.as_deref()).collect();
        // Run these even before a restore: a trigger rejects deleting a row with malformed JSON.
        let statements: Vec<_> = undo_statements.iter().flatten().copied().collect();
        assert!(statements.is_empty() || database.edit(&statements.join(";")).await, "{statements:?}");
        if undo_statements.contains(&None) {
            database.restore().await;
        }
    }
}
