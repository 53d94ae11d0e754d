//! Checks a sale's explanation against randomly generated results.

use buyers::RunId;
use buyers::judge::{self, Part, Side};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::cli::SaleArgs;
use crate::explain::caveats::test_support::{self, check_summary, count_before, prose};
use crate::explain::conclusion::Conclusion;
use crate::measurements::build_profiles::Profiles;
use crate::report::wrap::rows;

/// Terminal rows taken by the statistics, three thresholds and blank lines.
const OTHER_ROWS: usize = 11;
/// The summary must fit a standard terminal, unless it has warnings.
const ROWS_MAX: usize = 24;
const ROWS_WITH_WARNINGS_MAX: usize = 30;

/// Generates a sale's results, sometimes with damage.
fn random_sale(rng: &mut StdRng, strategy: Strategy) -> (RoundReport, TicketStats) {
    let labels = test_support::labels(rng);
    let buyers = rng.random_range(1..900);
    let seats = rng.random_range(1..600);
    let mut report = RoundReport { strategy, ..test_support::round(rng, buyers, seats, &labels) };

    // Draws a count from `0..=max` with probability `chance`, and returns 0 otherwise.
    let mut maybe_up_to =
        |chance, max: i64| if rng.random_bool(chance) { rng.random_range(0..=max) } else { 0 };
    let contested = maybe_up_to(0.9, report.sold_out.min(20)) as usize;
    let double_clicks = maybe_up_to(0.5, report.sold);
    let damage_chance = if strategy == Strategy::None { 0.6 } else { 0.05 };
    let sold_but_offered = maybe_up_to(damage_chance, report.sold - 1);
    report.double_charged = maybe_up_to(damage_chance, double_clicks);
    report.oversold = maybe_up_to(damage_chance, report.sold_out);
    report.sold += report.oversold;
    report.account.with_ticket += report.oversold.unsigned_abs();
    report.account.sold_out -= report.oversold.unsigned_abs();
    if report.sold < report.capacity && report.double_charged == 0 {
        // Some purchases may complete although their buyers were not served.
        report.sold += maybe_up_to(0.3, report.unserved.min(report.capacity - report.sold));
    }

    let has_damage = sold_but_offered + report.double_charged + report.oversold > 0;
    let is_unknown = !has_damage && rng.random_bool(0.1);
    let verdict_on = |damage: i64, races: usize| match (damage > 0, strategy == Strategy::None) {
        (true, true) => Verdict::Damage,
        (true, false) => Verdict::Fail,
        _ if is_unknown => Verdict::Unknown,
        (false, false) if races > 0 => Verdict::Pass,
        _ => Verdict::Untested,
    };
    let seats = verdict_on(sold_but_offered + report.oversold, contested);
    let charges = verdict_on(report.double_charged, double_clicks as usize);
    report.verdict = if charges > Verdict::Pass { seats.max(charges) } else { seats };
    report.protections =
        Protections { seats, charges, tested: seats, has_raced: contested > 0, ..report.protections };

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
        let rng = &mut StdRng::seed_from_u64(seed);
        let strategy = *[Strategy::None, Strategy::Raft, Strategy::Atomic].choose(rng).unwrap();
        let charge_strategy = (strategy == Strategy::None && seed % 2 == 0).then_some(ChargeStrategy::None);
        let plan = &Plan { charge_strategy, ..Plan::new(RunId::named("a"), strategy) };
        let (report, tickets) = &random_sale(rng, strategy);
        let report = &RoundReport { charge_strategy: plan.charge_strategy(), ..report.clone() };
        let load = Load {
            users_max: 50,
            rate: None,
            double_clicks: 0,
            is_throttled: false,
            carts: crate::cli::Carts::ONE_SEAT,
        };

        let audited = AuditedSale { plan, load, thresholds, report, tickets };
        let (surroundings, profiles) = (test_support::surroundings(rng), Profiles::with_shop("debug".into()));
        let caveats = audited.caveats(&Conditions { surroundings, profiles, ..Conditions::default() });
        let explanation = audited.explanation(&caveats, line.clone().with("strategy", strategy));
        let side = judge::sides(vec![Side::of_round(report.clone())], None).remove(0);
        let parts = &[Part::of_strategy(side, Vec::new(), true)];
        let verdict = judge::run(&judge::Run { parts, ..judge::Run::default() });
        let conclusion = Conclusion::explained(verdict, explanation.clone(), &caveats);

        check_summary(&conclusion, &[report], &caveats.surroundings);
        let text = format!("{} (seed {seed})", prose(&explanation));
        assert_prose_matches_counts(&audited, &explanation, &text);
        assert_names_untested_races(&audited, &conclusion, &text);
        if let Some(suggestion) = explanation.next() {
            assert_valid_suggestion(plan, suggestion);
            purposes.insert(suggestion.purpose.clone());
        }

        let rows_max = if explanation.warnings.is_empty() { ROWS_MAX } else { ROWS_WITH_WARNINGS_MAX };
        let total_rows = rows(&conclusion.explanation_text()) + rows(&conclusion.text()) + OTHER_ROWS;
        assert!(total_rows <= rows_max, "{text}");
    }
    // The generated sales are varied enough to produce seven different suggestions.
    assert_eq!(purposes.len(), 7, "{purposes:?}");
}

