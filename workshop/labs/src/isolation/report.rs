//! Prints the results of lab 13, one small table at a time: the race of the question, the isolation levels,
//! two other ways to buy, and the repairs. The other results need `--details`.

use std::ops::Range;

use exercises::tr;

use super::code::{self, APPROACHES, LEVELS};
use super::postgres::{Measured, Sale};
use super::words;
use crate::harness::Harness;
use crate::terminal::{self, paragraph};
use crate::words::{MORE, TICKETS, Text};

/// Each table's rows, as indexes into the flattened [`APPROACHES`].
const COUNTER_ROWS: Range<usize> = 0..1;
const COUNTING_ROWS: Range<usize> = 1..3;
const REPAIR_ROWS: Range<usize> = 3..6;
const MISTAKE_ROWS: Range<usize> = 6..9;

/// The PostgreSQL results, formatted as table cells.
pub(super) struct Results<'a> {
    harness: &'a Harness,
    /// The label that tells the learner where a table's figures come from.
    server: String,
    /// For each of the [`APPROACHES`], a cell for each of the [`LEVELS`].
    cells: Vec<Vec<String>>,
}

impl<'a> Results<'a> {
    pub(super) fn measured(harness: &'a Harness, measured: &Measured) -> Self {
        let cells = measured.races.iter().map(|row| row.iter().map(cell).collect()).collect();
        Self { harness, server: format!("PostgreSQL {}", measured.version), cells }
    }

    /// Uses the recorded results, for when PostgreSQL is unavailable.
    pub(super) fn recorded(harness: &'a Harness) -> Self {
        let expected_tickets = APPROACHES.as_flattened().iter().map(|approach| approach.expected_tickets);
        let cells = expected_tickets.map(|row| row.map(|tickets| tickets.to_string()).to_vec()).collect();
        Self { harness, server: harness.text(words::RECORDED), cells }
    }

    /// Prints the one sale that answers the quiz. The shop's web page gets all three unprotected approaches.
    pub(super) async fn print_question_result(&self) -> anyhow::Result<()> {
        let Self { harness, server, cells } = self;
        let mut web_table = self.rows(COUNTER_ROWS.start..COUNTING_ROWS.end, &LEVELS);
        web_table[0][0] = tr!(harness.lang, "tickets on {server}", "boletos en {server}");
        harness.findings.table.get_or_init(|| web_table);

        print_sql(harness, words::ORDER, &[code::READ, code::WRITE]).await?;
        let header = vec![server.clone(), harness.text(TICKETS)];
        let tickets_at_default_level = cells[COUNTER_ROWS.start][0].clone();
        let row = vec![harness.text(words::ONE_SEAT), tickets_at_default_level];
        harness.print_table(&[header, row]).await
    }

    /// Explains the isolation levels, and prints how the unprotected approaches fare at each.
    pub(super) async fn print_typical_code(&self) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(words::TO_LEVELS).await?;
        harness.print_text(words::LEVELS).await?;
        self.print_table(words::COUNTER, COUNTER_ROWS, &LEVELS).await?;
        harness.print_text(words::ERROR_40001).await?;

