//! How `loadtest race --rounds` combines the verdicts of its script's runs. A stub plays the script, so that
//! each sequence of verdicts is certain, and quick.

use std::fs;

use crate::{command, exit, for_each_concurrent, run};

/// The reset command adds a line to `resets`, which tells the stub the number of its run. A run's entry has
/// its verdict, and after `!` an abnormal ending. The comment makes `--script` accept the stub.
const STUB: &str = "// race/run.js
    import exec from 'k6/execution';
    const [verdict, ending] = open('./runs').split(',')[open('./resets').length - 1].split('!');
    export const options = { thresholds: ending === 'threshold' ? { iterations: ['count>1'] } : {} };
    export default () => { if (ending === 'abort') exec.test.abort(); };
    export const handleSummary = () => ({ [__ENV.VERDICT_FILE]: verdict });";

#[tokio::test]
async fn a_run_passes_only_if_every_round_passed_and_the_reset_check_found_no_fault() {
    // (the reset check and then each round that must run, the exit status)
    let cases = [
        ("pass,pass,pass", exit::OK),
        ("pass,pass,fail", exit::VIOLATION),
        ("pass,unknown", exit::UNKNOWN),
        ("unknown,pass,pass", exit::OK),
        ("fail,pass,pass", exit::UNKNOWN),
        ("fail,fail", exit::VIOLATION),
        // Such a shop gets a second reset check.
        ("pass remembers-buyers,fail", exit::UNKNOWN),
        ("pass remembers-buyers,pass,fail", exit::VIOLATION),
        ("pass,unknown!threshold", exit::UNKNOWN),
        ("pass!threshold", exit::ERROR),
        ("unknown!abort", exit::ERROR),
    ];
    for_each_concurrent(cases, async |(runs, expected_status)| {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::create_dir(path("race")).unwrap();
        // A run too many would pass.
        for (name, text) in
            [("stub.js", STUB), ("race/settings.js", "ROUND"), ("runs", &format!("{runs},pass"))]
        {
            fs::write(path(name), text).unwrap();
        }

        let args = "race http://127.0.0.1:1/unused --seats 2 --rounds 2 --script stub.js";
        let (status, _) = run(command(args, folder.path()).args(["--reset-command", "echo >>resets"])).await;

        assert_eq!(status, Some(expected_status), "{runs}");
        assert_eq!(fs::read(path("resets")).unwrap().len(), runs.split(',').count(), "{runs}");
    })
    .await;
}
