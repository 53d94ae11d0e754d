//! Runs each command with random thresholds, against correct and overselling shops. The terminal and every
//! report must show each threshold's expected verdict.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::{COMPARE, REPORTS, ReportedResult, SALE, SCRIPT, consistent_result, folder_with_script};
use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, run};

fn seeds() -> u64 {
    if testkit::is_thorough() { 16 } else { 2 }
}

/// The `loadtest` command under test.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Sale,
    Run,
    Compare,
    CompareScript,
}

/// A threshold, and its expected verdict.
#[derive(Debug, Clone, Copy)]
struct Threshold {
    rule: &'static str,
    verdict: &'static str,
}

impl Threshold {
    fn is_missed(&self) -> bool {
        self.verdict == "fail"
    }

    /// Splits a k6 threshold into its metric and its condition.
    fn k6_parts(&self) -> (&'static str, &'static str) {
        self.rule.split_once(": ").unwrap()
    }
}

fn candidate_thresholds(kind: Kind, oversells: bool) -> Vec<Threshold> {
    let candidates = match kind {
        Kind::Sale => vec![
            ("p95<600000", "pass"),
            ("max<0.001", "fail"),
            ("error-rate==0", "pass"),
            ("error-rate!=0", "fail"),
            ("sold >= 1", "pass"),
            ("sold >= 999", "fail"),
            ("oversold == 0", if oversells { "fail" } else { "pass" }),
        ],
        Kind::Compare => vec![("p99 <= 600000 ms", "pass"), ("p99 <= 0.001 ms", "fail")],
        Kind::Run | Kind::CompareScript => vec![
            ("iterations: count==2", "pass"),
            ("http_reqs: count>999", "fail"),
            ("http_req_duration: p(95)<600000", "pass"),
            ("http_req_waiting: max<0", "fail"),
            // A correct shop gives the second buyer 409, which k6 counts as a failure.
            ("http_req_failed: rate<0.1", if oversells { "pass" } else { "fail" }),
            ("unused: p(99)<500", "untested"),
        ],
    };
    candidates.into_iter().map(|(rule, verdict)| Threshold { rule, verdict }).collect()
}

/// One generated run.
#[derive(Debug)]
struct Case {
    kind: Kind,
    oversells: bool,
    /// A script's VUs. With one, its two purchases never overlap.
    vus: u32,
    thresholds: Vec<Threshold>,
}

impl Case {
    fn new(kind: Kind, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed * 4 + kind as u64);
        let oversells = rng.random_ratio(1, 4);
        let mut thresholds = candidate_thresholds(kind, oversells);

