//! Lab 5: Ana's request is paused between its read and its write, until its lock has expired and Ben has it.
//!
//! Then either of them can write first. The fencing token rejects Ana's write after Ben's. It accepts her
//! write before Ben's, and then only the row's version rejects his. All tokens and numbers that the lab
//! prints come from the shop.

use buyers::scene::{ANA, BEN, Challenge, Column, PausedHolder, Protection, Scene, Setup};
use buyers::{Plan, Progress};
use exercises::layout;
use futures::future::try_join_all;
use ticketing_types::PaymentKey;
use ticketing_types::stepping::Step;

use crate::guess::{Effect, Quiz};
use crate::harness::{Harness, WAIT_MAX, sale};
use crate::page::Page;
use crate::words::*;
use crate::{missed, terminal};

/// The conditions that end both the shop's SQL statement and the one for learners to copy.
const CHECKS: &str = "and fencing_token <= $token and version = $version_read";

/// The right option: "both" get a ticket.
const GUESS_BOTH: usize = 3;

/// The setup of a sale of one seat.
#[derive(Clone, Copy)]
struct Sale {
    name: Text,
    protection: Protection,
    /// [`ANA`] or [`BEN`].
    first_writer: usize,
}

const SALES: [Sale; 4] = [
    Sale { name: BEN_FIRST, protection: Protection::RaftUnfenced, first_writer: BEN },
    Sale { name: ANA_FIRST, protection: Protection::RaftUnfenced, first_writer: ANA },
    Sale { name: BEN_FIRST_CHECKED, protection: Protection::Raft, first_writer: BEN },
    Sale { name: ANA_FIRST_CHECKED, protection: Protection::Raft, first_writer: ANA },
];

/// For each of the [`SALES`], the tickets sold and the check that rejects the second write.
const EXPECTED_RESULTS: [(i64, Text); 4] = [(2, NOTHING), (2, NOTHING), (1, TOKEN), (1, VERSION)];

/// How many of the [`SALES`] have no check. They come first, and answer the question.
const UNCHECKED_SALES: usize = 2;

/// The steps of one sale in their order: the buyer, and what the shop has reported, if anything.
type Steps = Vec<(usize, Option<Step>)>;

/// Runs all sales, reveals the answer with the unchecked ones, and then explains the checks.
pub(crate) async fn lock_expired(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let scenes = play(harness).await?;
    let steps = Vec::from_iter(
        SALES.iter().zip(&scenes).map(|(sale, scene)| steps_of(&scene.columns, sale.first_writer)),
    );

    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), harness.text(REFUSED_BY)]];
    let mut results = Vec::new();
    for ((Sale { name, .. }, scene), steps) in SALES.into_iter().zip(&scenes).zip(&steps) {
        let [ana, ben] = scene.columns.each_ref().map(|column| match column.answer.as_deref() {
            Some("ticket") => harness.text(TICKET),
            Some("sold-out") => harness.text(SOLD_OUT),
            other => other.unwrap_or_default().to_owned(),
        });
        rows.push(vec![harness.text(name), ana, ben, harness.text(refused_by(steps))]);
        results.push((scene.result.as_ref().map_or(0, |result| result.sold), refused_by(steps)));
    }
    // The last sale has the check.
    let reported_sql = scenes[SALES.len() - 1].columns[BEN].sql.clone();
    harness
        .findings
        .scenes
        .get_or_init(|| SALES.map(|sale| harness.text(sale.name)).into_iter().zip(scenes).collect());
    harness.findings.table.get_or_init(|| rows.clone());

    // Nothing is rejected without a check, so this table leaves out the last column.
    let unchecked: Vec<_> = rows[..=UNCHECKED_SALES].iter().map(|row| row[..3].to_vec()).collect();
    harness.print_table(&unchecked).await?;
    let right = if results == EXPECTED_RESULTS { Ok(GUESS_BOTH) } else { Err(missed::UNEXPECTED_WRITES) };
    let effect = quiz.reveal(right).await?;

    // Keep the header and the checked sales.
    rows.drain(1..=UNCHECKED_SALES);
    show_checked(harness, &rows, &steps[UNCHECKED_SALES..]).await?;

    harness.pager.pause(TO_SQL).await?;
    let sql_to_copy = format_statement(reported_sql.as_deref(), &quiz.page, |text| harness.text(text));
    harness.pager.print(&sql_to_copy).await?;
    harness.conclude(&harness.text(SQL_ADVICE)).await?;
    Ok(effect)
}

