//! Prints the results of lab 13, one small table at a time: the race of the question, the isolation levels,
//! two other ways to buy, and the repairs. The other results need `--details`.

use std::ops::Range;

use exercises::tr;

use super::code::{self, CODES, LEVELS};
use super::postgres::{Measured, Sale};
use super::words;
use crate::harness::Harness;
use crate::terminal::{self, paragraph};
use crate::words::{MORE, TICKETS, Text};

/// Each table's rows, as indexes into the flattened [`CODES`].
const COUNTER: Range<usize> = 0..1;
const COUNTING: Range<usize> = 1..3;
const REPAIRS: Range<usize> = 3..6;
const MISTAKES: Range<usize> = 6..9;

pub(super) struct Results<'a> {
    harness: &'a Harness,
    /// The label that tells the learner where a table's figures come from.
    server: String,
    /// For each of the [`CODES`], a cell for each of the [`LEVELS`].
    cells: Vec<Vec<String>>,
}

impl<'a> Results<'a> {
    pub(super) fn measured(harness: &'a Harness, measured: &Measured) -> Self {
        let cells = measured.races.iter().map(|row| row.iter().map(cell).collect()).collect();
        Self { harness, server: format!("PostgreSQL {}", measured.version), cells }
    }

    /// Uses the recorded results, for when PostgreSQL is unavailable.
    pub(super) fn recorded(harness: &'a Harness) -> Self {
        let known = CODES.as_flattened().iter().map(|code| code.known);
        let cells = known.map(|row| row.map(|tickets| tickets.to_string()).to_vec()).collect();
        Self { harness, server: harness.say(words::RECORDED), cells }
    }

    /// Prints the one sale that decides the guess. The shop's page gets all usual ways to buy.
    pub(super) async fn print_question_result(&self) -> anyhow::Result<()> {
        let Self { harness, server, cells } = self;
        let mut projected = self.rows(COUNTER.start..COUNTING.end, &LEVELS);
        projected[0][0] = tr!(harness.lang, "tickets on {server}", "boletos en {server}");
        harness.findings.table.get_or_init(|| projected);

        sql(harness, words::ORDER, &[code::READ, code::WRITE]).await?;
        let heads = vec![server.clone(), harness.say(TICKETS)];
        harness.table(&[heads, vec![harness.say(words::ONE_SEAT), cells[0][0].clone()]]).await
    }

    pub(super) async fn print_typical_code(&self) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(words::TO_LEVELS).await?;
        harness.tell(words::LEVELS).await?;
        self.table(words::COUNTER, COUNTER, &LEVELS).await?;
        harness.tell(words::ERROR_40001).await?;

        harness.pager.pause(words::TO_COUNTING).await?;
        sql(harness, words::COUNT, &[code::COUNT, code::INSERT]).await?;
        sql(harness, words::STATEMENT, &[code::INSERT_IF_FREE]).await?;
        self.table(words::SOLD, COUNTING, &LEVELS).await?;
        harness.tell(words::WHY_COUNTING).await
    }

    pub(super) async fn print_repairs(&self) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(words::TO_REPAIRS).await?;
        sql(harness, words::CONDITION, &[code::WRITE_IF_FREE]).await?;
        sql(harness, words::CONSTRAINT, &[code::UNIQUE]).await?;
        sql(harness, words::ROW_LOCK, &[code::READ_AND_LOCK]).await?;
        harness.pager.pause(words::TO_RESULT).await?;
        self.table(words::SOLD, REPAIRS, &LEVELS[..1]).await?;
        harness.tell(words::ERROR_23505).await?;
        harness.conclude(&harness.say(words::SEE_PAGE)).await
    }

    /// Prints the results for `--details`. `refusal` is Ben's error message from SQLite.
    pub(super) async fn print_details(&self, controls: &[Sale], refusal: &str) -> anyhow::Result<()> {
        let harness = self.harness;
        harness.pager.pause(MORE).await?;
        self.table(words::REPAIRED, REPAIRS, &LEVELS).await?;
        harness.tell(words::WHY_REPAIRED).await?;

        harness.pager.pause(words::TO_MISTAKES).await?;
        self.table(words::MISTAKES, MISTAKES, &LEVELS).await?;
        harness.tell(words::WHY_MISTAKES).await?;

        harness.pager.pause(MORE).await?;
        on_sqlite(harness, refusal).await?;
        harness.conclude(&control(harness, controls)).await
    }

    /// Prints a table with its caption, as one part, so that the pager keeps them on one screen.
    async fn table(&self, caption: Text, codes: Range<usize>, levels: &[&str]) -> anyhow::Result<()> {
        let mut rows = self.rows(codes, levels);
        // With two lines for each level, the table fits into 60 columns.
        for level in &mut rows[0][1..] {
            *level = level.replace(' ', "\n");
        }
        let caption = paragraph(&self.harness.say(caption));
        self.harness.pager.print(&format!("{caption}\n{}", terminal::table(&rows))).await
    }

    /// Builds a table. `levels` must be a prefix of [`LEVELS`].
    fn rows(&self, codes: Range<usize>, levels: &[&str]) -> Vec<Vec<String>> {
        let mut heads = vec![self.server.clone()];
        heads.extend(levels.iter().copied().map(String::from));
        let mut rows = vec![heads];
        for at in codes {
            let name = self.harness.say(CODES.as_flattened()[at].name);
            rows.push([&[name], &self.cells[at][..levels.len()]].concat());
        }
        rows
    }
}

/// Prints why the lab had no PostgreSQL, what SQLite did, and how to get PostgreSQL.
pub(super) async fn without_postgres(harness: &Harness, reason: &str, refusal: &str) -> anyhow::Result<()> {
    harness.pager.pause(MORE).await?;
    harness.pager.print(&paragraph(reason)).await?;
    on_sqlite(harness, refusal).await?;
    harness.conclude(&harness.say(words::GET_POSTGRES)).await
}

fn control(harness: &Harness, sales: &[Sale]) -> String {
    let oversold = harness.of(sales.iter().filter(|sale| sale.tickets > 1).count(), sales.len());
    tr!(
        harness.lang,
        "For comparison, the lab repeated counter, count and statement at each of the three levels, but Ben \
         began after Ana's commit. Then {oversold} sales sold the seat twice.",
        "Para comparar, el laboratorio repitió contador, conteo y sentencia en los tres niveles, pero Ben \
         empezó tras el commit de Ana. Así, {oversold} ventas vendieron el asiento dos veces."
    )
}

async fn on_sqlite(harness: &Harness, refusal: &str) -> anyhow::Result<()> {
    let text = tr!(
        harness.lang,
        "On SQLite, the counter sold 1 ticket, and Ben got the error \"{refusal}\". So SQLite hides this \
         bug, unless Ben reads outside of the transaction.",
        "En SQLite, el contador vendió 1 boleto, y Ben recibió el error «{refusal}». Así SQLite oculta este \
         fallo, salvo que Ben lea fuera de la transacción."
    );
    harness.pager.print(&paragraph(&text)).await
}

fn cell(sale: &Sale) -> String {
    match &sale.error {
        Some(error) => format!("{} ({error})", sale.tickets),
        None => sale.tickets.to_string(),
    }
}

async fn sql(harness: &Harness, caption: Text, statements: &[&str]) -> anyhow::Result<()> {
    let statements = terminal::indent(statements.join(";\n"));
    harness.pager.print(&format!("{}\n{statements}", paragraph(&harness.say(caption)))).await
}
