//! Prints the results of lab 13: the race, its repairs, and the repairs that can fail.

use exercises::tr;

use super::code::{self, CODES, Code, LEVELS};
use super::postgres::{Measured, Sale};
use super::words;
use crate::bench::Bench;
use crate::second_half::tell;
use crate::terminal::{self, paragraph};
use crate::words::Word;

/// `refusal` is the message that Ben has got from SQLite.
pub(super) async fn measured(bench: &Bench, measured: &Measured, refusal: &str) -> anyhow::Result<()> {
    let server = format!("PostgreSQL {}", measured.version);
    let cells: Vec<Vec<_>> = measured.races.iter().map(|row| row.iter().map(cell).collect()).collect();
    let cells: Vec<_> = cells.chunks(CODES[0].len()).collect();

    setup(bench).await?;
    table(bench, words::TICKETS, &server, &CODES[0], cells[0]).await?;
    say(bench, words::ERROR_40001).await?;
    bench.pager.print(&paragraph(&control(bench, &measured.controls))).await?;
    on_sqlite(bench, refusal).await?;

    bench.pager.pause(words::TO_REPAIRS).await?;
    repairs(bench).await?;
    table(bench, words::REPAIRED, &server, &CODES[1], cells[1]).await?;
    say(bench, words::ERROR_23505).await?;

    bench.pager.pause(words::TO_MISTAKES).await?;
    table(bench, words::MISTAKES, &server, &CODES[2], cells[2]).await?;
    say(bench, words::WHY_MISTAKES).await
}

/// Prints what SQLite did, and the first table as earlier runs have measured it.
pub(super) async fn without_postgres(bench: &Bench, reason: &str, refusal: &str) -> anyhow::Result<()> {
    setup(bench).await?;
    on_sqlite(bench, refusal).await?;
    bench.pager.print(&paragraph(reason)).await?;
    let cells = CODES[0].each_ref().map(|code| code.known.map(|tickets| tickets.to_string()).to_vec());
    table(bench, words::NOT_MEASURED, &bench.say(words::RECORDED), &CODES[0], &cells).await?;
    say(bench, words::ERROR_40001).await?;
    say(bench, words::GET_POSTGRES).await
}

async fn setup(bench: &Bench) -> anyhow::Result<()> {
    say(bench, words::ORDER).await?;
    sql(bench, words::COUNTER, &[code::READ, code::WRITE]).await?;
    sql(bench, words::COUNT, &[code::COUNT, code::INSERT]).await?;
    sql(bench, words::STATEMENT, &[code::INSERT_IF_FREE]).await?;
    tell(bench, words::LEVELS).await
}

async fn repairs(bench: &Bench) -> anyhow::Result<()> {
    sql(bench, words::CONDITION, &[code::WRITE_IF_FREE]).await?;
    sql(bench, words::CONSTRAINT, &[code::UNIQUE]).await?;
    sql(bench, words::ROW_LOCK, &[code::READ_AND_LOCK]).await
}

fn control(bench: &Bench, sales: &[Sale]) -> String {
    let oversold = bench.of(sales.iter().filter(|sale| sale.tickets > 1).count(), sales.len());
    tr!(
        bench.lang,
        "For comparison: when Ben began after Ana's commit, {oversold} sales sold the seat twice.",
        "Para comparar: cuando Ben empezó tras el commit de Ana, {oversold} ventas vendieron el asiento dos veces."
    )
}

async fn on_sqlite(bench: &Bench, refusal: &str) -> anyhow::Result<()> {
    let text = tr!(
        bench.lang,
        "On SQLite, the counter sold 1 ticket, and Ben got the error \"{refusal}\". So SQLite hides this bug, \
         unless Ben reads outside of the transaction.",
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

/// Prints a table with its caption, as one part, so that the pager keeps them on one screen.
async fn table(
    bench: &Bench,
    caption: Word,
    server: &str,
    codes: &[Code],
    cells: &[Vec<String>],
) -> anyhow::Result<()> {
    let mut rows = vec![[server].into_iter().chain(LEVELS).map(String::from).collect::<Vec<_>>()];
    rows.extend(codes.iter().zip(cells).map(|(code, cells)| [&[bench.say(code.name)], &cells[..]].concat()));
    // The shop's page shows no caption.
    let mut projected = rows.clone();
    projected[0][0] = tr!(bench.lang, "tickets on {server}", "boletos en {server}");
    bench.findings.table.get_or_init(|| projected);
    // With two lines for each level, the table fits into 60 columns.
    for level in &mut rows[0][1..] {
        *level = level.replace(' ', "\n");
    }
    bench.pager.print(&format!("{}\n{}", paragraph(&bench.say(caption)), terminal::table(&rows))).await
}

async fn sql(bench: &Bench, caption: Word, statements: &[&str]) -> anyhow::Result<()> {
    let statements = terminal::indent(statements.join(";\n"));
    bench.pager.print(&format!("{}\n{statements}", paragraph(&bench.say(caption)))).await
}

async fn say(bench: &Bench, text: Word) -> anyhow::Result<()> {
    bench.pager.print(&paragraph(&bench.say(text))).await
}