/// Prints the results of the two sales with the check, and then the steps of each.
async fn show_checked(harness: &Harness, rows: &[Vec<String>], steps: &[Steps]) -> anyhow::Result<()> {
    harness.pager.pause(TO_CHECKS).await?;
    harness.print_text(TWO_CHECKS).await?;
    harness.print_table(rows).await?;
    let localize = |text| harness.text(text);
    for (index, prompt) in [TO_STEPS, TO_OTHER_STEPS].into_iter().enumerate() {
        harness.pager.pause(prompt).await?;
        let name = SALES[UNCHECKED_SALES + index].name;
        let table = terminal::indent(layout::steps(&timeline(&steps[index], localize)));
        harness.pager.print(&format!("{} ({}):\n{table}", localize(STEPS), localize(name))).await?;
    }
    Ok(())
}

/// Plays the [`SALES`], and has each judged.
async fn play(harness: &Harness) -> anyhow::Result<Vec<Scene>> {
    let setups = SALES.map(|Sale { protection, .. }| Setup {
        challenge: Challenge::SellTwice,
        protection,
        payment_key: PaymentKey::Stable,
    });
    let create = async |(setup, Sale { first_writer, .. }): (Setup, Sale)| {
        let (strategy, charge_strategy) = setup.strategies();
        let plan = Plan {
            charge_strategy: Some(charge_strategy),
            rest_timeout: WAIT_MAX,
            ..sale("paused-holder", strategy, 1)
        };
        anyhow::Ok((harness.create_event(plan).await?, first_writer))
    };
    let plans = try_join_all(setups.into_iter().zip(SALES).map(create)).await?;

    let mut scenes = Vec::new();
    for (setup, played) in setups.into_iter().zip(PausedHolder::play(&harness.shop, &plans).await?) {
        let evidence = played.evidence().audit(&harness.shop, &Progress::default()).await;
        let mut scene = Scene::new(evidence.plan.event_id(0), setup, false);
        (scene.columns, scene.statements) = (played.columns, None);
        scene.judge(&evidence);
        scenes.push(scene);
    }
    Ok(scenes)
}

/// Returns the locks, the reads and the writes, in the order in which they were allowed to run.
fn steps_of(columns: &[Column; 2], first_writer: usize) -> Steps {
    let order = [(ANA, 0), (ANA, 1), (BEN, 0), (BEN, 1), (first_writer, 2), (1 - first_writer, 2)];
    order.map(|(buyer, position)| (buyer, columns[buyer].steps.get(position).copied())).to_vec()
}

/// Names the check that rejected a sale's second write.
fn refused_by(steps: &Steps) -> Text {
    match steps[..] {
        [.., (_, Some(Step::Written)), (_, Some(Step::Written))] => NOTHING,
        [.., (_, Some(Step::RefusedToken))] => TOKEN,
        [.., (_, Some(Step::RefusedChange))] => VERSION,
        _ => UNKNOWN,
    }
}

