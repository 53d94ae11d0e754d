//! The simulated code uses only the simulated runtime. `tokio::time` and `tokio::spawn` would panic in a
//! simulation. A real clock, or a map with a random order, would give seeds that do not repeat.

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

/// Sockets and real files, which the simulation replaces with models, and tests, which run on tokio.
const NOT_SIMULATED: [&str; 8] = [
    "peer",
    "disk.rs",
    "snapshot.rs",
    "suite.rs",
    "flush_tests.rs",
    "joining_tests.rs",
    "queue/tests.rs",
    "runtime.rs",
];

#[test]
fn the_simulated_code_uses_only_its_runtime() {
    let parts = ["node/src/service", "node/src/replica", "node/src/raft", "client/src/rules"];
    assert_without(&FORBIDDEN, &parts, &NOT_SIMULATED);
}

/// A wall clock that jumps cannot affect a session if it is never read.
#[test]
fn no_wall_clock_is_read() {
    let clocks = ["SystemTime", "Utc::now", "Local::now"];
    assert_without(&clocks, &["core/src", "api/src", "node/src", "client/src"], &[]);
}

/// Asserts that no source file of these folders contains one of the words, except in comments.
fn assert_without(words: &[&str], folders: &[&str], except: &[&str]) {
    let cluster = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    folders.iter().for_each(|folder| collect(&cluster.join(folder), except, &mut files));
    assert!(files.len() > 15, "the sources were moved: {files:?}");
    for file in files {
        let source = fs::read_to_string(&file).unwrap();
        let mut code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        let found = code.find(|line| words.iter().any(|word| line.contains(word)));
        assert_eq!(found, None, "{}", file.display());
    }
}

fn collect(folder: &Path, except: &[&str], files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if except.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        if path.is_dir() { collect(&path, except, files) } else { files.push(path) }
    }
}
