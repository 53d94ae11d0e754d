//! Generates the edits of each row: delete it, copy it, and change each of its values in several ways.
//!
//! Nothing here is random, so each run makes the same edits.

use serde_json::Value;

use super::shop::Scope;
use super::tables::{Column, Table, literal};

/// Enum values by column, where "" matches any column. Each value is changed to every other in its set.
const ENUM_VALUES: [(&str, &[&str]); 10] = [
    ("purchase.status", &["pending", "completed", "rejected", "cancelled"]),
    ("purchase.saga", &["capturing", "completed", "rejected", "busy", "cancelled"]),
    ("hold.status", &["placed", "confirmed", "released", "expired", "closed"]),
    (
        "payment.status",
        &["authorizing", "authorized", "capturing", "captured", "voiding", "voided", "declined"],
    ),
    ("refund.status", &["pending", "done", "refused"]),
    ("entry.kind", &["authorize", "decline", "failure", "capture", "void", "refund"]),
    ("", &["EUR", "USD"]),
    ("", &["raft", "none"]),
    ("", &["stable", "fresh"]),
    ("", &["true", "false"]),
];

const UUID_LEN: usize = 36;

/// These copied rows belong to neither event on sale, so they need the shop-wide audit. The per-event audits
/// must detect every other edit.
const COPIES_WITHOUT_EVENT: [&str; 5] = [
    "event copied",
    "hold copied",
    "entry copied with new reference",
    "purchase_of_event copied with new event_id",
    "refund copied with new payment_id",
];