/// Returns a table with a column for each buyer, as the exercise judge prints it.
fn timeline(steps: &Steps, localize: impl Fn(Text) -> String) -> Vec<Vec<String>> {
    let mut lines = Vec::new();
    let mut tokens = [localize(UNKNOWN), localize(UNKNOWN)];
    let mut versions = tokens.clone();
    for &(buyer, step) in steps {
        let write = format!(
            "{}: token {}, {} {}",
            localize(WRITES),
            tokens[buyer],
            localize(VERSION_IS),
            versions[buyer]
        );
        let mut add = |buyer: usize, text: String| lines.push((buyer, text));
        match step {
            Some(Step::Locked { token }) => {
                tokens[buyer] = token.map_or(localize(UNKNOWN), |token| token.to_string());
                // Ana is still paused in her critical section, so Ben's grant proves that her lock expired.
                if buyer == BEN && matches!(steps[1], (ANA, Some(Step::ReadStock { .. }))) {
                    add(ANA, localize(EXPIRES));
                }
                add(buyer, format!("{}: token {}", localize(LOCKS), tokens[buyer]));
            }
            Some(Step::ReadStock { available, version }) => {
                versions[buyer] = version.to_string();
                let stock = format!("{available} {}, {} {version}", localize(FREE), localize(VERSION_IS));
                add(buyer, format!("{}: {stock}", localize(READS)));
            }
            Some(Step::Written) => add(buyer, format!("{write}\n{}", localize(ACCEPTED))),
            Some(Step::RefusedToken) => add(buyer, format!("{write}\n{}", localize(OLD_TOKEN))),
            Some(Step::RefusedChange) => add(buyer, format!("{write}\n{}", localize(OLD_VERSION))),
            Some(Step::ReadKey { .. } | Step::Unlocked) | None => add(buyer, localize(NO_STEP)),
        }
    }

    numbered_rows(lines)
}

/// Numbers the lines, and puts each in its buyer's column.
fn numbered_rows(lines: Vec<(usize, String)>) -> Vec<Vec<String>> {
    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into()]];
    for (number, (buyer, text)) in (1_u32..).zip(lines) {
        let mut row = vec![number.to_string(), String::new(), String::new()];
        row[1 + buyer] = text;
        rows.push(row);
    }
    rows
}

/// Formats the page's SQL for learners to copy, after a note on whether the shop `reported` the same checks.
///
/// The shop's own statement is not shown. It writes an absolute seat count, which is safe only because all
/// of its writers increment the version.
fn format_statement(reported: Option<&str>, page: &Page, localize: impl Fn(Text) -> String) -> String {
    let has_checks = reported.is_some_and(|sql| sql.trim_end().ends_with(CHECKS));
    let origin = if has_checks { SQL_REPORTED } else { SQL_UNKNOWN };

    // Put each clause, assignment and condition on its own line, but keep `between 1 and …` together.
    let sql = page.sql.split_whitespace().collect::<Vec<_>>().join(" ");
    let sql = sql.replace(" set ", "\n  set ").replace(", ", ",\n      ").replace(" where ", "\n  where ");
    let sql = sql.replace(" and ", "\n    and ").replace("between 1\n    and", "between 1 and");
    format!("{}\n\n  {sql}", terminal::paragraph(&localize(origin)))
}

#[cfg(test)]
mod tests {
    use exercises::Lang;

    use super::*;

    fn english(text: Text) -> String {
        text[0].to_owned()
    }

    #[test]
    fn what_the_shop_has_not_reported_is_unknown() {
        let steps = vec![(ANA, None), (ANA, None), (BEN, Some(Step::Locked { token: Some(7) })), (BEN, None)];
        assert_eq!(refused_by(&steps), UNKNOWN);
        let cells: Vec<_> = timeline(&steps, english)[1..].iter().map(|row| row[1..].concat()).collect();
        assert_eq!(cells, [NO_STEP[0], NO_STEP[0], "locks: token 7", NO_STEP[0]]);

        let page = Page::read(5, Lang::En);
        let fallback = format_statement(None, &page, english);
        assert!(fallback.contains("is unknown"), "{fallback}");
        assert!(fallback.contains("and version = $version_read"), "{fallback}");
        assert!(format_statement(Some("update other"), &page, english).contains("is unknown"));
        assert!(format_statement(Some(page.sql), &page, english).starts_with(SQL_REPORTED[0]));
    }
}
