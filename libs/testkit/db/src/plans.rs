//! Inspects the plan that PostgreSQL caches for a prepared statement, so that a test can check that a query
//! uses an index.

/// Finds the prepared statement whose text begins with `$1`, and returns an `explain execute` command for it,
/// with null for each parameter. Run this query and that command in the session that prepared the statement.
pub const EXPLAIN_PREPARED: &str = "
    select format('explain execute %I(%s)', name, array_to_string(array_fill('null'::text, array[cardinality(parameter_types)]), ','))
    from pg_prepared_statements where starts_with(statement, $1)";

/// Whether a plan has an index lookup on `column`. `plan` holds the lines that `explain` returned.
pub fn looks_up_by(plan: &[String], column: &str) -> bool {
    plan.iter().any(|step| step.contains("Index Cond") && step.contains(column))
}
