//! Differential testing helpers: compare `loadtest run` with k6 in cases that need environment variables or
//! several files.

use std::path::Path;

use tempfile::TempDir;
use tokio::process::Command;

use super::recorded::{Facts, assert_like_k6, case};

/// Returns a folder with these files.
pub(super) fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    folder
}

/// Returns the exit status and the output of `loadtest run`. As in a shell, `line` may begin with variables.
pub(super) async fn ours(folder: &Path, line: &str) -> (Option<i32>, String) {
    run(testkit::command(env!("CARGO_BIN_EXE_loadtest")).arg("run"), folder, line).await
}

/// Checks that both programs exit with `status`, and mark the same lines with `>>`. Returns these lines.
pub(super) async fn same(folder: &Path, line: &str, status: i32) -> String {
    same_as(folder, [line, line], status).await
}

/// Like [`same`], with separate command lines for `loadtest` and k6.
pub(super) async fn same_as(folder: &Path, [our_line, k6_line]: [&str; 2], status: i32) -> String {
    let marked = |program: &str, (exit, text): (Option<i32>, String)| -> Facts {
        assert_eq!(exit, Some(status), "{program} run {our_line}\n{text}");
        // The init code runs a different number of times, so repeated lines count once.
        text.lines().filter_map(|line| Some(line.split_once(">> ")?.1.to_owned())).collect()
    };
    let script = k6_line.split(' ').find(|word| word.ends_with(".js") || word.ends_with(".ts")).unwrap();
    let ours = marked("loadtest", ours(folder, our_line).await);
    let run_k6 = async |mut k6| marked("k6", run(&mut k6, folder, k6_line).await);
    assert_like_k6(&case(&folder.join(script), k6_line, status), &ours, run_k6).await;
    Vec::from_iter(ours).join("\n")
}

async fn run(program: &mut Command, folder: &Path, line: &str) -> (Option<i32>, String) {
    let words: Vec<_> = line.split(' ').collect();
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    // The default configuration is in the folder.
    program.env("HOME", folder).current_dir(folder);
    program.args(["--no-usage-report", "--quiet"]).args(&words[variables.len()..]).envs(variables);
    crate::run(program.kill_on_drop(true)).await
}