pub(super) struct Edit {
    /// For example `hold.status released → expired`, `event.version higher` or `entry void copied`.
    pub(super) name: String,
    /// The service and SQL text of each statement.
    pub(super) statements: Vec<(&'static str, String)>,
    /// SQL that reverts a single-statement edit. If `None`, all tables must be restored.
    pub(super) undo: Option<String>,
    /// The row's values, used to identify its purchase.
    pub(super) row: String,
    /// Whether the edit writes another row's id. A finding may then name that row's purchase too.
    pub(super) uses_foreign_id: bool,
    /// The audit that must find it.
    pub(super) scope: Scope,
}

/// How a value is changed, and the new value.
type Change = (String, Option<String>);

pub(super) fn all(service: &'static str, tables: &[Table]) -> Vec<Edit> {
    let mut edits = Vec::new();
    for table in tables {
        // `refused_token` is empty unless a lock holder was paused.
        assert!(!table.rows.is_empty() || table.name == "refused_token", "{} has no row to edit", table.name);
        edits.extend((0..table.rows.len()).flat_map(|at| row_edits(service, table, at)));
    }
    edits
}

fn row_edits(service: &'static str, table: &Table, at: usize) -> Vec<Edit> {
    let (name, row) = (&table.name, &table.rows[at]);
    let cells = || table.columns.iter().zip(row);
    let keys = table.keys_of(row);
    let this_row = keys.join(" and ");
    let text = row.iter().flatten().map(String::as_str).collect::<Vec<_>>().join(" ");
    let edit = |name: String, sql| Edit {
        scope: if COPIES_WITHOUT_EVENT.iter().any(|copy| name.starts_with(copy)) {
            Scope::Shop
        } else {
            Scope::Events
        },
        name,
        statements: vec![(service, sql)],
        undo: None,
        row: text.clone(),
        uses_foreign_id: false,
    };

    let mut edits = vec![edit(format!("{name} deleted"), format!("delete from {name} where {this_row}"))];

    // A copy needs a new primary key, so vary each key column in turn.
    let kind = cells().find(|(column, _)| column.name == "kind").and_then(|(_, kind)| kind.clone());
    for (key, value) in cells().filter(|(column, _)| column.is_key) {
        let new_key = match is_number(key) {
            true => format!("(select max({}) + 1 from {name} where {})", key.name, keys[0]),
            false => literal(&value.as_deref().map(change_last_char)),
        };
        let copied = cells().map(|(column, _)| match column.name.as_str() {
            name if name == key.name => new_key.clone(),
            unique @ ("merchant_key" | "entry_id") => format!("{unique} || '-copy'"),
            name => name.to_owned(),
        });
        let sql = format!(
            "insert into {name} select {} from {name} where {this_row}",
            copied.collect::<Vec<_>>().join(", ")
        );
        let kind = kind.as_deref().unwrap_or_default();
        edits.push(edit(format!("{name} copied with new {} {kind}", key.name), sql));
    }

    for (index, (column, value)) in cells().enumerate() {
        let place = format!("{name}.{}", column.name);
        // Take the next different value in this column: it is well-formed, but belongs to another row.
        let mut others = table.rows.iter().cycle().skip(at).take(table.rows.len()).map(|row| &row[index]);
        let other = others.find(|other| other.is_some() && *other != value).cloned().flatten();
        for (how, new) in changes(&place, column, value.as_deref(), other.clone()) {
            let set =
                |value| format!("update {name} set {} = {} where {this_row}", column.name, literal(value));
            let undo = (!column.is_key).then(|| set(value));
            let uses_foreign_id = new == other && other.as_ref().is_some_and(|other| other.len() >= UUID_LEN);
            edits.push(Edit { undo, uses_foreign_id, ..edit(format!("{place}{how}"), set(&new)) });
        }
    }
    edits
}

fn changes(place: &str, column: &Column, value: Option<&str>, other: Option<String>) -> Vec<Change> {
    let is_time = column.name == "at" || column.name.ends_with("_at") || column.name.ends_with("_until");
    let change = |how: &str, new: &str| (format!(" {how}"), Some(new.to_owned()));
    let mut changes = vec![change("invalid", "Not Valid\t")];
    let Some(value) = value else {
        let made_up = if is_time { "2020-01-01T00:00:00+00:00" } else { "1" };
        changes.push(change("set", other.as_deref().unwrap_or(made_up)));
        return changes;
    };
    changes.push((" null".to_owned(), None));
    if column.sql_type == "boolean" {
        changes.push(change("flipped", if matches!(value, "0" | "false") { "1" } else { "0" }));
    } else if is_number(column) {
        let number: i64 = value.parse().unwrap();
        changes.extend([
            change("higher", &(number + 1).to_string()),
            change("lower", &(number - 1).to_string()),
        ]);
    } else if is_time {
        changes.extend(
            [("earlier", 2020), ("later", 2120)]
                .map(|(how, year)| change(how, &format!("{year}{}", &value[4..]))),
        );
    } else if let Ok(json @ (Value::Object(_) | Value::Array(_))) = value.parse() {
        changes.extend(changes_of_json(place, &json, &json, ""));
    } else {
        changes.extend(other_texts(place, value, other).iter().map(|(how, new)| change(how, new)));
    }
    changes
}

/// Changes each value inside `json`, which is at `path` in the `whole` document.
fn changes_of_json(place: &str, whole: &Value, json: &Value, path: &str) -> Vec<Change> {
    let inside =
        |key: &dyn std::fmt::Display, json| changes_of_json(place, whole, json, &format!("{path}/{key}"));
    let new_values: Vec<Value> = match json {
        Value::Object(members) => return members.iter().flat_map(|(key, json)| inside(key, json)).collect(),
        Value::Array(items) => {
            return items.iter().enumerate().flat_map(|(at, json)| inside(&at, json)).collect();
        }
        Value::Null => vec![],
        Value::Bool(flag) => vec![(!flag).into()],
        Value::Number(number) => vec![(number.as_f64().unwrap() as i64 + 1).into()],
        Value::String(text) => {
            other_texts(place, text, None).into_iter().map(|(_, new)| new.into()).collect()
        }
    };
    let change = |new| {
        let mut whole = whole.clone();
        *whole.pointer_mut(path).unwrap() = new;
        (path.to_owned(), Some(whole.to_string()))
    };
    new_values.into_iter().map(change).collect()
}

fn other_texts(place: &str, text: &str, other: Option<String>) -> Vec<(String, String)> {
    match ENUM_VALUES.iter().find(|(only_at, words)| place.starts_with(only_at) && words.contains(&text)) {
        Some((_, words)) => {
            let others = words.iter().filter(|word| **word != text);
            others.map(|word| (format!("{text} → {word}"), (*word).to_owned())).collect()
        }
        None => {
            [change_last_char(text)].into_iter().chain(other).map(|new| ("changed".to_owned(), new)).collect()
        }
    }
}

/// Changes the last character, in a way that keeps an id well-formed.
fn change_last_char(text: &str) -> String {
    let (start, last) = text.split_at(text.len() - 1);
    format!("{start}{}", if last == "a" { "b" } else { "a" })
}

fn is_number(column: &Column) -> bool {
    column.sql_type.contains("int")
}