        harness.pager.pause(words::TO_COUNTING).await?;
        print_sql(harness, words::COUNT, &[code::COUNT, code::INSERT]).await?;
        print_sql(harness, words::STATEMENT, &[code::INSERT_IF_FREE]).await?;
        self.print_table(words::SOLD, COUNTING_ROWS, &LEVELS).await?;
        harness.print_text(words::WHY_COUNTING).await
    }

    /// Prints the SQL of the three repairs, and their results at the default level.
    pub(super) async fn print_repairs(&self) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(words::TO_REPAIRS).await?;
        print_sql(harness, words::CONDITION, &[code::WRITE_IF_FREE]).await?;
        print_sql(harness, words::CONSTRAINT, &[code::ADD_UNIQUE]).await?;
        print_sql(harness, words::ROW_LOCK, &[code::READ_AND_LOCK]).await?;

        harness.pager.pause(words::TO_RESULT).await?;
        let default_level = &LEVELS[..1];
        self.print_table(words::SOLD, REPAIR_ROWS, default_level).await?;
        harness.print_text(words::ERROR_23505).await?;
        harness.conclude(&harness.text(words::SEE_PAGE)).await
    }

    /// Prints the results for `--details`. `sqlite_error` is Ben's error message from SQLite.
    pub(super) async fn print_details(&self, controls: &[Sale], sqlite_error: &str) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(MORE).await?;
        self.print_table(words::REPAIRED, REPAIR_ROWS, &LEVELS).await?;
        harness.print_text(words::WHY_REPAIRED).await?;

        harness.pager.pause(words::TO_MISTAKES).await?;
        self.print_table(words::MISTAKES, MISTAKE_ROWS, &LEVELS).await?;
        harness.print_text(words::WHY_MISTAKES).await?;

        harness.pager.pause(MORE).await?;
        print_sqlite_result(harness, sqlite_error).await?;
        harness.conclude(&describe_controls(harness, controls)).await
    }

    /// Prints a table with its caption, as one part, so that the pager keeps them on one screen.
    async fn print_table(
        &self,
        caption: Text,
        approaches: Range<usize>,
        levels: &[&str],
    ) -> anyhow::Result<()> {
        let mut rows = self.rows(approaches, levels);
        // With two lines for each level, the table fits into 60 columns.
        for level in &mut rows[0][1..] {
            *level = level.replace(' ', "\n");
        }
        let caption = paragraph(&self.harness.text(caption));
        self.harness.pager.print(&format!("{caption}\n{}", terminal::table(&rows))).await
    }

    /// Builds a table. `levels` must be a prefix of [`LEVELS`].
    fn rows(&self, approaches: Range<usize>, levels: &[&str]) -> Vec<Vec<String>> {
        let mut header = vec![self.server.clone()];
        header.extend(levels.iter().copied().map(String::from));
        let mut rows = vec![header];
        for index in approaches {
            let name = self.harness.text(APPROACHES.as_flattened()[index].name);
            rows.push([&[name], &self.cells[index][..levels.len()]].concat());
        }
        rows
    }
}

/// Prints why the lab had no PostgreSQL, what SQLite did, and how to get PostgreSQL.
pub(super) async fn without_postgres(
    harness: &Harness,
    reason: &str,
    sqlite_error: &str,
) -> anyhow::Result<()> {
    harness.pager.pause(MORE).await?;
    harness.pager.print(&paragraph(reason)).await?;
    print_sqlite_result(harness, sqlite_error).await?;
    harness.conclude(&harness.text(words::GET_POSTGRES)).await
}

/// Summarizes the control sales, whose transactions did not overlap.
fn describe_controls(harness: &Harness, sales: &[Sale]) -> String {
    let oversold = harness.ratio(sales.iter().filter(|sale| sale.tickets > 1).count(), sales.len());
    tr!(
        harness.lang,
        "For comparison, the lab repeated counter, count and statement at each of the three levels, but Ben \
         began after Ana's commit. Then {oversold} sales sold the seat twice.",
        "Para comparar, el laboratorio repitió contador, conteo y sentencia en los tres niveles, pero Ben \
         empezó tras el commit de Ana. Así, {oversold} ventas vendieron el asiento dos veces."
    )
}

async fn print_sqlite_result(harness: &Harness, sqlite_error: &str) -> anyhow::Result<()> {
    let text = tr!(
        harness.lang,
        "On SQLite, the counter sold 1 ticket, and Ben got the error \"{sqlite_error}\". So SQLite hides \
         this bug, unless Ben reads outside of the transaction.",
        "En SQLite, el contador vendió 1 boleto, y Ben recibió el error «{sqlite_error}». Así SQLite \
         oculta este fallo, salvo que Ben lea fuera de la transacción."
    );
    harness.pager.print(&paragraph(&text)).await
}

/// Formats the ticket count with the SQLSTATE of Ben's error, if any: `1 (40001)`.
fn cell(sale: &Sale) -> String {
    match &sale.error {
        Some(error) => format!("{} ({error})", sale.tickets),
        None => sale.tickets.to_string(),
    }
}

async fn print_sql(harness: &Harness, caption: Text, statements: &[&str]) -> anyhow::Result<()> {
    let statements = terminal::indent(statements.join(";\n"));
    harness.pager.print(&format!("{}\n{statements}", paragraph(&harness.text(caption)))).await
}
