//! Generators for random run results, and assertions that the summaries of `sale` and `compare` match them.

use buyers::judge::{self, Contention, Protections, Side};
use buyers::shop::{Fault, Rule};
use buyers::{Account, Plan, RoundReport, SideReport, Verdict};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::json;
use ticketing_types::Strategy;

use crate::cli::{Args, CommandLine, CompareArgs};
use crate::compare::judge_experiment;
use crate::experiment::Experiment;
use crate::explain::conclusion::Conclusion;
use crate::explain::explanation::Explanation;
use crate::measurements::comparison::Comparison;
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::surroundings::Surroundings;
use crate::plan::round_plans;

/// The responses to failed requests, and the words that must explain each.
const CAUSES: [(&str, &str); 5] = [
    ("503 overloaded", "too busy"),
    ("202", "still in progress"),
    ("503 lock-unavailable", "did not reach a lock quorum"),
    ("connection-refused", "the shop did not respond"),
    ("503 database-busy", "\"503 database-busy\""),
];

/// How many of the leading [`CAUSES`] indicate overload. The others indicate an outage.
const OVERLOAD_CAUSES: usize = 2;

/// Picks the error labels for a run. At least half of the runs have none.
pub(crate) fn labels(rng: &mut StdRng) -> Vec<&'static str> {
    let chance = if rng.random_bool(0.5) { 0.0 } else { 0.35 };
    CAUSES.iter().map(|(label, _)| *label).filter(|_| rng.random_bool(chance)).collect()
}

/// Generates a shop's state, which sometimes has an active fault or an unreachable instance.
pub(crate) fn surroundings(rng: &mut StdRng) -> Surroundings {
    let mut surroundings = Surroundings::default();
    if rng.random_bool(0.2) {
        let scope = rng.random_bool(0.3).then(|| "gala".to_owned());
        let rule = Rule { effect: "drop-reply".to_owned(), percent: 30, scope };
        surroundings.faults.insert(Fault { point: "gateway.after-charge".to_owned(), rule });
    }
    if rng.random_bool(0.1) {
        surroundings.unreachable.insert("http://billing-2:8300".to_owned());
    }
    surroundings.url_if_unauthenticated = rng.random_bool(0.5).then(|| "http://127.0.0.1:8080".to_owned());
    surroundings
}

/// Generates a passing round in which each of the error `labels`, if any, leaves some buyers unserved.
pub(crate) fn round(rng: &mut StdRng, buyers: u64, seats: u64, labels: &[&str]) -> RoundReport {
    let mut account = Account::default();
    let mut served = buyers;
    for label in labels {
        if served > 1 {
            let count = rng.random_range(1..served);
            account.unserved.insert(label.to_string(), count);
            served -= count;
        }
    }
    account.with_ticket = served.min(seats);
    account.sold_out = served - account.with_ticket;

    let times = json!({ "p50": 1.0, "p95": 1.0, "p99": 1.0, "max": 1.0 });
    let passed = json!({ "verdict": "pass", "detail": "kept" });
    let round = json!({
        "seed": 1, "event_id": "e", "strategy": "raft", "charge_strategy": "raft", "payment_key": "stable",
        "unavailable": 0, "charged_by_retries": 0, "served_within_ms": {}, "grants_per_sale": {},
        "capacity": seats, "buyers": buyers, "unserved": buyers - served, "account": account,
        "sold": account.with_ticket, "sold_out": account.sold_out, "oversold": 0, "undersold": 0,
        "double_charged": 0, "charged_without_ticket": 0, "ticket_without_charge": 0, "outcomes": {},
        "wall_ms": 10_000.0, "purchases_per_s": 1.0, "latency_ms": times, "lock_wait_ms": times,
        "refused_writes": { "inventory": 0, "checkout": 0, "billing": 0 },
        "lost_201": 0, "checks": { "I2": passed, "I4": passed }, "verdict": "pass", "reason": "a reason",
    });
    with_verdict(serde_json::from_value(round).expect("a round"), Verdict::Pass)
}

