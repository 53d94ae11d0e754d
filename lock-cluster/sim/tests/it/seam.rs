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

/// Sockets and real files, which the simulation replaces with models, and tests, which run on tokio. Only a
/// real member starts `monitor.rs`, which writes log lines.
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
    let parts = [
        "node/src/service",
        "node/src/replica",
        "node/src/raft",
        "node/src/raft/transport/commit_hold.rs",
        "client/src/rules",
    ];
    assert_without(&FORBIDDEN, &parts, &NOT_SIMULATED);
}

/// A wall clock that jumps cannot affect a session if it is never read.
#[test]
fn no_wall_clock_is_read() {
    let clocks = ["SystemTime", "Utc::now", "Local::now"];
    assert_without(&clocks, &["core/src", "api/src", "node/src", "client/src"], &[]);
}

/// Asserts that no source file at these paths contains one of the words, except in comments.
fn assert_without(words: &[&str], paths: &[&str], except: &[&str]) {
    let cluster = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    paths.iter().for_each(|path| collect(&cluster.join(path), except, &mut files));
    assert!(files.len() > 15, "the sources were moved: {files:?}");
    for file in files {
        let source = fs::read_to_string(&file).unwrap();
        let mut code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        let found = code.find(|line| words.iter().any(|word| line.contains(word)));
        assert_eq!(found, None, "{}", file.display());
    }
}

fn collect(path: &Path, except: &[&str], files: &mut Vec<PathBuf>) {
    if except.iter().any(|name| path.ends_with(name)) {
        return;
    }
    if path.is_file() {
        return files.push(path.to_owned());
    }
    for entry in fs::read_dir(path).unwrap() {
        collect(&entry.unwrap().path(), except, files);
    }
}
