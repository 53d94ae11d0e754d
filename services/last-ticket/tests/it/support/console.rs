//! Runs `last-ticket` as a user would: reads its startup message and log, and pastes its commands into a
//! shell.

use std::assert_matches;
use std::process::Stdio;

use serde_json::Value;
use testkit::DEADLINE;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStderr, ChildStdout, Command};
use tokio::time::timeout;

/// The startup message ends by explaining that a second buyer gets "sold out".
const MESSAGE_END: &str = "sold out";
/// The length of the HTTP status code, which curl is told to print after the body.
const STATUS_CODE_LEN: usize = 3;

/// A running shop, with its startup message and captured stderr.
pub(crate) struct ShopConsole {
    pub(crate) message: String,
    child: Child,
    stderr: BufReader<ChildStderr>,
    /// Keeps the pipe open while the shop runs.
    _stdout: Lines<BufReader<ChildStdout>>,
}

impl ShopConsole {
    /// Starts a shop that logs only the warnings of its box office.
    pub(crate) async fn start_quiet(command: &mut Command) -> Self {
        Self::start(command.env("RUST_LOG", "off,boxoffice=warn")).await
    }

    /// Starts a shop, and waits for its startup message.
    pub(crate) async fn start(command: &mut Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn().unwrap();

        let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut message = String::new();
        while !message.contains(MESSAGE_END) {
            match timeout(DEADLINE, stdout.next_line()).await.unwrap().unwrap() {
                Some(line) => message += &(line + "\n"),
                None => panic!("no start: {:?}", child.wait_with_output().await),
            }
        }

        let stderr = BufReader::new(child.stderr.take().unwrap());
        Self { message, child, stderr, _stdout: stdout }
    }

    /// Returns the rest of the startup message's first line that contains `text`.
    pub(crate) fn text_after(&self, text: &str) -> &str {
        let found = self.message.lines().find_map(|line| line.split_once(text));
        let (_, rest) = found.unwrap_or_else(|| panic!("no {text} in {}", self.message));
        rest.trim()
    }

    /// Reads the log until it contains `text`, and returns the lines read.
    pub(crate) async fn read_log_until(&mut self, text: &str) -> String {
        let mut log = String::new();
        while !log.contains(text) {
            let bytes_read = timeout(DEADLINE, self.stderr.read_line(&mut log)).await;
            assert_matches!(bytes_read, Ok(Ok(1..)), "no {text} in {log}");
        }
        log
    }

    /// Presses Ctrl-C, and returns the rest of the log.
    pub(crate) async fn interrupt(mut self) -> String {
        testkit::signal(self.child.id().unwrap(), "INT");
        let mut log = String::new();
        timeout(DEADLINE, self.stderr.read_to_string(&mut log)).await.unwrap().unwrap();
        log
    }

    pub(crate) async fn kill(mut self) {
        self.child.kill().await.unwrap();
    }
}

/// Whether [`paste_retrying`] can work. If it cannot, the test is reported as skipped.
pub(crate) fn can_paste() -> bool {
    [testkit::Tool::BASH, testkit::Tool::CURL].iter().all(|tool| tool.find().is_some())
}

/// Runs a curl command in bash, and returns the response's status and body. Retries if the lock cluster was
/// unavailable after a machine stall.
pub(crate) async fn paste_retrying(command: &str, presenter_token: &str) -> (u16, Value) {
    testkit::repeat_until("the lock cluster responds", async || {
        let (status, body) = paste_once(command, presenter_token).await;
        (body["type"] != "/problems/lock-unavailable").then_some((status, body))
    })
    .await
}

async fn paste_once(command: &str, presenter_token: &str) -> (u16, Value) {
    let mut bash = testkit::command("bash");
    bash.args(["-c", &format!("{command} --noproxy '*' --max-time 60 --write-out '%{{http_code}}'")]);
    let output = bash.env("PRESENTER_TOKEN", presenter_token).output().await.unwrap();
    assert!(output.status.success(), "{command}: {output:?}");

    let (body, status) = output.stdout.split_at(output.stdout.len() - STATUS_CODE_LEN);
    let status = str::from_utf8(status).unwrap().parse().unwrap();
    let body = serde_json::from_slice(body).unwrap_or_default();
    (status, body)
}
