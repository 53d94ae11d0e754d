//! Runs each command with random thresholds, against correct and overselling shops. The terminal and every
//! report must show each threshold's expected verdict.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::{COMPARE, REPORTS, ReportedResult, SALE, SCRIPT, consistent_result, folder_with};
use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once};

const SEEDS: u64 = if thorough::enabled!() { 16 } else { 2 };

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Sale,
    Run,
    Compare,
    CompareScript,
}

#[derive(Debug)]
struct Case {
    kind: Kind,
    oversells: bool,
    /// Each threshold, and its expected verdict.
    rules: Vec<(&'static str, &'static str)>,
}

impl Case {
    fn new(kind: Kind, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed * 4 + kind as u64);
        let oversells = random.random_ratio(1, 4);
        let mut rules = match kind {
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
                ("http_req_failed: rate<0.1", if oversells { "pass" } else { "fail" }),
                ("unused: p(99)<500", "untested"),
            ],
        };
        // Every second seed misses no threshold.
        let must_fail = seed.is_multiple_of(2);
        rules.shuffle(&mut random);
        rules.sort_by_key(|rule| must_fail && rule.1 != "fail");
        rules.retain(|rule| must_fail || rule.1 != "fail");
        rules.truncate(if kind == Kind::Compare { 1 } else { random.random_range(1..=rules.len()) });
        rules.shuffle(&mut random);
        Self { kind, oversells, rules }
    }

    fn status(&self) -> i32 {
        let is_missed = self.rules.iter().any(|rule| rule.1 == "fail");
        match self.kind {
            Kind::Run if is_missed => 99,
            Kind::Run => 0,
            _ if self.oversells => 1,
            _ if is_missed => 4,
            _ => 0,
        }
    }

    /// Returns the command line, and the reports that it writes.
    fn command(&self, url: &str) -> (String, &'static [&'static str]) {
        let rules = self.rules.iter().map(|rule| rule.0.replace(' ', ""));
        let of_k6 = || -> Value {
            let parts = self.rules.iter().map(|rule| rule.0.split_once(": ").unwrap());
            parts.map(|(metric, condition)| (metric, json!([condition]))).collect()
        };
        match self.kind {
            Kind::Sale => {
                let flags: String = rules.map(|rule| format!(" --threshold {rule}")).collect();
                let more = "--report-file r.json.gz --pdf-print-html p.html";
                let words = format!("{SALE}{flags} {REPORTS} {more} --target {url}");
                (words, &["r.json", "r.html", "r.md", "r.json.gz", "p.html"])
            }
            Kind::Run => (
                format!("run s.js -e RULES={} -e BASE_URL={url} {REPORTS} --summary-export e.json", of_k6()),
                &["r.json", "r.html", "r.md", "e.json"],
            ),
            Kind::Compare => {
                let limit = self.rules[0].0.split(' ').nth(2).unwrap();
                (format!("{COMPARE} --max-p99-ms {limit} --target {url}"), &["report.json", "report.html"])
            }
            Kind::CompareScript => {
                let words = format!("compare --script s.js -e RULES={} --strategies raft", of_k6());
                (format!("{words} --target {url}"), &["script.json"])
            }
        }
    }

    fn check_terminal(&self, text: &str, shown: &ReportedResult) {
        for &(rule, verdict) in &self.rules {
            let start = match (self.kind, verdict) {
                (Kind::Run, "fail") => format!("✗ '{}'", rule.split_once(": ").unwrap().1),
                (Kind::Run, _) => format!("✓ '{}'", rule.split_once(": ").unwrap().1),
                (_, "pass") => format!("threshold met: {rule}"),
                (_, "fail") => format!("threshold missed: {rule}"),
                _ => format!("threshold {verdict}: {rule}"),
            };
            let line = text.lines().find(|line| line.trim_start().starts_with(&start)).expect(&start);
            assert_eq!(line.contains("no samples"), verdict == "untested", "{line}");
        }
        let result = format!("Result: {}, exit status {}.", shown.verdict.to_uppercase(), self.status());
        assert!(self.kind == Kind::Run || text.contains(&result), "{self:?}");
    }

    async fn check(self) {
        let toy = ToyShop::start(self.oversells.then_some(Defect::SellsForever)).await;
        let (out, (words, names)) = (folder_with(SCRIPT), self.command(&toy.base()));
        let (status, text) = repeat_until_contested(&mut command(&words, out.path())).await;
        assert_eq!(status, Some(self.status()), "{self:?}");

        // The page of a comparison shows a passed experiment in its own section.
        let shown =
            consistent_result(out.path(), if self.kind == Kind::Compare { &names[..1] } else { names });
        for report in names.iter().map(|name| ReportedResult::read(out.path(), name)) {
            assert_eq!(report.result(), (&*shown.verdict, status), "{self:?}");
            assert_eq!(report.date, shown.date, "{self:?}");
            assert!(self.rules.iter().all(|rule| report.check(rule.0) == rule.1), "{self:?}: {report:?}");
            let failures = report.checks.iter().filter(|check| check.1 == "fail").count();
            let missed = self.rules.iter().filter(|rule| rule.1 == "fail").count();
            assert_eq!(failures, missed + usize::from(status == Some(1)), "{self:?}: {report:?}");
        }
        // The two purchases of a script need not overlap, and then its audit has tested nothing.
        let is_untested = shown.verdict == "untested"
            && (self.kind == Kind::CompareScript || self.rules.iter().all(|rule| rule.1 == "untested"));
        assert_eq!(shown.verdict == "pass" || is_untested, status == Some(0), "{self:?}: {shown:?}");
        assert_eq!(shown.verdict == "fail", status != Some(0), "{self:?}: {shown:?}");
        self.check_terminal(&text, &shown);

        if names[0] == "r.json" {
            let report = super::json(out.path(), "r.json");
            let of_goose = report["raw_metrics"]["thresholds"].as_array().unwrap().iter();
            let judged = shown.checks.iter().filter(|check| check.1 != "untested");
            assert!(of_goose.map(|it| it["passed"] == true).eq(judged.map(|it| it.1 == "pass")), "{report}");
        }
    }
}

#[tokio::test]
async fn the_exit_status_the_terminal_and_each_report_agree() {
    let kinds = [Kind::Sale, Kind::Run, Kind::Compare, Kind::CompareScript];
    for_each_at_once((0..SEEDS).flat_map(|seed| kinds.map(|kind| Case::new(kind, seed))), Case::check).await;
}