/// Checks the numbers and claims in `text`, the prose of `explanation`.
fn assert_prose_matches_counts(sale: &AuditedSale, explanation: &Explanation, text: &str) {
    let AuditedSale { plan, report, tickets, .. } = *sale;
    for (words, count) in [(" too many", report.oversold), (" extra charge", report.double_charged)] {
        assert_eq!(count_before(text, words), count.unsigned_abs(), "{text}");
    }
    let completed_later = report.sold.unsigned_abs() - report.account.with_ticket;
    assert_eq!(count_before(text, " of their purchases later"), completed_later, "{text}");
    let offers = format!("still offers {} seat", tickets.sold_but_offered);
    assert_eq!(explanation.happened.contains(&offers), tickets.sold_but_offered > 0, "{text}");

    // (phrase, what must hold if the text contains it)
    let claims = [
        ("enough for all", report.unserved == 0),
        ("were enough", report.account.sold_out == 0 && report.sold <= report.capacity),
        ("only one got it", tickets.contested > 0 && report.oversold == 0),
        ("each second click", tickets.double_clicks > 0 && report.double_charged == 0),
        ("Both clicks", report.double_charged > 0),
        ("is expected", plan.strategy == Strategy::None),
    ];
    for (phrase, holds) in claims {
        if text.contains(phrase) {
            assert!(holds, "{phrase}: {text}");
        }
    }
}

/// Checks that the conclusion names exactly the races that the sale did not test. A failure shows `text`.
fn assert_names_untested_races(sale: &AuditedSale, conclusion: &Conclusion, text: &str) {
    let AuditedSale { plan, report, tickets, .. } = *sale;
    let has_lost_seats = report.oversold + tickets.sold_but_offered > 0;
    let is_unprotected = plan.strategy == Strategy::None;
    for (race, is_untested) in [
        ("the last seat", (tickets.contested == 0 || is_unprotected) && !has_lost_seats),
        ("double charges", (tickets.double_clicks == 0 || is_unprotected) && report.double_charged == 0),
    ] {
        assert_eq!(
            conclusion.reason.contains(race),
            is_untested || report.verdict == Verdict::Unknown,
            "{text}"
        );
    }
}

/// Checks that a suggested command overwrites no file, keeps the thresholds, and fits its stated purpose.
fn assert_valid_suggestion(plan: &Plan, suggestion: &SuggestedCommand) {
    let SuggestedCommand { purpose, command } = suggestion;
    // This prefix covers --report-file, --request-log and --request-format.
    assert!(!command.contains(" --re"), "the suggested command would overwrite a file: {command}");

    if command.contains(" sale ") {
        // A different load drops the script, so the script's threshold must become a flag.
        let is_same_load = command.contains(" --users 50 ");
        let expected_thresholds = if is_same_load {
            "--threshold 'ticket_p95<9'"
        } else {
            "--threshold 'ticket_p95 < 9' --threshold 'oversold == 0'"
        };
        assert!(command.contains(expected_thresholds), "{command}");
    }

    if plan.strategy == Strategy::Atomic {
        assert!(!purpose.contains("lock"), "{purpose}");
    }
    if purpose.contains("the lock and check prevent") {
        assert!(command.contains(" --strategy raft"), "{command}");
        assert_eq!(command.contains(" --charge-strategy raft"), plan.charge_strategy.is_some(), "{command}");
    }
}
