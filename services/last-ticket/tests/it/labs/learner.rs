//! Simulates a learner by driving the workshop or a lab through a pseudo-terminal.

use std::path::Path;
use std::process::Stdio;

use tempfile::TempDir;
use testkit::DEADLINE;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use tokio::time::timeout;

const CLEAR: &str = "\x1b[H\x1b[2J";
/// Python code that runs its arguments in a pseudo-terminal, relaying stdin and stdout.
const TERMINAL: &str = "import pty, sys; status = pty.spawn(sys.argv[1:]); sys.exit(status >> 8 or status)";
/// Python code that sets the terminal's rows and columns from its first two arguments, and execs the rest.
const SIZED: &str = "import fcntl, os, struct, sys, termios; \
    fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack('4H', *map(int, sys.argv[1:3]), 0, 0)); \
    os.execv(sys.argv[3], sys.argv[3:])";

/// Returns a folder that contains only `.bin/python3`. Skips the test if Python is missing.
///
/// `.bin` is the learner's entire `PATH`, which bypasses a version manager's slow shims.
pub(super) fn folder() -> Option<TempDir> {
    let python = testkit::python()?;
    let folder = TempDir::new().unwrap();
    std::fs::create_dir(folder.path().join(".bin")).unwrap();
    std::os::unix::fs::symlink(python, folder.path().join(".bin/python3")).unwrap();
    Some(folder)
}

/// A terminal session. Dropping it closes the terminal.
pub(super) struct Learner {
    terminal: Child,
    columns: usize,
    rows: usize,
    unread: Vec<u8>,
    /// What the learner has seen since the screen was last cleared.
    pub(super) scrollback: String,
}

impl Learner {
    pub(super) fn starts(folder: &Path, locale: &str, flags: &[&str]) -> Self {
        Self::starts_in((80, 24), folder, &[("LANG", locale)], flags)
    }

    pub(super) fn starts_in(
        size: (usize, usize),
        folder: &Path,
        variables: &[(&str, &str)],
        flags: &[&str],
    ) -> Self {
        Self::runs(&[&["workshop"], flags].concat(), size, folder, variables)
    }

    pub(super) fn runs(
        args: &[&str],
        (columns, rows): (usize, usize),
        folder: &Path,
        variables: &[(&str, &str)],
    ) -> Self {
        let mut command = testkit::command(folder.join(".bin/python3"));
        command.args(["-c", TERMINAL, "python3", "-c", SIZED, &rows.to_string(), &columns.to_string()]);
        command.arg(env!("CARGO_BIN_EXE_last-ticket")).args(args);
        command.current_dir(folder).env("PATH", folder.join(".bin"));
        command.envs(variables.iter().copied());
        command.envs([("TERM", "xterm"), ("NO_COLOR", "1"), ("EXERCISE_TIMEOUT", "1h")]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        Self {
            terminal: command.spawn().unwrap(),
            columns,
            rows,
            unread: Vec::new(),
            scrollback: String::new(),
        }
    }

    pub(super) async fn types(&mut self, keys: &str) {
        self.terminal.stdin.as_mut().unwrap().write_all(keys.as_bytes()).await.unwrap();
    }

    /// Reads until the output has this text and ends with a prompt. Returns what is new on the screen.
    pub(super) async fn sees(&mut self, text: &str) -> String {
        loop {
            let printed = String::from_utf8_lossy(&self.unread).replace("\r\n", "\n");
            let line = printed.lines().last().unwrap_or_default();
            let is_prompt = printed.ends_with(" > ") || (line.contains("Enter") && printed.ends_with(". "));
            if is_prompt && printed.contains(text) {
                self.unread.clear();
                if printed.contains(CLEAR) {
                    self.scrollback.clear();
                }
                let screen = printed.rsplit(CLEAR).next().unwrap();
                self.scrollback += screen;
                return screen.to_owned();
            }
            let read =
                timeout(DEADLINE, self.terminal.stdout.as_mut().unwrap().read_buf(&mut self.unread)).await;
            assert!(matches!(read, Ok(Ok(1..))), "expected {text:?}:\n{printed}");
        }
    }

    /// Types a line, and checks that the resulting output contains `text` and fits the terminal.
    pub(super) async fn enters(&mut self, line: &str, text: &str) -> String {
        self.types(&format!("{line}\n")).await;
        let screen = self.sees("").await;
        // The spinner erases its line, and writes it again.
        let mut lines = screen.lines().map(|line| line.rsplit("\x1b[2K").next().unwrap());
        assert!(screen.contains(text), "expected {text:?}:\n{screen}");
        let answer = screen.strip_prefix(&format!("{line}\n")).unwrap_or(&screen);
        assert!(answer.trim().lines().count() <= self.rows, "{screen}");
        assert!(lines.all(|line| line.chars().count() <= self.columns), "{screen}");
        screen
    }

    /// Like [`Learner::enters`], but allows long lines: code meant for copying is wrapped only by the
    /// terminal.
    pub(super) async fn enters_for_code(&mut self, line: &str, text: &str) -> String {
        self.types(&format!("{line}\n")).await;
        let screen = self.sees("").await;
        assert!(screen.contains(text), "expected {text:?}:\n{screen}");
        let rows = screen.lines().map(|line| line.chars().count().div_ceil(self.columns).max(1));
        assert!(rows.sum::<usize>() <= self.rows, "{screen}");
        screen
    }

    /// Waits for the program to exit with `status`, and returns its remaining output.
    pub(super) async fn ends_with(mut self, status: i32) -> String {
        let _keyboard = self.terminal.stdin.take();
        let output = timeout(DEADLINE, self.terminal.wait_with_output()).await.unwrap().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(status), "{printed}");
        printed
    }
}
