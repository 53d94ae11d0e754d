//! Differential testing helpers: compare `loadtest run` with k6 in cases that need environment variables or
//! several files.

use std::path::Path;

use tempfile::TempDir;
use tokio::process::Command;

use super::recorded::{Facts, assert_like_k6, case_key};

/// Returns a folder with these files.
pub(super) fn write_files(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    folder
}

/// Returns the exit status and the output of `loadtest run`. As in a shell, `line` may begin with variables.
pub(super) async fn run_loadtest(folder: &Path, line: &str) -> (Option<i32>, String) {
    run(testkit::command(env!("CARGO_BIN_EXE_loadtest")).arg("run"), folder, line).await
}

/// Checks that both programs exit with `status`, and mark the same lines with `>>`. Returns these lines.
pub(super) async fn run_both(folder: &Path, line: &str, status: i32) -> String {
    run_both_with(folder, [line, line], status).await
}

/// Like [`run_both`], with separate command lines for `loadtest` and k6.
pub(super) async fn run_both_with(
    folder: &Path,
    [our_line, k6_line]: [&str; 2],
    expected_status: i32,
) -> String {
    let marked_lines = |program: &str, (status, output): (Option<i32>, String)| -> Facts {
        assert_eq!(status, Some(expected_status), "{program} run {our_line}\n{output}");
        // The init code runs a different number of times, so repeated lines count once.
        output.lines().filter_map(|line| Some(line.split_once(">> ")?.1.to_owned())).collect()
    };
    let script = k6_line.split(' ').find(|word| word.ends_with(".js") || word.ends_with(".ts")).unwrap();

    let our_lines = marked_lines("loadtest", run_loadtest(folder, our_line).await);
    let run_k6 = async |mut k6| marked_lines("k6", run(&mut k6, folder, k6_line).await);
    assert_like_k6(&case_key(&folder.join(script), k6_line, expected_status), &our_lines, run_k6).await;
    Vec::from_iter(our_lines).join("\n")
}

/// Runs `program` in `folder`. The leading `NAME=value` words of `line` become environment variables.
async fn run(program: &mut Command, folder: &Path, line: &str) -> (Option<i32>, String) {
    let words: Vec<_> = line.split(' ').collect();
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    // Both programs look for their default configuration under `HOME`.
    program.env("HOME", folder).current_dir(folder);
    program.args(["--no-usage-report", "--quiet"]).args(&words[variables.len()..]).envs(variables);
    crate::run(program.kill_on_drop(true)).await
}
