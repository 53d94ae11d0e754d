//! Applies edits, runs the audit, and reverts them.
//!
//! An audit costs much more than an edit, so edits of different purchases are batched into one audit. An edit
//! counts as found only if a finding names its purchase. The rest are retried in a smaller batch, and finally
//! one by one.

use std::collections::{BTreeMap, BTreeSet};

use ticketing_types::audit::Verdict;

use super::edits::Edit;
use super::shop::{Databases, QuietShop, Scope};

/// The most findings that the audit lists per invariant.
const FINDINGS_MAX: usize = 3;

/// The results of trying a set of edits.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) found: usize,
    /// Edits that the database rejected. A constraint protects the data as well as the audit does.
    pub(super) rejected: usize,
    /// The names of the edits that pass the audit.
    pub(super) passed: Vec<String>,
    /// The edits whose verdict is unknown, or whose purchase no finding names.
    pub(super) unclear: BTreeSet<String>,
}

/// Tries all edits. `may_pass` affects only how they are batched.
pub(super) async fn try_all(
    shop: &QuietShop<'_>,
    databases: &mut Databases,
    edits: &[Edit],
    may_pass: impl Fn(&str) -> bool,
) -> Outcome {
    let (mut groups, mut outcome) = (groups(shop, edits, may_pass), Outcome::default());
    while let Some(group) = groups.pop() {
        let mut applied = Vec::new();
        for edit in group {
            if apply(databases, edit).await {
                applied.push(edit);
            } else if applied.is_empty() {
                outcome.rejected += 1;
            } else {
                // Another edit may have taken the same key.
                groups.push(vec![edit]);
            }
        }
        let Some(first) = applied.first() else { continue };
        let (verdict, findings) = shop.verdict(first.scope).await;
        undo(databases, &applied).await;

        let is_found = |edit: &Edit| {
            verdict == Verdict::Fail && shop.owner_of(&edit.row).is_none_or(|id| findings.contains(id))
        };
        let left: Vec<&Edit> = applied.iter().copied().filter(|edit| !is_found(edit)).collect();
        outcome.found += applied.len() - left.len();
        if verdict == Verdict::Pass {
            outcome.passed.extend(applied.iter().map(|edit| edit.name.clone()));
        } else if left.len() < applied.len() {
            groups.push(left);
        } else if left.len() > 1 {
            groups.extend(left.into_iter().map(|edit| vec![edit]));
        } else {
            outcome.unclear.insert(format!("{}: {verdict:?}: {findings}", first.name));
        }
    }
    assert_eq!(shop.verdict(Scope::Shop).await, (Verdict::Pass, String::new()), "an edit was not undone");
    outcome
}

/// Puts the first edit of each purchase into one group, the second into the next, and so on.
fn groups<'e>(
    shop: &QuietShop<'_>,
    edits: &'e [Edit],
    may_pass: impl Fn(&str) -> bool,
) -> Vec<Vec<&'e Edit>> {
    let (mut groups, mut counts) = (Vec::new(), BTreeMap::<_, usize>::new());
    let mut shared = BTreeMap::<_, Vec<_>>::new();
    for edit in edits {
        let Some(owner) = shop.owner_of(&edit.row).filter(|_| !edit.uses_foreign_id) else {
            groups.push(vec![edit]);
            continue;
        };
        // Harmless edits with one name usually all pass, or all fail.
        let kind = (edit.scope, may_pass(&edit.name).then_some(&edit.name));
        let count = counts.entry((kind, owner)).or_default();
        *count += 1;
        shared.entry((kind, *count)).or_default().push(edit);
    }
    for group in shared.into_values() {
        let size = if may_pass(&group[0].name) { group.len() } else { FINDINGS_MAX };
        groups.extend(group.chunks(size).map(<[_]>::to_vec));
    }
    groups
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

async fn undo(databases: &mut Databases, edits: &[&Edit]) {
    for (service, database) in databases {
        let here = edits.iter().filter(|edit| edit.statements.iter().any(|(at, _)| at == service));
        match here.map(|edit| edit.undo.as_deref()).collect::<Option<Vec<_>>>() {
            Some(statements) if statements.is_empty() => {}
            Some(statements) => assert!(database.edit(&statements.join(";")).await, "{statements:?}"),
            None => database.restore().await,
        }
    }
}
