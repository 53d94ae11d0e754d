//! Inspects the plan that PostgreSQL caches for a prepared statement.

/// A query that builds an `explain` for the prepared statement whose text begins with `$1`. Run both in the
/// session that prepared it.
pub const EXPLAIN_PREPARED: &str = "
    select format('explain execute %I(%s)', name, array_to_string(array_fill('null'::text, array[cardinality(parameter_types)]), ','))
    from pg_prepared_statements where starts_with(statement, $1)";

/// Whether a plan looks rows up by this column, and does not read the whole table.
pub fn looks_up_by(plan: &[String], column: &str) -> bool {
    plan.iter().any(|step| step.contains("Index Cond") && step.contains(column))
}
