//! Makes edits, audits, and undoes them.
//!
//! An audit costs much more than an edit. So edits of different purchases share one audit, and each counts as
//! found only if a finding names its own purchase. The others are tried again without those, and in the end
//! alone.

use std::collections::{BTreeMap, BTreeSet};

use ticketing_types::audit::Verdict;

use super::edits::Edit;
use super::shop::{Databases, QuietShop, Scope};

/// A promise names this many findings.
const FINDINGS_MAX: usize = 3;

/// What has become of the edits.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) found: usize,
    /// A constraint protects the data as well as the audit does.
    pub(super) refused: usize,
    /// The names of the edits that pass the audit.
    pub(super) passed: Vec<String>,
    /// The edits whose verdict is unknown, or whose purchase no finding names.
    pub(super) unclear: BTreeSet<String>,
}

/// Tries all edits. `may_pass` only helps to choose those that share an audit.
pub(super) async fn try_all(
    shop: &QuietShop<'_>,
    databases: &mut Databases,
    edits: &[Edit],
    may_pass: impl Fn(&str) -> bool,
) -> Outcome {
    let (mut groups, mut outcome) = (groups(shop, edits, may_pass), Outcome::default());
    while let Some(group) = groups.pop() {
        let mut made = Vec::new();
        for edit in group {
            if make(databases, edit).await {
                made.push(edit);
            } else if made.is_empty() {
                outcome.refused += 1;
            } else {
                // Another edit may have taken the same key.
                groups.push(vec![edit]);
            }
        }
        let Some(first) = made.first() else { continue };
        let (verdict, findings) = shop.verdict(first.scope).await;
        undo(databases, &made).await;

        let is_found = |edit: &Edit| {
            verdict == Verdict::Fail && shop.owner_of(&edit.row).is_none_or(|id| findings.contains(id))
        };
        let left: Vec<&Edit> = made.iter().copied().filter(|edit| !is_found(edit)).collect();
        outcome.found += made.len() - left.len();
        if verdict == Verdict::Pass {
            outcome.passed.extend(made.iter().map(|edit| edit.name.clone()));
        } else if left.len() < made.len() {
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
        let Some(owner) = shop.owner_of(&edit.row).filter(|_| !edit.is_borrowing) else {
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

/// Returns `false` if the database refuses the edit.
async fn make(databases: &mut Databases, edit: &Edit) -> bool {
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
