//! Programs that sleep, have deadlines or make keys from the clock. `tests/mutants/timed.*` has them in each
//! language.
//!
//! Each run tries a sample of the combinations. With the variable `MUTANTS=1000`, it tries all.

use crate::starters::cargo_env;
use crate::support::{Folder, NOT_SOLVED, Run, SUCCESS, UNKNOWN, for_each_in_parallel};

/// How a retry loop sleeps between its attempts.
const BACKOFFS: [&str; 4] = ["growing", "jitter", "fixed", "capped"];
/// When a retry loop gives up: after so many tries, or so many seconds on the monotonic or wall clock.
const LIMITS: [&str; 7] =
    ["tries 20", "monotonic 60", "tries 200", "wall 86400", "tries 5", "wall 5", "tries 1000"];
/// The start of the judge's explanation for a key that is derived from the clock.
const MIDNIGHT: &str = "One request can come at 23:59:59";

/// One program, and the verdict that it must get.
struct Case {
    exercise: usize,
    /// The arguments that select the program in `timed.*`.
    arguments: String,
    status: i32,
    text: &'static str,
}

impl Case {
    fn new(exercise: usize, arguments: &str, status: i32, text: &'static str) -> Self {
        Self { exercise, arguments: arguments.to_owned(), status, text }
    }
}

/// Returns two fixed cases, plus one variant of each of the first `kinds_max` kinds of program. `offset`
/// selects the variant, so that each language tests a different one. `MUTANTS` overrides both counts.
fn sample_cases(offset: usize, kinds_max: usize) -> Vec<Case> {
    let (variants_per_kind, kinds_max) = match std::env::var("MUTANTS") {
        Ok(variants_per_kind) => (variants_per_kind.parse().unwrap(), usize::MAX),
        Err(_) => (1, kinds_max),
    };

    // The two lengths are coprime, so this yields every combination.
    let limited: Vec<_> = (0..BACKOFFS.len() * LIMITS.len())
        .map(|index| format!("{} {}", BACKOFFS[index % BACKOFFS.len()], LIMITS[index % LIMITS.len()]))
        .collect();
    let endless = BACKOFFS.map(|backoff| format!("{backoff} never 0"));
    // How the time appears in a key, and the period in seconds to which it is rounded.
    let keys = ["number 10", "hash 60", "date 86400", "number 3600", "number 86400", "number 60", "hash 1"];
    let keys = keys.map(String::from);

    // Columns: exercise, program, its variants, expected exit status, expected text.
    let kinds: [(usize, &str, &[String], i32, &str); 9] = [
        (6, "charges charges", &limited, NOT_SOLVED, "Ana was charged twice"),
        (5, "stamps", &keys, NOT_SOLVED, MIDNIGHT),
        (6, "charges stops", &endless, SUCCESS, "solved"),
        (6, "stamps", &keys, NOT_SOLVED, "Ana was charged twice"),
        (6, "charges continues", &limited, NOT_SOLVED, "Ana was never charged"),
        (6, "charges stops", &limited, SUCCESS, "solved"),
        (5, "waits continues", &limited, NOT_SOLVED, "Ana was charged twice"),
        (5, "waits stops", &limited, SUCCESS, "solved"),
        (5, "waits stops", &endless, SUCCESS, "solved"),
    ];

    let mut cases = vec![
        Case::new(6, "renews", NOT_SOLVED, "Ana was charged twice"),
        Case::new(5, "works", SUCCESS, "solved"),
    ];
    for (exercise, program, variants, status, text) in kinds.into_iter().take(kinds_max) {
        let chosen = variants.iter().cycle().skip(offset).take(variants.len().min(variants_per_kind));
        cases
            .extend(chosen.map(|variant| Case::new(exercise, &format!("{program} {variant}"), status, text)));
    }
    cases
}

fn assert_verdicts(folder: &Folder, command: &str, cases: Vec<Case>) {
    for_each_in_parallel(cases.into_iter(), |Case { exercise, arguments, status, text }| {
        folder.run(&format!("{exercise} -- {command} {arguments}")).shows(status, text);
    });
}

/// Returns a folder with `timed.py`, and a `shop.py` that leaves the real clock in place.
fn with_real_clock() -> Option<Folder> {
    let folder = Folder::with_python()?;
    folder.write("timed.py", include_str!("../mutants/timed.py"));
    Some(folder)
}

