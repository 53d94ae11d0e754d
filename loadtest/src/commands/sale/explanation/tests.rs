//! Checks a sale's explanation against randomly generated results.

use buyers::{RunId, StrategyVerdict};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::cli::SaleArgs;
use crate::evaluation::caveats::test_support::{self, check_summary, count_before, prose};
use crate::evaluation::conclusion::{Check, Conclusion};
use crate::report::wrap::rows;

/// Terminal rows taken by the statistics, three thresholds and blank lines.
const OTHER_ROWS: usize = 11;

/// Generates a sale's results, sometimes with damage.
fn sale(random: &mut StdRng, strategy: Strategy) -> (RoundReport, TicketStats) {
    let labels = test_support::labels(random);
    let (buyers, seats) = (random.random_range(1..900), random.random_range(1..600));
    let mut report = RoundReport { strategy, ..test_support::round(random, buyers, seats, &labels) };
    let mut some_of =
        |chance, most: i64| if random.random_bool(chance) { random.random_range(0..=most) } else { 0 };
    let contested = some_of(0.9, report.sold_out.min(20)) as usize;
    let double_clicks = some_of(0.5, report.sold);
    let chance = if strategy == Strategy::None { 0.6 } else { 0.05 };
    let sold_but_offered = some_of(chance, report.sold - 1);
    report.double_charged = some_of(chance, double_clicks);
    report.oversold = some_of(chance, report.sold_out);
    report.sold += report.oversold;
    report.account.with_ticket += report.oversold.unsigned_abs();
    report.account.sold_out -= report.oversold.unsigned_abs();
    if report.sold < report.capacity && report.double_charged == 0 {
        report.sold += some_of(0.3, report.unserved.min(report.capacity - report.sold));
    }
    let has_damage = sold_but_offered + report.double_charged + report.oversold > 0;
    report.verdict = match (has_damage, strategy) {
        (true, Strategy::None) => StrategyVerdict::RaceReproduced,
        (true, _) => StrategyVerdict::Fail,
        _ if random.random_bool(0.1) => StrategyVerdict::Unknown,
        (false, Strategy::None) => StrategyVerdict::RaceNotReproduced,
        (false, _) => StrategyVerdict::Pass,
    };
    let tickets = TicketStats {
        events: 1,
        seats: report.capacity,
        sold: Some(report.sold),
        oversold: Some(report.oversold),
        sold_but_offered,
        sold_out: report.sold_out,
        contested,
        double_clicks: double_clicks as usize,
        double_charged: Some(report.double_charged),
        ticket_ms: None,
        sold_out_ms: None,
    };
    (report, tickets)
}

#[test]
fn the_buyers_of_a_sale_add_up_and_no_sentence_contradicts_a_count() {
    let words = "sale --users 50 --threshold ticket_p95<9 --report-file r.html \
                 --request-log r.csv --request-format csv";
    let line = testkit::parse_flags::<SaleArgs>(words.split(' ')).command_line();
    // The second threshold is not on the command line, as if it came from a script.
    let thresholds =
        &["ticket_p95<9", "oversold==0"].map(|rule| Threshold::try_from(rule.to_owned()).unwrap());
    let mut purposes = std::collections::BTreeSet::new();
    for seed in 0..1000 {
        let random = &mut StdRng::seed_from_u64(seed);
        let strategy = *[Strategy::None, Strategy::Raft, Strategy::Atomic].choose(random).unwrap();
        let charge_strategy = (strategy == Strategy::None && seed % 2 == 0).then_some(ChargeStrategy::None);
        let plan = &Plan { charge_strategy, ..Plan::new(RunId::named("a"), strategy) };
        let (report, tickets) = &sale(random, strategy);
        let load = Load { users_max: 50, double_clicks: 0, is_throttled: false };
        let audit = super::super::judge_audit(report.clone(), tickets, &Advice::for_contention(load, report));
        let verdict = State::from(audit.verdict);
        let audited = AuditedSale { plan, load, thresholds, report, tickets, verdict, is_cut_short: false };
        let caveats = audited.caveats(test_support::surroundings(random), true);
        let explanation = audited.explanation(&caveats, line.clone().with("strategy", strategy));
        let checks = vec![Check::audit(String::new(), verdict, String::new())];
        let conclusion =
            Conclusion::of_shop(&[audit], checks).with_explanation(explanation.clone(), &caveats);
        check_summary(&conclusion, &[report], &caveats.surroundings);

        let text = format!("{} (seed {seed})", prose(&explanation));
        for (words, count) in [(" too many", report.oversold), (" extra charge", report.double_charged)] {
            assert_eq!(count_before(&text, words), count.unsigned_abs(), "{text}");
        }
        let unclaimed = report.sold.unsigned_abs() - report.account.with_ticket;
        assert_eq!(count_before(&text, " of their purchases later"), unclaimed, "{text}");
        let offers = format!("still offers {} seat", tickets.sold_but_offered);
        assert_eq!(explanation.happened.contains(&offers), tickets.sold_but_offered > 0, "{text}");
        for (words, must_hold) in [
            ("enough for all", report.unserved == 0),
            ("were enough", report.account.sold_out == 0 && report.sold <= report.capacity),
            ("only one got it", tickets.contested > 0 && report.oversold == 0),
            ("each second click", tickets.double_clicks > 0 && report.double_charged == 0),
            ("Both clicks", report.double_charged > 0),
            ("is expected", strategy == Strategy::None),
        ] {
            assert!(must_hold || !text.contains(words), "{words}: {text}");
        }
        let has_lost_seats = report.oversold + tickets.sold_but_offered > 0;
        let is_open = strategy == Strategy::None;
        for (gap, had_no_chance) in [
            ("the last seat", (tickets.contested == 0 || is_open) && !has_lost_seats),
            ("double charges", (tickets.double_clicks == 0 || is_open) && report.double_charged == 0),
        ] {
            assert_eq!(conclusion.reason.contains(gap), had_no_chance || verdict == State::Unknown, "{text}");
        }
        if let Some(SuggestedCommand { purpose, command }) = explanation.next() {
            assert!(!command.contains(" --re"), "it would replace a file: {command}");
            if command.contains(" sale ") {
                let is_same_load = command.contains(" --users 50 ");
                let kept = match is_same_load {
                    true => "--threshold 'ticket_p95<9'",
                    false => "--threshold 'ticket_p95 < 9' --threshold 'oversold == 0'",
                };
                assert!(command.contains(kept), "{command}");
            }
            assert!(strategy != Strategy::Atomic || !purpose.contains("lock"), "{purpose}");
            if purpose.contains("the lock and check prevent") {
                assert!(command.contains(" --strategy raft"), "{command}");
                assert_eq!(
                    command.contains(" --charge-strategy raft"),
                    charge_strategy.is_some(),
                    "{command}"
                );
            }
            purposes.insert(purpose.clone());
        }
        let rows_max = if explanation.warnings.is_empty() { 24 } else { 30 };
        assert!(
            rows(&conclusion.explanation_text()) + rows(&conclusion.text()) + OTHER_ROWS <= rows_max,
            "{text}"
        );
    }
    assert_eq!(purposes.len(), 7, "{purposes:?}");
}
