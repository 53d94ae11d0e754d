//! Programs that sleep, have deadlines or make keys from the clock. `tests/mutants/timed.*` has them in each
//! language.
//!
//! Each run tries a sample of the combinations. With the variable `MUTANTS=1000`, it tries all.

use crate::starters::for_cargo;
use crate::support::{Folder, Run, for_each_in_parallel};

const PAUSES: [&str; 4] = ["growing", "jitter", "fixed", "capped"];
const LIMITS: [&str; 7] =
    ["tries 20", "monotonic 60", "tries 200", "wall 86400", "tries 5", "wall 5", "tries 1000"];
const MIDNIGHT: &str = "One request can come at 23:59:59";

/// The exercise, the arguments of the program, and the expected status and text.
type Case = (usize, String, i32, &'static str);

/// Returns cases of the first `kinds_max` kinds. `offset` gives each language another sample.
fn cases(offset: usize, kinds_max: usize) -> Vec<Case> {
    let (count, kinds_max) =
        std::env::var("MUTANTS").map_or((1, kinds_max), |count| (count.parse().unwrap(), usize::MAX));
    // The two lengths have no common factor, so this reaches each pair.
    let backoffs =
        (0..PAUSES.len() * LIMITS.len()).map(|at| format!("{} {}", PAUSES[at % 4], LIMITS[at % 7]));
    let limited: Vec<_> = backoffs.collect();
    let endless = PAUSES.map(|pause| format!("{pause} never 0"));
    let keys = ["number 10", "hash 60", "date 86400", "number 3600", "number 86400", "number 60", "hash 1"];
    let keys = keys.map(String::from);
    let kinds: [(usize, &str, &[String], i32, &str); 9] = [
        (6, "charges charges", &limited, 1, "Ana was charged twice"),
        (5, "stamps", &keys, 1, MIDNIGHT),
        (6, "charges stops", &endless, 0, "solved"),
        (6, "stamps", &keys, 1, "Ana was charged twice"),
        (6, "charges continues", &limited, 1, "Ana was never charged"),
        (6, "charges stops", &limited, 0, "solved"),
        (5, "waits continues", &limited, 1, "Ana was charged twice"),
        (5, "waits stops", &limited, 0, "solved"),
        (5, "waits stops", &endless, 0, "solved"),
    ];
    let mut cases = vec![(6, "renews".into(), 1, "Ana was charged twice"), (5, "works".into(), 0, "solved")];
    for (number, program, variants, status, text) in kinds.into_iter().take(kinds_max) {
        let chosen = variants.iter().cycle().skip(offset).take(variants.len().min(count));
        cases.extend(chosen.map(|variant| (number, format!("{program} {variant}"), status, text)));
    }
    cases
}

fn check(folder: &Folder, command: &str, cases: Vec<Case>) {
    for_each_in_parallel(cases.into_iter(), |(number, arguments, status, text)| {
        folder.run(&format!("{number} -- {command} {arguments}")).shows(status, text);
    });
}

/// Returns a folder with `timed.py`, and a `shop.py` that leaves the real clock in place.
fn with_real_clock() -> Option<Folder> {
    let folder = Folder::with_python()?;
    folder.write("timed.py", include_str!("../mutants/timed.py"));
    Some(folder)
}

#[thorough::only]
#[test]
fn the_judge_controls_the_clock_of_python() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("timed.py", include_str!("../mutants/timed.py"));
    let mut cases = cases(0, if thorough::enabled!() { 5 } else { 3 });
    if thorough::enabled!() {
        cases.push((5, "budgets".into(), 0, "solved"));
        // The deadline is in a module that has imported the clock before `shop`.
        folder.write("early.py", "from time import monotonic");
        let program = "import early, shop\nend = early.monotonic() + 3600\n\
                       while not shop.charge(shop.PURCHASE if early.monotonic() < end else None): pass\n\
                       shop.record_payment()";
        folder.write("late.py", program);
        folder.run("6 -- python3 late.py").shows(1, "Ana was charged twice");
        folder.run("1 --timeout 100ms -- sleep 600").shows(4, "such as those of asyncio");
    }
    check(&folder, "python3 timed.py", cases);
}

#[thorough::only]
#[test]
fn the_judge_controls_the_clock_of_javascript() {
    let Some(folder) = Folder::with_node("en") else { return };
    folder.write("timed.mjs", include_str!("../mutants/timed.mjs"));
    let mut cases = cases(1, 3);
    cases.extend([(6, "aborts".into(), 1, "charged twice"), (5, "stamps local 1".into(), 1, MIDNIGHT)]);
    check(&folder, "node timed.mjs", cases);
}

#[thorough::only]
#[test]
fn the_judge_controls_the_clock_of_rust() {
    let folder = Folder::new();
    folder.run("init --language rust").shows(0, "wrote shop.rs");
    folder.write("01-race.rs", include_str!("../mutants/timed.rs"));
    let mut cargo = testkit::blocking_command(env!("CARGO"));
    cargo.args(["build", "--offline", "--target-dir=target", "--bin=01-race"]).envs(for_cargo(&folder));
    Run::of(cargo.current_dir(folder.path("."))).shows(0, "");
    // This program starts fastest, so it gets all kinds.
    let mut cases = cases(2, usize::MAX);
    // This jitter cannot be seeded, so only the memoized sleep lengths make the runs deterministic.
    cases.push((5, "waits stops jitter monotonic 60".into(), 0, "solved"));
    check(&folder, "target/debug/01-race", cases);
}

#[thorough::only]
#[test]
fn a_key_from_the_real_clock_does_not_pass() {
    let Some(folder) = with_real_clock() else { return };
    // This period does not end during a test, so only the judge can change the key.
    let hash = "stamps hash 1000000000";
    let cases = vec![
        (5, "stamps number 10".into(), 1, "clock"),
        (5, hash.into(), 4, "may come from the clock"),
        (6, hash.into(), 4, "may come from the clock"),
    ];
    check(&folder, "python3 timed.py", cases);
}

#[thorough::only]
#[test]
fn a_loop_that_pauses_in_real_time_may_have_a_deadline_and_does_not_pass() {
    let Some(folder) = with_real_clock() else { return };
    let unknown = |(number, program)| (number, format!("pauses {program}"), 4, "pauses in real time");
    check(&folder, "python3 timed.py", [(6, "charges"), (5, "waits")].map(unknown).into());
}

#[thorough::only]
#[test]
fn a_loop_that_outlasts_the_judge_in_real_time_makes_the_verdict_unknown() {
    let Some(folder) = with_real_clock() else { return };
    // The first tries are quick, so the limit is reached after the search.
    let slow = "import time\nreal, turns = time.sleep, iter(range(999))\n\
                time.sleep = lambda _: real(1 if next(turns) > 30 else 0)\nimport timed";
    folder.write("slow.py", slow);
    let cases = [
        ("6", "charges charges", "unknown: ", "was still retrying after 15s"),
        ("5 --lang es", "waits continues", "desconocido: ", "seguía reintentando tras 15s"),
    ];
    for_each_in_parallel(cases.into_iter(), |(flags, program, verdict, reason)| {
        let run = folder.run(&format!("{flags} --timeout 5s -- python3 slow.py {program} fixed tries 100"));
        run.shows(4, verdict).shows(4, reason);
    });
}