#[test]
#[ignore = "slow"]
fn the_judge_controls_the_clock_of_python() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("timed.py", include_str!("../mutants/timed.py"));

    let kinds_max = if testkit::is_thorough() { 5 } else { 3 };
    let mut cases = sample_cases(0, kinds_max);
    if testkit::is_thorough() {
        cases.push(Case::new(5, "budgets", SUCCESS, "solved"));

        // The deadline is in a module that has imported the clock before `shop`.
        folder.write("early.py", "from time import monotonic");
        let program = "import early, shop\nend = early.monotonic() + 3600\n\
                       while not shop.charge(shop.PURCHASE if early.monotonic() < end else None): pass\n\
                       shop.record_payment()";
        folder.write("late.py", program);
        folder.run("6 -- python3 late.py").shows(NOT_SOLVED, "Ana was charged twice");
        folder.run("1 --timeout 100ms -- sleep 600").shows(UNKNOWN, "such as those of asyncio");
    }
    assert_verdicts(&folder, "python3 timed.py", cases);
}

#[test]
#[ignore = "slow"]
fn the_judge_controls_the_clock_of_javascript() {
    let Some(folder) = Folder::with_node("en") else { return };
    folder.write("timed.mjs", include_str!("../mutants/timed.mjs"));
    let mut cases = sample_cases(1, 3);
    cases.extend([
        Case::new(6, "aborts", NOT_SOLVED, "charged twice"),
        Case::new(5, "stamps local 1", NOT_SOLVED, MIDNIGHT),
    ]);
    assert_verdicts(&folder, "node timed.mjs", cases);
}

#[test]
#[ignore = "slow"]
fn the_judge_controls_the_clock_of_rust() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(SUCCESS, "wrote shop.rs");
    folder.write("01-race.rs", include_str!("../mutants/timed.rs"));
    let mut cargo = testkit::blocking_command(env!("CARGO"));
    cargo.args(["build", "--offline", "--target-dir=target", "--bin=01-race"]).envs(cargo_env(&folder));
    Run::capture(cargo.current_dir(folder.path("."))).shows(SUCCESS, "");

    // This program starts fastest, so it gets all kinds.
    let mut cases = sample_cases(2, usize::MAX);
    // This jitter cannot be seeded, so only the memoized sleep lengths make the runs deterministic.
    cases.push(Case::new(5, "waits stops jitter monotonic 60", SUCCESS, "solved"));
    assert_verdicts(&folder, "target/debug/01-race", cases);
}

#[test]
#[ignore = "slow"]
fn a_key_from_the_real_clock_does_not_pass() {
    let Some(folder) = with_real_clock() else { return };
    // This period does not end during a test, so only the judge can change the key.
    let hash = "stamps hash 1000000000";
    let cases = vec![
        Case::new(5, "stamps number 10", NOT_SOLVED, "clock"),
        Case::new(5, hash, UNKNOWN, "may come from the clock"),
        Case::new(6, hash, UNKNOWN, "may come from the clock"),
    ];
    assert_verdicts(&folder, "python3 timed.py", cases);
}

#[test]
#[ignore = "slow"]
fn a_loop_that_pauses_in_real_time_may_have_a_deadline_and_does_not_pass() {
    let Some(folder) = with_real_clock() else { return };
    let cases = vec![
        Case::new(6, "pauses charges", UNKNOWN, "pauses in real time"),
        Case::new(5, "pauses waits", UNKNOWN, "pauses in real time"),
    ];
    assert_verdicts(&folder, "python3 timed.py", cases);
}

#[test]
#[ignore = "slow"]
fn a_loop_that_outlasts_the_judge_in_real_time_makes_the_verdict_unknown() {
    let Some(folder) = with_real_clock() else { return };
    // The first 31 sleeps take no time, so the search finishes. Each later one takes a real second.
    let slow = "import time\nreal, turns = time.sleep, iter(range(999))\n\
                time.sleep = lambda _: real(1 if next(turns) > 30 else 0)\nimport timed";
    folder.write("slow.py", slow);

    // Columns: the exercise with its flags, program, expected verdict and reason. The judge follows a loop
    // for three times `--timeout`, hence 15s.
    let cases = [
        ("6", "charges charges", "unknown: ", "was still retrying after 15s"),
        ("5 --lang es", "waits continues", "desconocido: ", "seguía reintentando tras 15s"),
    ];
    for_each_in_parallel(cases.into_iter(), |(flags, program, verdict, reason)| {
        let run = folder.run(&format!("{flags} --timeout 5s -- python3 slow.py {program} fixed tries 100"));
        run.shows(UNKNOWN, verdict).shows(UNKNOWN, reason);
    });
}
