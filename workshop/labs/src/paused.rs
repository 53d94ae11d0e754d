//! Lab 5: Ana's request is paused between its read and its write, until its lock has expired and Ben has it.
//!
//! Then either of them can write first. The fencing token rejects Ana's write after Ben's. It accepts her
//! write before Ben's, and then only the row's version rejects his. All tokens and numbers that the lab
//! prints come from the shop.

use buyers::{Answer, Plan, Stepper, Stop};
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

/// The sales of one seat each: the name of the row, the strategy, and the buyer who writes first.
const SALES: [(Text, Strategy, usize); 4] = [
    (BEN_FIRST, Strategy::RaftUnfenced, BEN),
    (ANA_FIRST, Strategy::RaftUnfenced, ANA),
    (BEN_FIRST_CHECKED, Strategy::Raft, BEN),
    (ANA_FIRST_CHECKED, Strategy::Raft, ANA),
];

/// How many of the [`SALES`] have no check. They come first, and answer the question.
const UNCHECKED: usize = 2;

/// The steps of one sale in their order: the buyer, and what the shop has reported, if anything.
type Steps = Vec<(usize, Option<Step>)>;

/// The purchases of one sale. Each is sent with its buyer's first step.
type Pair = [Option<Stepper<Answer>>; 2];

/// Returns the sequence of steps, each as a buyer and the breakpoint after the step.
fn script(first: usize) -> [(usize, &'static str); 6] {
    [(ANA, "lock"), (ANA, "read"), (BEN, "lock"), (BEN, "read"), (first, "write"), (1 - first, "write")]
}

pub(crate) async fn lock_expired(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let plans = try_join_all(SALES.map(|(_, strategy, _)| harness.sale(strategy, 1))).await?;
    let mut pairs = SALES.map(|_| Pair::default());
    let steps = play(harness, &plans, &mut pairs).await?;
    // In each sale, Ben is still paused after his write.
    let sql = join_all(pairs.iter().map(async |pair| pair[BEN].as_ref()?.sql().await)).await;
    let answers = try_join_all(pairs.into_iter().flatten().flatten().map(Stepper::finish)).await?;

    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), harness.say(REFUSED_BY)]];
    let mut results = Vec::new();
    let mut scenes = Vec::new();
    for (at, (name, ..)) in SALES.into_iter().enumerate() {
        let ana = harness.outcome(&answers[2 * at + ANA]);
        let ben = harness.outcome(&answers[2 * at + BEN]);
        rows.push(vec![harness.say(name), ana, ben, harness.say(refused_by(&steps[at]))]);
        let audit = harness.audit(&plans[at]).await?;
        results.push((audit.sold, refused_by(&steps[at])));
        let scene = projector::scene(&plans[at], &steps[at], sql[at].as_deref(), &answers[2 * at..], &audit);
        scenes.extend(scene.map(|scene| json!({ "title": harness.say(name), "scene": scene })));
    }
    harness.findings.scenes.get_or_init(|| scenes);
    harness.findings.table.get_or_init(|| rows.clone());

    let unchecked: Vec<_> = rows[..=UNCHECKED].iter().map(|row| row[..3].to_vec()).collect();
    harness.table(&unchecked).await?;
    let is_seen = results == [(2, NOTHING), (2, NOTHING), (1, TOKEN), (1, VERSION)];
    let effect = quiz.answer(is_seen.then_some(3).ok_or(missed::OTHER_WRITES)).await?;

    rows.drain(1..=UNCHECKED);
    show_checked(harness, &rows, &steps[UNCHECKED..]).await?;
    harness.pager.pause(TO_SQL).await?;
    // The last sale has the check.
    harness
        .pager
        .print(&statement(sql[SALES.len() - 1].as_deref(), &quiz.page, |word| harness.say(word)))
        .await?;
    harness.conclude(&harness.say(SQL_ADVICE)).await?;
    Ok(effect)
}

/// Prints the results of the two sales with the check, and then the steps of each.
async fn show_checked(harness: &Harness, rows: &[Vec<String>], steps: &[Steps]) -> anyhow::Result<()> {
    harness.pager.pause(TO_CHECKS).await?;
    harness.tell(TWO_CHECKS).await?;
    harness.table(rows).await?;
    let say = |word| harness.say(word);
    for (at, prompt) in [TO_STEPS, TO_OTHER_STEPS].into_iter().enumerate() {
        harness.pager.pause(prompt).await?;
        let (name, ..) = SALES[UNCHECKED + at];
        let table = terminal::indent(layout::steps(&timeline(&steps[at], say)));
        harness.pager.print(&format!("{} ({}):\n{table}", say(STEPS), say(name))).await?;
    }
    Ok(())
}

/// Advances all sales in lockstep, so that the learner waits for only one lock expiry.
async fn play(harness: &Harness, plans: &[Plan], pairs: &mut [Pair]) -> anyhow::Result<Vec<Steps>> {
    let mut steps = vec![Steps::new(); SALES.len()];
    for turn in 0..script(ANA).len() {
        let moves = SALES.map(|(.., first)| script(first)[turn]);
        for (at, (buyer, step)) in moves.into_iter().enumerate() {
            let stop =
                if (buyer, step) == (ANA, "read") { Stop::LosingLock(step) } else { Stop::KeepingLock(step) };
            match &pairs[at][buyer] {
                Some(purchase) => purchase.run_to(stop).await?,
                None => pairs[at][buyer] = Some(send(harness, &plans[at], buyer, stop).await?),
            }
        }
        try_join_all(pairs.iter().flatten().flatten().map(|purchase| purchase.wait(WAIT_MAX))).await?;
        for (at, (buyer, _)) in moves.into_iter().enumerate() {
            let purchase = pairs[at][buyer].as_ref().expect("it was sent above");
            steps[at].push((buyer, purchase.step().await?));
        }
    }
    Ok(steps)
}