        // An even seed misses at least one threshold, and an odd seed none.
        thresholds.shuffle(&mut rng);
        if seed.is_multiple_of(2) {
            // Move the missed ones to the front, so that one survives the truncation.
            thresholds.sort_by_key(|threshold| !threshold.is_missed());
        } else {
            thresholds.retain(|threshold| !threshold.is_missed());
        }
        let count = if kind == Kind::Compare { 1 } else { rng.random_range(1..=thresholds.len()) };
        thresholds.truncate(count);
        thresholds.shuffle(&mut rng);
        Self { kind, oversells, vus: if seed % 3 == 1 { 1 } else { 2 }, thresholds }
    }

    /// `was_contested` says whether buyers competed, which a script's two purchases need not.
    fn expected_status(&self, was_contested: bool) -> i32 {
        let has = |part| self.thresholds.iter().any(|threshold| threshold.rule.starts_with(part));
        let is_missed = self.thresholds.iter().any(Threshold::is_missed);
        match self.kind {
            Kind::Run if is_missed => exit::K6_THRESHOLDS,
            Kind::Run => exit::OK,
            _ if self.oversells => exit::VIOLATION,
            _ if is_missed => exit::THRESHOLD_MISSED,
            _ if has("unused") || !(was_contested || has("http_req_duration")) => exit::UNKNOWN,
            _ => exit::OK,
        }
    }

    /// Returns the command line, and the reports that it writes.
    fn command(&self, url: &str) -> (String, &'static [&'static str]) {
        let script_variables = || {
            let parts = self.thresholds.iter().map(Threshold::k6_parts);
            let rules: Value = parts.map(|(metric, condition)| (metric, json!([condition]))).collect();
            format!("-e RULES={rules} -e VUS={}", self.vus)
        };
        match self.kind {
            Kind::Sale => {
                let rules = self.thresholds.iter().map(|threshold| threshold.rule.replace(' ', ""));
                let flags: String = rules.map(|rule| format!(" --threshold {rule}")).collect();
                let extra_reports = "--report-file r.json.gz --pdf-print-html p.html";
                let args = format!("{SALE}{flags} {REPORTS} {extra_reports} --target {url}");
                (args, &["r.json", "r.html", "r.md", "r.json.gz", "p.html"])
            }
            Kind::Run => (
                format!(
                    "run s.js {} -e BASE_URL={url} {REPORTS} --summary-export e.json",
                    script_variables()
                ),
                &["r.json", "r.html", "r.md", "e.json"],
            ),
            Kind::Compare => {
                // The rule has the form `p99 <= LIMIT ms`.
                let limit = self.thresholds[0].rule.split(' ').nth(2).unwrap();
                (format!("{COMPARE} --max-p99-ms {limit} --target {url}"), &["report.json", "report.html"])
            }
            Kind::CompareScript => {
                let args = format!("compare --script s.js {} --strategies raft", script_variables());
                (format!("{args} --target {url}"), &["script.json"])
            }
        }
    }

    /// Checks each threshold's line in the terminal output, and the result line.
    fn check_terminal(&self, output: &str, reported: &ReportedResult) {
        for threshold in &self.thresholds {
            let Threshold { rule, verdict } = *threshold;
            let prefix = match (self.kind, verdict) {
                (Kind::Run, "fail") => format!("✗ '{}'", threshold.k6_parts().1),
                (Kind::Run, _) => format!("✓ '{}'", threshold.k6_parts().1),
                (_, "pass") => format!("threshold met: {rule}"),
                (_, "fail") => format!("threshold missed: {rule}"),
                _ => format!("threshold {verdict}: {rule}"),
            };
            let line = output.lines().find(|line| line.trim_start().starts_with(&prefix)).expect(&prefix);
            assert_eq!(line.contains("no samples"), verdict == "untested", "{line}");
        }

        if self.kind != Kind::Run {
            let verdict = reported.verdict.to_uppercase();
            let result = format!("Result: {verdict}, exit status {}.", reported.result().1.unwrap());
            assert!(output.contains(&result), "{self:?}");
        }
    }

    /// Runs the command, and checks its exit status, reports and terminal output.
    async fn check(self) {
        let toy = ToyShop::start(self.oversells.then_some(Defect::SellsForever)).await;
        let dir = folder_with_script(SCRIPT);
        let (args, names) = self.command(&toy.base());
        let mut command = command(&args, dir.path());
        let (status, output) = match self.kind {
            // Nothing makes a script's two purchases overlap, so both outcomes are valid.
            Kind::Run | Kind::CompareScript => run(&mut command).await,
            Kind::Sale | Kind::Compare => repeat_until_contested(&mut command).await,
        };

        let was_contested = !has_phrase(&output, "Not tested: the strategy raft");
        if self.kind == Kind::CompareScript && self.vus == 1 && !self.oversells {
            assert!(!was_contested, "{self:?}");
        }
        assert_eq!(status, Some(self.expected_status(was_contested)), "{self:?}");

        // A comparison's HTML report shows a passed experiment outside its list of checks, so that list can
        // differ from the JSON report's.
        let reported =
            consistent_result(dir.path(), if self.kind == Kind::Compare { &names[..1] } else { names });
        for report in names.iter().map(|name| ReportedResult::read(dir.path(), name)) {
            assert_eq!(report.result(), (&*reported.verdict, status), "{self:?}");
            assert_eq!(report.date, reported.date, "{self:?}");
            for threshold in &self.thresholds {
                assert_eq!(report.verdict_of(threshold.rule), threshold.verdict, "{self:?}: {report:?}");
            }

            let failures = report.checks.iter().filter(|check| check.verdict == "fail").count();
            let missed = self.thresholds.iter().filter(|threshold| threshold.is_missed()).count();
            let failed_audits = if status == Some(exit::VIOLATION) { 1 } else { 0 };
            assert_eq!(failures, missed + failed_audits, "{self:?}: {report:?}");
        }

        // The two purchases of a script need not overlap, and then its audit has tested nothing.
        let may_be_untested = self.kind == Kind::CompareScript
            || self.thresholds.iter().all(|threshold| threshold.verdict == "untested");
        let verdicts: &[_] = match status {
            Some(exit::OK) if may_be_untested => &["pass", "untested"],
            Some(exit::OK) => &["pass"],
            Some(exit::UNKNOWN) => &["untested"],
            _ => &["fail"],
        };
        assert!(verdicts.contains(&&*reported.verdict), "{self:?}: {reported:?}");

        self.check_terminal(&output, &reported);

        if matches!(self.kind, Kind::Sale | Kind::Run) {
            let report = super::read_json(dir.path(), "r.json");
            assert_goose_thresholds_agree(&report, &reported);
        }
    }
}

/// Checks goose's list of thresholds in a JSON report. It omits the untested ones.
fn assert_goose_thresholds_agree(report: &Value, reported: &ReportedResult) {
    let goose_thresholds = report["raw_metrics"]["thresholds"].as_array().unwrap();
    let goose_passes = goose_thresholds.iter().map(|threshold| threshold["passed"] == true);
    let tested = reported.checks.iter().filter(|check| check.verdict != "untested");
    let our_passes = tested.map(|check| check.verdict == "pass");

    assert!(goose_passes.eq(our_passes), "{report}");
}

#[tokio::test]
async fn the_exit_status_the_terminal_and_each_report_agree() {
    let kinds = [Kind::Sale, Kind::Run, Kind::Compare, Kind::CompareScript];
    for_each_concurrent((0..seeds()).flat_map(|seed| kinds.map(|kind| Case::new(kind, seed))), Case::check)
        .await;
}
