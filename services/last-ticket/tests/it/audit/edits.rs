//! Generates the database corruptions ("edits") that the audit should detect. Each row is deleted, is copied,
//! and has each of its values changed in several ways.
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

/// Name prefixes of the edits from [`Row::copies`] whose new row belongs to no event on sale. They are
/// checked by the shop-wide audit, and all other edits by the per-event audits.
const COPIES_WITHOUT_EVENT: [&str; 5] = [
    "event copied",
    "hold copied",
    "entry copied with new reference",
    "purchase_of_event copied with new event_id",
    "refund copied with new payment_id",
];

/// One deliberate corruption of the stored records.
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

struct Change {
    /// Follows `table.column` in the edit's name, for example ` higher` or a JSON pointer.
    name_suffix: String,
    /// `None` stands for SQL's null.
    new_value: Option<String>,
}

/// Returns the edits of every row in a service's tables.
///
/// Omits `database_id` and `database_start`. A running service takes an edit of them for a replaced database,
/// and from its next check on rejects requests. `starts::database_ids` tests that.
pub(super) fn all(service: &'static str, tables: &[Table]) -> Vec<Edit> {
    let mut edits = Vec::new();
    for table in tables.iter().filter(|table| !table.name.starts_with("database_")) {
        // `refused_token` is empty unless a lock holder was paused.
        assert!(!table.rows.is_empty() || table.name == "refused_token", "{} has no row to edit", table.name);
        for row_index in 0..table.rows.len() {
            let row = Row { service, table, index: row_index, values: &table.rows[row_index] };
            edits.push(row.deletion());
            edits.extend(row.copies());
            edits.extend(row.updates());
        }
    }
    edits
}

struct Row<'a> {
    service: &'static str,
    table: &'a Table,
    index: usize,
    values: &'a [Option<String>],
}

impl Row<'_> {
    fn deletion(&self) -> Edit {
        let table = &self.table.name;
        self.edit(format!("{table} deleted"), format!("delete from {table} where {}", self.condition()))
    }

    /// Returns edits that insert a copy of the row: one per primary key column, with a new value in it.
    fn copies(&self) -> Vec<Edit> {
        let table = &self.table.name;
        let key_conditions = self.table.key_conditions(self.values);
        let kind_cell = self.cells().find(|(column, _)| column.name == "kind");
        let kind = kind_cell.and_then(|(_, kind)| kind.as_deref()).unwrap_or_default();

        let mut edits = Vec::new();
        for (key, value) in self.cells().filter(|(column, _)| column.is_key) {
            let new_key = if is_number(key) {
                format!("(select max({}) + 1 from {table} where {})", key.name, key_conditions[0])
            } else {
                literal(&value.as_deref().map(change_last_char))
            };
            let expressions = self.cells().map(|(column, _)| match column.name.as_str() {
                name if name == key.name => new_key.clone(),
                unique @ ("merchant_key" | "entry_id") => format!("{unique} || '-copy'"),
                name => name.to_owned(),
            });
            let select_list = expressions.collect::<Vec<_>>().join(", ");
            let sql =
                format!("insert into {table} select {select_list} from {table} where {}", self.condition());
            edits.push(self.edit(format!("{table} copied with new {} {kind}", key.name), sql));
        }
        edits
    }

    /// Returns the edits that change a single value.
    fn updates(&self) -> Vec<Edit> {
        let table = &self.table.name;
        let condition = self.condition();

        let mut edits = Vec::new();
        for (column_index, (column, value)) in self.cells().enumerate() {
            let column_path = format!("{table}.{}", column.name);
            let foreign_value = self.next_different_value(column_index);
            let is_id = foreign_value.as_ref().is_some_and(|value| value.len() >= UUID_LEN);
            let update_to = |value: &Option<String>| {
                format!("update {table} set {} = {} where {condition}", column.name, literal(value))
            };

            for Change { name_suffix, new_value } in
                changes(&column_path, column, value.as_deref(), foreign_value.clone())
            {
                edits.push(Edit {
                    // Once its key has changed, the row no longer matches the condition.
                    undo: if column.is_key { None } else { Some(update_to(value)) },
                    uses_foreign_id: is_id && new_value == foreign_value,
                    ..self.edit(format!("{column_path}{name_suffix}"), update_to(&new_value))
                });
            }
        }
        edits
    }

    /// Returns the next different value in a column: it is well-formed, but belongs to another row.
    fn next_different_value(&self, column_index: usize) -> Option<String> {
        let (earlier_rows, later_rows) = self.table.rows.split_at(self.index);
        let own_value = self.values[column_index].as_ref();
        let mut values = later_rows.iter().chain(earlier_rows).filter_map(|row| row[column_index].as_ref());
        values.find(|&value| Some(value) != own_value).cloned()
    }

    fn edit(&self, name: String, sql: String) -> Edit {
        let needs_shop_audit = COPIES_WITHOUT_EVENT.iter().any(|prefix| name.starts_with(prefix));
        let values: Vec<_> = self.values.iter().flatten().map(String::as_str).collect();
        Edit {
            name,
            statements: vec![(self.service, sql)],
            undo: None,
            row: values.join(" "),
            uses_foreign_id: false,
            scope: if needs_shop_audit { Scope::Shop } else { Scope::Events },
        }
    }

    /// Returns the SQL condition that selects this row.
    fn condition(&self) -> String {
        self.table.key_conditions(self.values).join(" and ")
    }

    fn cells(&self) -> impl Iterator<Item = (&Column, &Option<String>)> {
        self.table.columns.iter().zip(self.values)
    }
}

