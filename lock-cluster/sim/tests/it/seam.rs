//! Scans the simulated source code for forbidden APIs. `tokio::time` and `tokio::spawn` would panic in a
//! simulation. A real clock or a hash map's random order would break determinism.

use std::fs;
use std::path::{Path, PathBuf};

const FORBIDDEN: [&str; 8] = [
    "tokio::time",
    "tokio::spawn",
    "tokio::select!",
    "sync::watch",
    "std::time::Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
];

/// Path suffixes of code that the simulation does not run: sockets, real files, the tokio runtime, tests, and
/// the monitor that writes a real member's log lines.
const NOT_SIMULATED: [&str; 9] = [
    "transport",
    "bootstrap.rs",
    "file_watchdog.rs",
    "leadership/monitor.rs",
    "disk.rs",
    "snapshot.rs",
    "tests",
    "queue/tests.rs",
    "runtime.rs",
];

#[test]
fn the_simulated_code_uses_only_its_runtime() {
    let simulated_paths = [
        "node/src/service",
        "node/src/replica",
        "node/src/raft",
        // Listed separately, because the rest of `transport` is skipped.
        "node/src/raft/transport/commit_hold.rs",
        "client/src/rules",
    ];
    assert_sources_avoid(&FORBIDDEN, &simulated_paths, &NOT_SIMULATED);
}

/// A wall clock that jumps cannot affect a session if only a restore reads it, to choose a token floor.
#[test]
fn only_a_restore_reads_the_wall_clock() {
    let clocks = ["SystemTime", "Timestamp::now", "DateTime::now"];
    assert_sources_avoid(
        &clocks,
        &["core/src", "api/src", "node/src", "client/src"],
        &["http/restore_floor.rs"],
    );
}

/// Asserts that no source file at these paths contains one of the words, outside comment lines.
fn assert_sources_avoid(words: &[&str], paths: &[&str], excluded: &[&str]) {
    let cluster_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    for path in paths {
        collect_files(&cluster_dir.join(path), excluded, &mut files);
    }
    assert!(files.len() > 15, "the sources were moved: {files:?}");

    for file in files {
        let source = fs::read_to_string(&file).unwrap();
        let mut code_lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        let offending_line = code_lines.find(|line| words.iter().any(|word| line.contains(word)));
        assert_eq!(offending_line, None, "{}", file.display());
    }
}

/// Adds all files at or below `path`, skipping files and folders whose path ends with an excluded name.
fn collect_files(path: &Path, excluded: &[&str], files: &mut Vec<PathBuf>) {
    if excluded.iter().any(|name| path.ends_with(name)) {
        return;
    }
    if path.is_file() {
        files.push(path.to_owned());
        return;
    }
    for entry in fs::read_dir(path).unwrap() {
        collect_files(&entry.unwrap().path(), excluded, files);
    }
}