/// Gives a round this verdict on its race, which took place.
pub(crate) fn with_verdict(round: RoundReport, verdict: Verdict) -> RoundReport {
    let protections = Protections {
        seats: verdict,
        charges: verdict,
        tested: verdict,
        has_raced: true,
        has_only_retry_charges: false,
        was_substituted: false,
        contention: Contention { last_seats: 1, double_clicks: 1 },
    };
    RoundReport { verdict, protections, ..round }
}

/// Judges an experiment, whose sides have the rounds that `rounds` returns for their setting and plan.
pub(crate) fn judged(
    name: Experiment,
    args: &CompareArgs,
    mut rounds: impl FnMut(&str, &Plan) -> Vec<RoundReport>,
) -> ExperimentReport {
    let side = |(setting, plan): (_, Plan)| Side {
        setting,
        strategy: plan.strategy,
        rounds: rounds(setting, &plan),
        unavailable: None,
    };
    judge_experiment(name, args, round_plans::sides(name, args).into_iter().map(side).collect(), None)
}

/// Marks some served buyers as having retried after responses with these labels.
pub(crate) fn add_retries(rng: &mut StdRng, round: &mut RoundReport, labels: &[&str]) {
    for label in labels {
        let without_retry = round.account.served() - round.account.served_after_retry();
        if without_retry > 0 {
            round.account.retried.insert(label.to_string(), rng.random_range(1..=without_retry));
        }
    }
}

/// Wraps experiments in a comparison that ran on an undisturbed release build.
pub(crate) fn comparison(experiments: &[ExperimentReport]) -> Comparison {
    static MACHINE: std::sync::LazyLock<service_kit::machine::Machine> =
        std::sync::LazyLock::new(service_kit::machine::Machine::describe);
    Comparison {
        version: String::new(),
        machine: MACHINE.clone(),
        settings: String::new(),
        conditions: Default::default(),
        experiments: experiments.to_vec(),
        timelines: Vec::new(),
    }
}

pub(crate) fn explanation_of(experiments: &[ExperimentReport]) -> Explanation {
    let comparison = comparison(experiments);
    comparison.explanation(&comparison.caveats(), &CommandLine::new("compare"))
}

/// Joins an explanation's sentences into one line.
pub(crate) fn prose(explanation: &Explanation) -> String {
    [std::slice::from_ref(&explanation.happened), &explanation.warnings, &explanation.why].concat().join(" ")
}

/// Returns the number that precedes `words`, or 0 if `text` does not contain them.
pub(crate) fn count_before(text: &str, words: &str) -> u64 {
    let Some((before, _)) = text.split_once(words) else { return 0 };
    let number = before.split_whitespace().next_back().and_then(|word| word.parse().ok());
    number.unwrap_or_else(|| panic!("no number before `{words}` in {text}"))
}

/// Asserts that a summary accounts for every buyer in `rounds`, and blames only causes that occurred.
pub(crate) fn check_summary(conclusion: &Conclusion, rounds: &[&RoundReport], surroundings: &Surroundings) {
    let explanation = conclusion.explanation.as_ref().expect("an explanation");
    let text = prose(explanation);
    let buyers = rounds.iter().map(|round| round.buyers.unsigned_abs()).sum::<u64>();
    let unserved = rounds.iter().map(|round| round.unserved.unsigned_abs()).sum::<u64>();

    // The buyers add up.
    let says_all_were_served = text.contains(&format!("All {buyers} buyers were served"));
    let reported_unserved = count_before(&text, " were not served") + count_before(&text, " was not served");
    assert_eq!(reported_unserved, unserved, "{text}");
    if says_all_were_served {
        assert_eq!(unserved, 0, "{text}");
    } else if buyers > 0 {
        let (_, account) = text.split_once(&format!("Of {buyers} buyer")).expect(&text);
        let served = count_before(account, " got a ticket") + count_before(account, " got \"sold out\"");
        assert_eq!(served + reported_unserved, buyers, "{text}");
    }
    let is_in_last_line = conclusion.reason.contains(&format!("Not served: {unserved} of {buyers} buyers"));
    assert_eq!(is_in_last_line, unserved > 0 && !conclusion.verdict.is_problem(), "{conclusion:?}");

    check_causes(explanation, rounds, &text);

    let retried = rounds.iter().flat_map(|round| round.account.retried.values()).sum::<u64>();
    assert_eq!(count_before(&text, " had to retry"), retried, "{text}");
    if retried > 0 {
        assert_eq!(count_before(&text, " served buyer"), buyers - unserved, "{text}");
    }

    // Faults and outages are named. The machine is blamed only if there were none.
    assert_eq!(
        text.contains("gateway.after-charge=drop-reply for 30 %"),
        !surroundings.faults.is_empty(),
        "{text}"
    );
    assert_eq!(text.contains("billing-2"), !surroundings.unreachable.is_empty(), "{text}");
    let has_fault = surroundings.faults.iter().any(|fault| fault.rule.scope.is_none());
    let has_outage = !surroundings.unreachable.is_empty()
        || CAUSES[OVERLOAD_CAUSES..].iter().any(|(label, _)| has_unserved(rounds, label));
    let was_too_slow = unserved > 0 && !has_fault && !has_outage;
    assert_eq!(text.matches("too slow").count(), usize::from(was_too_slow), "{text}");

    check_suggestion(explanation, surroundings, Diagnosis { has_fault, has_outage, was_too_slow });
}

