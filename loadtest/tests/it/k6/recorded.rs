//! Compares our results with those of the real k6. They are recorded in `recorded.json`, so that the tests
//! also work without k6.
//!
//! If k6 is installed, the thorough run checks that it still gives these results. After adding or changing
//! a case, install k6 1.2, delete the file, and record all cases again:
//!
//! ```sh
//! UPDATE_K6_RESULTS=1 THOROUGH=1 cargo test --workspace --test it k6:: -- --include-ignored
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{LazyLock, Mutex};

use testkit::Tool;
use tokio::process::Command;

/// A run's observable results, as lines that do not depend on timing.
pub(super) type Facts = BTreeSet<String>;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/k6/recorded.json");

/// The recorded facts of each case, by its [`case_key`].
static RESULTS: LazyLock<Mutex<BTreeMap<String, Facts>>> = LazyLock::new(|| {
    let results = std::fs::read(FILE).map(|json| serde_json::from_slice(&json).unwrap());
    Mutex::new(results.unwrap_or_default())
});

/// Checks that our facts are those of k6. `run_k6` gets the command `k6 run`, and returns the facts of the
/// same case.
pub(super) async fn assert_like_k6(case: &str, ours: &Facts, run_k6: impl AsyncFnOnce(Command) -> Facts) {
    let case = without_ports(case);
    let is_update = std::env::var_os("UPDATE_K6_RESULTS").is_some();

    let mut live = None;
    if (is_update || testkit::is_thorough())
        && let Some(k6) = Tool::K6.find()
    {
        let mut k6 = testkit::command(k6);
        k6.args(["run", "--address=", "--log-format=raw"]);
        live = Some(facts_without_ports(&run_k6(k6).await));
    }

    let recorded = {
        let mut results = RESULTS.lock().unwrap();
        if is_update {
            results.insert(case.clone(), live.clone().expect("k6 is installed"));
            std::fs::write(FILE, serde_json::to_string_pretty(&*results).unwrap() + "\n").unwrap();
        }
        results.get(&case).cloned()
    };
    let recorded = recorded.unwrap_or_else(|| panic!("{case}\nis not recorded; see {}", file!()));

    if let Some(live) = live {
        assert_recorded("the installed k6", &live, &recorded, &case);
    }
    assert_recorded("loadtest", &facts_without_ports(ours), &recorded, &case);
}

/// Returns a case's key in `recorded.json`. A checked-in script is identified by its path, and a generated
/// one by its code.
pub(super) fn case_key(script: &Path, flags: &str, status: i32) -> String {
    let script = match script.strip_prefix(env!("CARGO_MANIFEST_DIR")) {
        Ok(name) => name.display().to_string(),
        Err(_) => std::fs::read_to_string(script).unwrap().replace(super::IMPORTS, ""),
    };
    format!("{script} | {flags} | exit {status}").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Asserts that `facts` equal the recorded ones. A failure lists only the differences.
fn assert_recorded(program: &str, facts: &Facts, recorded: &Facts, case: &str) {
    let list_difference =
        |left: &Facts, right| left.difference(right).map(|fact| format!("  {fact}\n")).collect::<String>();
    let only_now = list_difference(facts, recorded);
    let only_recorded = list_difference(recorded, facts);
    assert!(facts == recorded, "{case}\nonly {program}:\n{only_now}only the recorded k6:\n{only_recorded}");
}

fn facts_without_ports(facts: &Facts) -> Facts {
    facts.iter().map(|fact| without_ports(fact)).collect()
}

/// Masks port numbers, which differ between runs.
fn without_ports(text: &str) -> String {
    const HOST: &str = "127.0.0.1:";
    let mut parts = text.split(HOST);
    let mut masked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_port = part.trim_start_matches(|c: char| c.is_ascii_digit());
        masked += &format!("{HOST}PORT{after_port}");
    }
    masked
}
