//! Lab 5: Ana's request is paused between its read and its write, until its lock has expired and Ben has it.
//!
//! Then either of them can write first. The fencing token rejects Ana's write after Ben's. It accepts her
//! write before Ben's, and then only the row's version rejects his. All tokens and numbers that the lab
//! prints come from the shop.

use buyers::{Plan, PurchaseResponse, Stepper, Stop};
use exercises::layout;
use futures::future::{join_all, try_join_all};
use serde_json::json;
use ticketing_types::Strategy;
use ticketing_types::stepping::Step;

use crate::guess::{Effect, Quiz};
use crate::harness::{Harness, WAIT_MAX, buy_with_retries};
use crate::page::Page;
use crate::words::*;
use crate::{missed, projector, terminal};

const ANA: usize = 0;
const BEN: usize = 1;

/// The conditions that end both the shop's SQL statement and the one for learners to copy.
const CHECKS: &str = "and fencing_token <= $token and version = $version_read";

/// The right option: "both" get a ticket.
const GUESS_BOTH: usize = 3;

/// The setup of a sale of one seat.
#[derive(Clone, Copy)]
struct Sale {
    name: Text,
    strategy: Strategy,
    /// [`ANA`] or [`BEN`].
    first_writer: usize,
}

const SALES: [Sale; 4] = [
    Sale { name: BEN_FIRST, strategy: Strategy::RaftUnfenced, first_writer: BEN },
    Sale { name: ANA_FIRST, strategy: Strategy::RaftUnfenced, first_writer: ANA },
    Sale { name: BEN_FIRST_CHECKED, strategy: Strategy::Raft, first_writer: BEN },
    Sale { name: ANA_FIRST_CHECKED, strategy: Strategy::Raft, first_writer: ANA },
];

/// For each of the [`SALES`], the tickets sold and the check that rejects the second write.
const EXPECTED_RESULTS: [(i64, Text); 4] = [(2, NOTHING), (2, NOTHING), (1, TOKEN), (1, VERSION)];

/// How many of the [`SALES`] have no check. They come first, and answer the question.
const UNCHECKED_SALES: usize = 2;

/// The steps of one sale in their order: the buyer, and what the shop has reported, if anything.
type Steps = Vec<(usize, Option<Step>)>;

/// The purchases of one sale. Each is sent with its buyer's first step.
type Purchases = [Option<Stepper<PurchaseResponse>>; 2];

/// Returns the sequence of steps, each as a buyer and the breakpoint after the step.
fn script(first_writer: usize) -> [(usize, &'static str); 6] {
    let second_writer = if first_writer == ANA { BEN } else { ANA };
    [
        (ANA, "lock"),
        (ANA, "read"),
        (BEN, "lock"),
        (BEN, "read"),
        (first_writer, "write"),
        (second_writer, "write"),
    ]
}

/// Runs all sales, reveals the answer with the unchecked ones, and then explains the checks.
pub(crate) async fn lock_expired(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let plans = try_join_all(SALES.map(|sale| harness.create_event(sale.strategy, 1))).await?;
    let mut purchases = SALES.map(|_| Purchases::default());
    let steps = run_sales(harness, &plans, &mut purchases).await?;
    // Ben is still paused after his write in each sale, so the shop can report his SQL.
    let sql = join_all(purchases.iter().map(async |sale| sale[BEN].as_ref()?.sql().await)).await;
    let responses = try_join_all(purchases.into_iter().flatten().flatten().map(Stepper::finish)).await?;

    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), harness.text(REFUSED_BY)]];
    let mut results = Vec::new();
    let mut scenes = Vec::new();
    for (index, Sale { name, .. }) in SALES.into_iter().enumerate() {
        // `responses` has two entries for each sale.
        let sale_responses = &responses[2 * index..];
        let ana = harness.outcome(&sale_responses[ANA]);
        let ben = harness.outcome(&sale_responses[BEN]);
        rows.push(vec![harness.text(name), ana, ben, harness.text(refused_by(&steps[index]))]);

        let audit = harness.audit_at_rest(&plans[index]).await?;
        results.push((audit.sold, refused_by(&steps[index])));
        let scene =
            projector::scene(&plans[index], &steps[index], sql[index].as_deref(), sale_responses, &audit);
        scenes.extend(scene.map(|scene| json!({ "title": harness.text(name), "scene": scene })));
    }
    harness.findings.scenes.get_or_init(|| scenes);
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
    // The last sale has the check.
    let reported_sql = sql[SALES.len() - 1].as_deref();
    let sql_to_copy = format_statement(reported_sql, &quiz.page, |text| harness.text(text));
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

/// Advances all sales in lockstep, so that the learner waits for only one lock expiry.
async fn run_sales(
    harness: &Harness,
    plans: &[Plan],
    purchases: &mut [Purchases],
) -> anyhow::Result<Vec<Steps>> {
    let mut steps = vec![Steps::new(); SALES.len()];
    for position in 0..script(ANA).len() {
        let next_steps = SALES.map(|sale| script(sale.first_writer)[position]);
        for (index, (buyer, breakpoint)) in next_steps.into_iter().enumerate() {
            let loses_lock = buyer == ANA && breakpoint == "read";
            let stop = if loses_lock { Stop::LosingLock(breakpoint) } else { Stop::KeepingLock(breakpoint) };
            match &purchases[index][buyer] {
                Some(purchase) => purchase.run_to(stop).await?,
                None => {
                    purchases[index][buyer] = Some(start_purchase(harness, &plans[index], buyer, stop).await?)
                }
            }
        }

        try_join_all(purchases.iter().flatten().flatten().map(|purchase| purchase.wait(WAIT_MAX))).await?;
        for (index, (buyer, _)) in next_steps.into_iter().enumerate() {
            let purchase = purchases[index][buyer].as_ref().expect("the purchase was started above");
            steps[index].push((buyer, purchase.step().await?));
        }
    }
    Ok(steps)
}

/// Sends a purchase that pauses at the breakpoint `stop`.
async fn start_purchase(
    harness: &Harness,
    plan: &Plan,
    buyer: usize,
    stop: Stop,
) -> anyhow::Result<Stepper<PurchaseResponse>> {
    let shop = harness.shop.clone();
    let order = plan.burst_order(buyer as u32);
    let purchase = |headers| async move { buy_with_retries(&shop, &order, headers).await };
    Ok(Stepper::start(&harness.shop, stop, purchase).await?)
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