/// Returns the changes that suit a value's type. `column_path` is `table.column`, and `foreign_value` comes
/// from another row.
fn changes(
    column_path: &str,
    column: &Column,
    value: Option<&str>,
    foreign_value: Option<String>,
) -> Vec<Change> {
    let is_time = column.name == "at" || column.name.ends_with("_at") || column.name.ends_with("_until");
    let change =
        |label: &str, new: &str| Change { name_suffix: format!(" {label}"), new_value: Some(new.to_owned()) };

    let mut changes = vec![change("invalid", "Not Valid\t")];
    let Some(value) = value else {
        let fallback = if is_time { "2020-01-01T00:00:00+00:00" } else { "1" };
        changes.push(change("set", foreign_value.as_deref().unwrap_or(fallback)));
        return changes;
    };

    changes.push(Change { name_suffix: " null".to_owned(), new_value: None });
    if column.sql_type == "boolean" {
        changes.push(change("flipped", if matches!(value, "0" | "false") { "1" } else { "0" }));
    } else if is_number(column) {
        let number: i64 = value.parse().unwrap();
        changes.push(change("higher", &(number + 1).to_string()));
        changes.push(change("lower", &(number - 1).to_string()));
    } else if is_time {
        let after_year = &value["YYYY".len()..];
        changes.push(change("earlier", &format!("2020{after_year}")));
        changes.push(change("later", &format!("2120{after_year}")));
    } else if let Ok(json @ (Value::Object(_) | Value::Array(_))) = value.parse() {
        changes.extend(json_changes(column_path, &json, &json, ""));
    } else {
        changes.extend(
            text_replacements(column_path, value, foreign_value)
                .iter()
                .map(|(label, new)| change(label, new)),
        );
    }
    changes
}

/// Returns changes for each non-null scalar inside `json`, which is at the JSON Pointer `path` in `document`.
fn json_changes(column_path: &str, document: &Value, json: &Value, path: &str) -> Vec<Change> {
    let child_changes = |key: &dyn std::fmt::Display, json| {
        json_changes(column_path, document, json, &format!("{path}/{key}"))
    };
    let new_values: Vec<Value> = match json {
        Value::Object(members) => {
            return members.iter().flat_map(|(key, json)| child_changes(key, json)).collect();
        }
        Value::Array(items) => {
            return items.iter().enumerate().flat_map(|(index, json)| child_changes(&index, json)).collect();
        }
        Value::Null => vec![],
        Value::Bool(flag) => vec![(!flag).into()],
        Value::Number(number) => vec![(number.as_f64().unwrap() as i64 + 1).into()],
        Value::String(text) => {
            text_replacements(column_path, text, None).into_iter().map(|(_, new)| new.into()).collect()
        }
    };

    let change = |new| {
        let mut document = document.clone();
        *document.pointer_mut(path).unwrap() = new;
        Change { name_suffix: path.to_owned(), new_value: Some(document.to_string()) }
    };
    new_values.into_iter().map(change).collect()
}

/// Returns the label and new value of each replacement for `text`.
fn text_replacements(column_path: &str, text: &str, foreign_value: Option<String>) -> Vec<(String, String)> {
    let enum_values = ENUM_VALUES
        .iter()
        .find(|(prefix, variants)| column_path.starts_with(prefix) && variants.contains(&text));
    if let Some((_, variants)) = enum_values {
        let others = variants.iter().filter(|variant| **variant != text);
        return others.map(|variant| (format!("{text} → {variant}"), (*variant).to_owned())).collect();
    }

    let replacements = [change_last_char(text)].into_iter().chain(foreign_value);
    replacements.map(|new| ("changed".to_owned(), new)).collect()
}

/// Changes the last character, in a way that keeps an id well-formed.
fn change_last_char(text: &str) -> String {
    let (start, last) = text.split_at(text.len() - 1);
    format!("{start}{}", if last == "a" { "b" } else { "a" })
}

fn is_number(column: &Column) -> bool {
    column.sql_type.contains("int")
}
