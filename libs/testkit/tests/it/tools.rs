//! Tests how [`Tool`] checks the version of an external program, and how it explains a rejection. Shell
//! scripts stand in for the programs.

use std::path::PathBuf;

use tempfile::TempDir;
use testkit::Tool;

/// One unsuitable and one suitable version of a tool.
struct Case {
    tool: Tool,
    /// What each of the two prints when asked for its version.
    unsuitable_output: &'static str,
    suitable_output: &'static str,
    /// The requirement and the unsuitable version, as the error must state them.
    required: &'static str,
    found: &'static str,
}

const CASES: [Case; 9] = [
    Case {
        tool: Tool::CONSUL,
        unsuitable_output: "Consul v1.7.4",
        suitable_output: "Consul v1.21.0",
        required: "consul 1.8 or newer",
        found: "1.7",
    },
    Case {
        tool: Tool::CURL,
        unsuitable_output: "curl 7.68.0 (x86_64-pc-linux-gnu)",
        suitable_output: "curl 8.5.0",
        required: "curl 7.76 or newer",
        found: "7.68",
    },
    Case {
        tool: Tool::ETCD,
        unsuitable_output: "etcd Version: 3.4.23",
        suitable_output: "etcd Version: 3.5.16",
        required: "etcd 3.5 or newer",
        found: "3.4",
    },
    Case {
        tool: Tool::K6,
        unsuitable_output: "k6 v0.57.0 (go1.23.6, linux/amd64)",
        suitable_output: "k6 v1.2.3 (go1.24.6)",
        required: "k6 1.2",
        found: "0.57",
    },
    Case {
        tool: Tool::K6,
        unsuitable_output: "k6 v2.0.0 (go1.26.1, linux/amd64)",
        suitable_output: "k6 v1.2.0",
        required: "k6 1.2",
        found: "2.0",
    },
    Case {
        tool: Tool::NODE,
        unsuitable_output: "v12.22.9",
        suitable_output: "v26.0.0",
        required: "node 26.0 or newer",
        found: "12.22",
    },
    Case {
        tool: Tool::POSTGRES,
        unsuitable_output: "postgres (PostgreSQL) 9.6.24",
        suitable_output: "postgres 18.1",
        required: "postgres 14.0 or newer",
        found: "9.6",
    },
    Case {
        tool: Tool::PYTHON,
        unsuitable_output: "Python 3.6.8",
        suitable_output: "Python 3.10.12",
        required: "python3 3.8 or newer",
        found: "3.6",
    },
    Case {
        tool: Tool::REDIS,
        unsuitable_output: "Redis server v=5.0.7 sha=0:0",
        suitable_output: "Redis server v=7.0.15",
        required: "redis-server 6.0 or newer",
        found: "5.0",
    },
];

/// Writes an executable shell script, and returns its path.
fn write_script(folder: &TempDir, name: &str, body: &str) -> PathBuf {
    // A child process writes the file, because a file cannot be executed while it is open for writing, and a
    // concurrent test's fork could inherit this process's descriptor.
    const WRITE_FILE: &str = r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#;

    let path = folder.path().join(name);
    let mut shell = testkit::blocking_command("sh");
    shell.args(["-c", WRITE_FILE]).arg(&path).arg(body);
    assert!(shell.status().unwrap().success());
    path
}

#[test]
fn an_unsuitable_version_is_named_as_the_reason() {
    let folder = TempDir::new().unwrap();
    let fake_tool = |name: &str, output: &str| write_script(&folder, name, &format!("echo '{output}'"));

    for (index, case) in CASES.into_iter().enumerate() {
        // `Tool` caches versions by path, so each case needs its own files.
        let unsuitable = fake_tool(&format!("unsuitable-{index}"), case.unsuitable_output);
        let suitable = fake_tool(&format!("suitable-{index}"), case.suitable_output);

        let error = case.tool.choose([unsuitable.clone()]).unwrap_err();
        let expected = format!("{} ({} has version {}); ", case.required, unsuitable.display(), case.found);
        assert!(error.starts_with(&expected), "{error}");

        // An unsuitable candidate does not hide a suitable one after it.
        assert_eq!(case.tool.choose([unsuitable, suitable.clone()]), Ok(suitable));
    }
}

#[test]
fn a_missing_or_broken_program_is_named_as_the_reason() {
    let folder = TempDir::new().unwrap();

    let missing = folder.path().join("node");
    let error = Tool::NODE.choose([missing]).unwrap_err();
    assert!(error.contains("it is not installed"), "{error}");

    // A version manager's shim fails like this if the selected version is not installed.
    let broken = write_script(&folder, "node", "echo 'version 20.1 is not installed'; exit 1");
    let error = Tool::NODE.choose([broken]).unwrap_err();
    assert!(error.contains("does not print its version"), "{error}");
}
