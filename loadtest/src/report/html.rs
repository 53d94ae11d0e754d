//! `report.html`: a single file without scripts, fonts or requests to other hosts, for a projector and for a phone.

use buyers::{StrategyReport, StrategyVerdict};

use super::{Comparison, ExperimentReport, SideReport, Timeline};

/// Sales in the picture of a round. More would be too thin to see.
const SALES_SHOWN: usize = 40;

/// A row of a bar chart: its name, the values of its parts, and the numbers in words.
struct Bar {
    name: String,
    parts: Vec<f64>,
    words: String,
}

/// Returns the page.
pub(super) fn page(comparison: &Comparison) -> String {
    let ran = || comparison.strategies.iter().filter(|strategy| !strategy.rounds.is_empty());
    let sold = ran().filter_map(|strategy| {
        let round = strategy.rounds.iter().max_by_key(|round| round.oversold)?;
        let in_words = match round.oversold {
            0 => format!("{} of {} seats", round.sold, round.capacity),
            over => format!("{} tickets for {} seats: {over} too many", round.sold, round.capacity),
        };
        Some(bar(strategy, vec![(round.sold - round.oversold) as f64, round.oversold as f64], in_words))
    });
    let price = ran().filter_map(|strategy| {
        let price = strategy.medians.lock_price?;
        let parts = vec![price.waiting, price.holding, price.releasing];
        let words = format!("{:.1} + {:.1} + {:.1} ms", price.waiting, price.holding, price.releasing);
        Some(bar(strategy, parts, words))
    });
    let latency = ran().map(|strategy| {
        let ms = strategy.medians.latency_ms;
        let words = format!("{:.0}, {:.0}, {:.0} ms", ms.p50, ms.p95, ms.p99);
        bar(strategy, vec![ms.p50, ms.p95 - ms.p50, ms.p99 - ms.p95], words)
    });
    let charts = [
        chart(
            "The last tickets: how many were sold",
            "The worst round of each strategy.",
            &["a seat each", "no seat left"],
            sold.collect(),
        ),
        chart(
            "The price of inventory's lock",
            "Milliseconds per critical section. A buyer waits while others hold the lock.",
            &["waiting", "holding", "releasing"],
            price.collect(),
        ),
        chart(
            "Time until a ticket or a refusal",
            "All buyers send at the same moment, so most of this time is spent in queues.",
            &["half of the buyers", "95 of 100", "99 of 100"],
            latency.collect(),
        ),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" \
         content=\"width=device-width\"><title>Last Ticket: strategies side by side</title>\n<style>{}</style>\n\
         <h1>Strategies side by side</h1>\n<p>{}</p>\n{}{}{}\n\
         <footer>{}. Version {}. All numbers are in report.json.</footer></html>\n",
        include_str!("style.css"),
        escape(&comparison.settings),
        comparison.experiments.iter().map(experiment).collect::<String>(),
        charts.concat(),
        comparison.timelines.iter().filter(|t| !t.sales.is_empty()).map(timeline).collect::<String>(),
        escape(&comparison.machine.to_string()),
        comparison.version,
    )
}

fn experiment(report: &ExperimentReport) -> String {
    format!(
        "<h2>{}</h2><p>{}</p>\n<ul class=\"verdicts\">{}</ul>\n",
        report.name.title(),
        escape(&report.description()),
        report.sides.iter().map(verdict).collect::<String>()
    )
}

fn verdict(SideReport { setting, result: report }: &SideReport) -> String {
    let class = match report.verdict {
        StrategyVerdict::Pass => "good",
        StrategyVerdict::Fail | StrategyVerdict::RaceReproduced => "bad",
        _ => "open",
    };
    format!(
        "<li><b class=\"{class}\">{}</b> <strong>{}</strong> <span>{}</span></li>\n",
        report.verdict,
        setting,
        escape(&report.reason)
    )
}

fn bar(strategy: &StrategyReport, parts: Vec<f64>, words: String) -> Bar {
    Bar { name: strategy.name.to_string(), parts, words }
}

/// Draws one bar per row. The longest has the full width.
fn chart(title: &str, note: &str, legend: &[&str], bars: Vec<Bar>) -> String {
    if bars.is_empty() {
        return String::new();
    }
    let longest = bars.iter().map(|bar| bar.parts.iter().sum()).fold(f64::MIN_POSITIVE, f64::max);
    let kind = if legend.len() == 2 { "stock" } else { "time" };
    let legend = legend.iter().enumerate().map(|(n, word)| format!("<i class=\"p{n}\"></i>{word} "));
    let mut html = format!(
        "<section class=\"{kind}\"><h2>{title}</h2><p>{note}</p><p class=\"legend\">{}</p>\n",
        legend.collect::<String>()
    );
    for bar in bars {
        let parts = bar.parts.iter().enumerate();
        let parts = parts.map(|(n, part)| {
            format!("<i class=\"p{n}\" style=\"width:{:.2}%\"></i>", part / longest * 100.0)
        });
        html += &format!(
            "<div><strong>{}</strong><span class=\"bar\">{}</span><span>{}</span></div>\n",
            bar.name,
            parts.collect::<String>(),
            bar.words
        );
    }
    html + "</section>\n"
}

/// Draws one line per sale, from its read of the stock to its write. A sale that read an old number is red.
fn timeline(timeline: &Timeline) -> String {
    let shown = &timeline.sales[..timeline.sales.len().min(SALES_SHOWN)];
    let end = shown.iter().map(|sale| sale.written_ms).fold(0.1, f64::max);
    let mut lines = String::new();
    for (n, sale) in shown.iter().enumerate() {
        let (from, to, y) =
            (sale.read_ms / end * 980.0 + 8.0, sale.written_ms / end * 980.0 + 8.0, n * 9 + 8);
        let class = if sale.collides { "bad" } else { "good" };
        lines += &format!(
            "<g class=\"{class}\"><path d=\"M{from:.1} {y}H{to:.1}\"/><circle cx=\"{from:.1}\" cy=\"{y}\" r=\"4\"/></g>"
        );
    }
    let collisions = timeline.sales.iter().filter(|sale| sale.collides).count();
    format!(
        "<section><h2>Reads and writes of the stock: {}</h2><p>The first {} sales of round 1, in {end:.0} ms. Each line starts \
         when a sale reads the number of free seats, and ends when it writes the new number. {collisions} of {} sales \
         <b class=\"bad\">read an old number</b>, because an earlier sale had not written yet.</p>\n<svg viewBox=\"0 0 1000 \
         {}\">{lines}</svg></section>\n",
        timeline.strategy,
        shown.len(),
        timeline.sales.len(),
        shown.len() * 9 + 8,
    )
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