/// Asserts that the warnings mention each cause if and only if it occurred. A failure shows `text`.
fn check_causes(explanation: &Explanation, rounds: &[&RoundReport], text: &str) {
    let has_retried = |label| rounds.iter().any(|round| round.account.retried.contains_key(label));
    let causes_after = |words| {
        let warning = explanation.warnings.iter().find_map(|warning| warning.split_once(words));
        warning.map_or("", |(_, causes)| causes)
    };
    for (label, words) in CAUSES {
        assert_eq!(
            causes_after(" not served, because ").contains(words),
            has_unserved(rounds, label),
            "{label}: {text}"
        );
        assert_eq!(causes_after(" retry, because ").contains(words), has_retried(label), "{label}: {text}");
    }
}

fn has_unserved(rounds: &[&RoundReport], label: &str) -> bool {
    rounds.iter().any(|round| round.account.unserved.contains_key(label))
}

/// What really disturbed a generated run.
struct Diagnosis {
    has_fault: bool,
    has_outage: bool,
    was_too_slow: bool,
}

/// Asserts that the suggested command addresses the disruption, and that its flags parse.
fn check_suggestion(explanation: &Explanation, surroundings: &Surroundings, diagnosis: Diagnosis) {
    let Diagnosis { has_fault, has_outage, was_too_slow } = diagnosis;
    let command = explanation.next().map_or("", |next| &next.command);
    assert_eq!(
        command.starts_with("curl -X DELETE"),
        has_fault && surroundings.url_if_unauthenticated.is_some(),
        "{command}"
    );
    if let Some(start) = command.rfind(" sale ").or(command.rfind(" compare ")) {
        assert!(!has_fault, "{command}");
        assert!(!has_outage, "{command}");
        assert_eq!(
            explanation.next().is_some_and(|next| next.purpose.contains("fewer buyers")),
            was_too_slow
        );
        // The leading space yields an empty first word, which stands for the program's name.
        testkit::parse_flags::<Args>(shell_words(&command[start..]));
    }
}

/// Splits a command at its spaces, except within single quotes.
fn shell_words(command: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let words = command.split(move |character| {
        is_quoted ^= character == '\'';
        character == ' ' && !is_quoted
    });
    words.map(|word| word.trim_matches('\''))
}

/// Returns a side without rounds, for a test that sets its fields.
pub(crate) fn empty_side(strategy: Strategy, reason: &str) -> SideReport {
    let side =
        Side { setting: strategy.name(), strategy, rounds: Vec::new(), unavailable: Some(reason.into()) };
    judge::sides(vec![side], None).remove(0)
}

/// Compares `text` with the file `name` in `loadtest/tests/snapshots`. To renew the files, run the tests with
/// `UPDATE_EXPECT=1`, and review the diff.
#[track_caller]
pub(crate) fn assert_snapshot(name: &str, text: &str) {
    expect_test::expect_file![format!("{}/tests/snapshots/{name}.txt", env!("CARGO_MANIFEST_DIR"))]
        .assert_eq(text);
}
