//! Tests the version checks for external tools.

use std::path::PathBuf;

use tempfile::TempDir;
use testkit::Tool;

/// Returns a program that runs this shell command.
fn program(folder: &TempDir, name: &str, line: &str) -> PathBuf {
    // A shell writes the file: one that this process has open for writing cannot be started.
    let write = r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#;
    let path = folder.path().join(name);
    assert!(
        testkit::blocking_command("sh").args(["-c", write]).arg(&path).arg(line).status().unwrap().success()
    );
    path
}

#[test]
fn an_unsuitable_version_is_named_as_the_reason() {
    let folder = TempDir::new().unwrap();
    let cases = [
        (Tool::CONSUL, "Consul v1.7.4", "consul 1.8 or newer", "1.7", "Consul v1.21.0"),
        (Tool::CURL, "curl 7.68.0 (x86_64-pc-linux-gnu)", "curl 7.76 or newer", "7.68", "curl 8.5.0"),
        (Tool::ETCD, "etcd Version: 3.4.23", "etcd 3.5 or newer", "3.4", "etcd Version: 3.5.16"),
        (Tool::K6, "k6 v0.57.0 (go1.23.6, linux/amd64)", "k6 1.2", "0.57", "k6 v1.2.3 (go1.24.6)"),
        (Tool::K6, "k6 v2.0.0 (go1.26.1, linux/amd64)", "k6 1.2", "2.0", "k6 v1.2.0"),
        (Tool::NODE, "v12.22.9", "node 18.0 or newer", "12.22", "v18.0.0"),
        (Tool::POSTGRES, "postgres (PostgreSQL) 9.6.24", "postgres 14.0 or newer", "9.6", "postgres 18.1"),
        (Tool::PYTHON, "Python 3.6.8", "python3 3.8 or newer", "3.6", "Python 3.10.12"),
        (
            Tool::REDIS,
            "Redis server v=5.0.7 sha=0:0",
            "redis-server 6.0 or newer",
            "5.0",
            "Redis server v=7.0.15",
        ),
    ];
    for (at, (tool, unsuitable, needed, found, suitable)) in cases.into_iter().enumerate() {
        let unsuitable = program(&folder, &format!("unsuitable-{at}"), &format!("echo '{unsuitable}'"));
        let suitable = program(&folder, &format!("suitable-{at}"), &format!("echo '{suitable}'"));
        let why = tool.choose([unsuitable.clone()]).unwrap_err();
        assert!(
            why.starts_with(&format!("{needed} ({} has version {found}); ", unsuitable.display())),
            "{why}"
        );
        assert_eq!(tool.choose([unsuitable, suitable.clone()]), Ok(suitable));
    }
}

#[test]
fn a_missing_or_broken_program_is_named_as_the_reason() {
    let folder = TempDir::new().unwrap();
    assert!(Tool::NODE.choose([folder.path().join("node")]).unwrap_err().contains("it is not installed"));
    // The wrapper of a version manager that has no version to start.
    let broken = program(&folder, "node", "echo 'version 20.1 is not installed'; exit 1");
    assert!(Tool::NODE.choose([broken]).unwrap_err().contains("does not print its version"));
}