async fn send(harness: &Harness, plan: &Plan, buyer: usize, stop: Stop) -> anyhow::Result<Stepper<Answer>> {
    let shop = harness.shop.clone();
    let order = plan.burst_order(buyer as u32);
    let purchase = |headers| async move { buy_with_retries(&shop, &order, headers).await };
    Ok(Stepper::start(&harness.shop, stop, purchase).await?)
}

fn refused_by(steps: &Steps) -> Text {
    match steps[..] {
        [.., (_, Some(Step::Written)), (_, Some(Step::Written))] => NOTHING,
        [.., (_, Some(Step::RefusedToken))] => TOKEN,
        [.., (_, Some(Step::RefusedChange))] => VERSION,
        _ => UNKNOWN,
    }
}

/// Returns a table with a column for each buyer, as the judge of the exercises prints it.
fn timeline(steps: &Steps, say: impl Fn(Text) -> String) -> Vec<Vec<String>> {
    let mut lines = Vec::new();
    let mut tokens = [say(UNKNOWN), say(UNKNOWN)];
    let mut versions = tokens.clone();
    for &(buyer, step) in steps {
        let write =
            format!("{}: token {}, {} {}", say(WRITES), tokens[buyer], say(VERSION_IS), versions[buyer]);
        let mut add = |buyer: usize, text: String| lines.push((buyer, text));
        match step {
            Some(Step::Locked { token }) => {
                tokens[buyer] = token.map_or(say(UNKNOWN), |token| token.to_string());
                // Ana is still paused in her critical section, so Ben's grant proves that her lock expired.
                if buyer == BEN && matches!(steps[1], (ANA, Some(Step::ReadStock { .. }))) {
                    add(ANA, say(EXPIRES));
                }
                add(buyer, format!("{}: token {}", say(LOCKS), tokens[buyer]));
            }
            Some(Step::ReadStock { available, version }) => {
                versions[buyer] = version.to_string();
                add(
                    buyer,
                    format!("{}: {available} {}, {} {version}", say(READS), say(FREE), say(VERSION_IS)),
                );
            }
            Some(Step::Written) => add(buyer, format!("{write}\n{}", say(ACCEPTED))),
            Some(Step::RefusedToken) => add(buyer, format!("{write}\n{}", say(OLD_TOKEN))),
            Some(Step::RefusedChange) => add(buyer, format!("{write}\n{}", say(OLD_VERSION))),
            Some(Step::ReadKey { .. } | Step::Unlocked) | None => add(buyer, say(NO_STEP)),
        }
    }
    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into()]];
    for (number, (buyer, text)) in (1_u32..).zip(lines) {
        let mut row = vec![number.to_string(), String::new(), String::new()];
        row[1 + buyer] = text;
        rows.push(row);
    }
    rows
}

/// Returns the statement to copy, and whether the shop has run its checks.
///
/// The shop's own statement writes the number that it has read. That is safe only because each of its writers
/// raises the version.
fn statement(reported: Option<&str>, page: &Page, say: impl Fn(Text) -> String) -> String {
    let has_checks = reported.is_some_and(|sql| sql.trim_end().ends_with(CHECKS));
    let origin = if has_checks { SQL_REPORTED } else { SQL_UNKNOWN };
    let sql = page.sql.split_whitespace().collect::<Vec<_>>().join(" ");
    let sql = sql.replace(" set ", "\n  set ").replace(", ", ",\n      ").replace(" where ", "\n  where ");
    let sql = sql.replace(" and ", "\n    and ").replace("between 1\n    and", "between 1 and");
    format!("{}\n\n  {sql}", terminal::paragraph(&say(origin)))
}

#[cfg(test)]
mod tests {
    use exercises::Lang;

    use super::*;

    fn english(word: Text) -> String {
        word[0].to_owned()
    }

    #[test]
    fn what_the_shop_has_not_reported_is_unknown() {
        let steps = vec![(ANA, None), (ANA, None), (BEN, Some(Step::Locked { token: Some(7) })), (BEN, None)];
        assert_eq!(refused_by(&steps), UNKNOWN);
        let cells: Vec<_> = timeline(&steps, english)[1..].iter().map(|row| row[1..].concat()).collect();
        assert_eq!(cells, [NO_STEP[0], NO_STEP[0], "locks: token 7", NO_STEP[0]]);

        let page = Page::read(5, Lang::En);
        let fallback = statement(None, &page, english);
        assert!(fallback.contains("is unknown"), "{fallback}");
        assert!(fallback.contains("and version = $version_read"), "{fallback}");
        assert!(statement(Some("update other"), &page, english).contains("is unknown"));
        assert!(statement(Some(page.sql), &page, english).starts_with(SQL_REPORTED[0]));
    }
}
