//! Runs a folder of files with both programs, for cases that need variables or more than one file.

use std::collections::BTreeSet;
use std::path::Path;

use tempfile::TempDir;
use tokio::process::Command;

use super::has_k6;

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
    run(Command::new(env!("CARGO_BIN_EXE_loadtest")).arg("run"), folder, line).await
}

/// Checks that both programs exit with `status`, and mark the same lines with `>>`. Returns these lines.
pub(super) async fn same(folder: &Path, line: &str, status: i32) -> String {
    same_as(folder, [line, line], status).await
}

/// Like [`same`], with one line for us and one for k6.
pub(super) async fn same_as(folder: &Path, [our_line, k6_line]: [&str; 2], status: i32) -> String {
    let marked = |program: &str, (exit, text): (Option<i32>, String)| {
        assert_eq!(exit, Some(status), "{program} run {our_line}\n{text}");
        // The init code runs a different number of times, so repeated lines count once.
        let lines: BTreeSet<_> = text.lines().filter_map(|line| Some(line.split_once(">> ")?.1)).collect();
        Vec::from_iter(lines).join("\n")
    };
    let ours = marked("loadtest", ours(folder, our_line).await);
    if !has_k6() {
        return ours;
    }
    let theirs =
        run(Command::new("k6").args(["run", "--address=", "--log-format=raw"]), folder, k6_line).await;
    assert_eq!(ours, marked("k6", theirs), "{our_line}");
    ours
}

async fn run(program: &mut Command, folder: &Path, line: &str) -> (Option<i32>, String) {
    let words: Vec<_> = line.split(' ').collect();
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    // The default configuration is in the folder, not that of the user.
    program.env("HOME", folder).env_remove("XDG_CONFIG_HOME").env("NO_PROXY", "*").current_dir(folder);
    program.args(["--no-usage-report", "--quiet"]).args(&words[variables.len()..]).envs(variables);
    crate::run(program.kill_on_drop(true)).await
}
