//! Prints the results of lab 13, one small table at a time: the race of the question, the isolation levels,
//! two other ways to buy, and the repairs. The other results need `--details`.

use std::ops::Range;

use exercises::tr;

use super::code::{self, CODES, LEVELS};
use super::postgres::{Measured, Sale};
use super::words;
use crate::harness::Bench;
use crate::terminal::{self, paragraph};
use crate::words::{MORE, TICKETS, Word};

/// The rows of each table, as places in the flattened [`CODES`].
const COUNTER: Range<usize> = 0..1;
const COUNTING: Range<usize> = 1..3;
const REPAIRS: Range<usize> = 3..6;
const MISTAKES: Range<usize> = 6..9;

pub(super) struct Results<'a> {
    bench: &'a Bench,
    /// Says in each table where its figures come from.
    server: String,
    /// For each of the [`CODES`], a cell for each of the [`LEVELS`].
    cells: Vec<Vec<String>>,
}

impl<'a> Results<'a> {
    pub(super) fn measured(bench: &'a Bench, measured: &Measured) -> Self {
        let cells = measured.races.iter().map(|row| row.iter().map(cell).collect()).collect();
        Self { bench, server: format!("PostgreSQL {}", measured.version), cells }
    }

    /// Returns the tickets that earlier runs have measured.
    pub(super) fn recorded(bench: &'a Bench) -> Self {
        let known = CODES.as_flattened().iter().map(|code| code.known);
        let cells = known.map(|row| row.map(|tickets| tickets.to_string()).to_vec()).collect();
        Self { bench, server: bench.say(words::RECORDED), cells }
    }

    /// Prints the one sale that decides the guess. The shop's page gets all usual ways to buy.
    pub(super) async fn of_the_question(&self) -> anyhow::Result<()> {
        let Self { bench, server, cells } = self;
        let mut projected = self.rows(COUNTER.start..COUNTING.end, &LEVELS);
        projected[0][0] = tr!(bench.lang, "tickets on {server}", "boletos en {server}");
        bench.findings.table.get_or_init(|| projected);

        sql(bench, words::ORDER, &[code::READ, code::WRITE]).await?;
        let heads = vec![server.clone(), bench.say(TICKETS)];
        bench.table(&[heads, vec![bench.say(words::ONE_SEAT), cells[0][0].clone()]]).await
    }

    pub(super) async fn of_usual_code(&self) -> anyhow::Result<()> {
        let bench = self.bench;
        bench.pager.pause(words::TO_LEVELS).await?;
        bench.tell(words::LEVELS).await?;
        self.table(words::COUNTER, COUNTER, &LEVELS).await?;
        bench.tell(words::ERROR_40001).await?;

        bench.pager.pause(words::TO_COUNTING).await?;
        sql(bench, words::COUNT, &[code::COUNT, code::INSERT]).await?;
        sql(bench, words::STATEMENT, &[code::INSERT_IF_FREE]).await?;
        self.table(words::SOLD, COUNTING, &LEVELS).await?;
        bench.tell(words::WHY_COUNTING).await
    }

    pub(super) async fn of_repairs(&self) -> anyhow::Result<()> {
        let bench = self.bench;
        bench.pager.pause(words::TO_REPAIRS).await?;
        sql(bench, words::CONDITION, &[code::WRITE_IF_FREE]).await?;
        sql(bench, words::CONSTRAINT, &[code::UNIQUE]).await?;
        sql(bench, words::ROW_LOCK, &[code::READ_AND_LOCK]).await?;
        bench.pager.pause(words::TO_RESULT).await?;
        self.table(words::SOLD, REPAIRS, &LEVELS[..1]).await?;
        bench.tell(words::ERROR_23505).await?;
        bench.conclude(&bench.say(words::SEE_PAGE)).await
    }

    /// `refusal` is the message that Ben has got from SQLite.
    pub(super) async fn in_detail(&self, controls: &[Sale], refusal: &str) -> anyhow::Result<()> {
        let bench = self.bench;
        bench.pager.pause(MORE).await?;
        self.table(words::REPAIRED, REPAIRS, &LEVELS).await?;
        bench.tell(words::WHY_REPAIRED).await?;

        bench.pager.pause(words::TO_MISTAKES).await?;
        self.table(words::MISTAKES, MISTAKES, &LEVELS).await?;
        bench.tell(words::WHY_MISTAKES).await?;

        bench.pager.pause(MORE).await?;
        on_sqlite(bench, refusal).await?;
        bench.conclude(&control(bench, controls)).await
    }

    /// Prints a table with its caption, as one part, so that the pager keeps them on one screen.
    async fn table(&self, caption: Word, codes: Range<usize>, levels: &[&str]) -> anyhow::Result<()> {
        let mut rows = self.rows(codes, levels);
        // With two lines for each level, the table fits into 60 columns.
        for level in &mut rows[0][1..] {
            *level = level.replace(' ', "\n");
        }
        let caption = paragraph(&self.bench.say(caption));
        self.bench.pager.print(&format!("{caption}\n{}", terminal::table(&rows))).await
    }

    /// `levels` is a beginning of [`LEVELS`].
    fn rows(&self, codes: Range<usize>, levels: &[&str]) -> Vec<Vec<String>> {
        let mut heads = vec![self.server.clone()];
        heads.extend(levels.iter().copied().map(String::from));
        let mut rows = vec![heads];
        for at in codes {
            let name = self.bench.say(CODES.as_flattened()[at].name);
            rows.push([&[name], &self.cells[at][..levels.len()]].concat());
        }
        rows
    }
}

/// Prints why the lab had no PostgreSQL, what SQLite did, and how to get PostgreSQL.
pub(super) async fn without_postgres(bench: &Bench, reason: &str, refusal: &str) -> anyhow::Result<()> {
    bench.pager.pause(MORE).await?;
    bench.pager.print(&paragraph(reason)).await?;
    on_sqlite(bench, refusal).await?;
    bench.conclude(&bench.say(words::GET_POSTGRES)).await
}

fn control(bench: &Bench, sales: &[Sale]) -> String {
    let oversold = bench.of(sales.iter().filter(|sale| sale.tickets > 1).count(), sales.len());
    tr!(
        bench.lang,
        "For comparison, the lab repeated counter, count and statement at each of the three levels, but Ben \
         began after Ana's commit. Then {oversold} sales sold the seat twice.",
        "Para comparar, el laboratorio repitió contador, conteo y sentencia en los tres niveles, pero Ben \
         empezó tras el commit de Ana. Así, {oversold} ventas vendieron el asiento dos veces."
    )
}

async fn on_sqlite(bench: &Bench, refusal: &str) -> anyhow::Result<()> {
    let text = tr!(
        bench.lang,
        "On SQLite, the counter sold 1 ticket, and Ben got the error \"{refusal}\". So SQLite hides this \
         bug, unless Ben reads outside of the transaction.",
        "En SQLite, el contador vendió 1 boleto, y Ben recibió el error «{refusal}». Así SQLite oculta este \
         fallo, salvo que Ben lea fuera de la transacción."
    );
    bench.pager.print(&paragraph(&text)).await
}

fn cell(sale: &Sale) -> String {
    match &sale.error {
        Some(error) => format!("{} ({error})", sale.tickets),
        None => sale.tickets.to_string(),
    }
}

async fn sql(bench: &Bench, caption: Word, statements: &[&str]) -> anyhow::Result<()> {
    let statements = terminal::indent(statements.join(";\n"));
    bench.pager.print(&format!("{}\n{statements}", paragraph(&bench.say(caption)))).await
}
