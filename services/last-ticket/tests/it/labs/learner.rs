//! Simulates a learner by driving the workshop or a lab through a pseudo-terminal.

use std::assert_matches;
use std::path::Path;
use std::process::Stdio;

use tempfile::TempDir;
use testkit::DEADLINE;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use tokio::time::timeout;

/// The columns and rows of an ordinary terminal.
pub(super) const STANDARD_SIZE: (usize, usize) = (80, 24);
/// The columns and rows of an editor's small terminal panel.
pub(super) const PANEL_SIZE: (usize, usize) = (60, 14);

const ERASE_LINE: &str = "\x1b[2K";
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";
/// Python code that runs its arguments in a pseudo-terminal, relaying stdin and stdout.
const RUN_IN_PTY: &str = "import pty, sys; status = pty.spawn(sys.argv[1:]); sys.exit(status >> 8 or status)";
/// Python code that sets the terminal's rows and columns from its first two arguments, and execs the rest.
const RESIZE_AND_EXEC: &str = "import fcntl, os, struct, sys, termios; \
    fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack('4H', *map(int, sys.argv[1:3]), 0, 0)); \
    os.execv(sys.argv[3], sys.argv[3:])";

/// Returns a folder that contains only `.bin/python3`. Skips the test if Python is missing.
///
/// `.bin` is the learner's entire `PATH`, which bypasses a version manager's slow shims.
pub(super) fn learner_folder() -> Option<TempDir> {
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
    /// The output since the last prompt that [`Self::wait_for`] accepted.
    unread: Vec<u8>,
    /// What the learner has seen since the screen was last cleared.
    pub(super) scrollback: String,
}

impl Learner {
    /// Starts the workshop in an ordinary terminal.
    pub(super) fn start(folder: &Path, locale: &str, flags: &[&str]) -> Self {
        Self::start_in(STANDARD_SIZE, folder, &[("LANG", locale)], flags)
    }

    /// Starts the workshop in a terminal of this size.
    pub(super) fn start_in(
        size: (usize, usize),
        folder: &Path,
        variables: &[(&str, &str)],
        flags: &[&str],
    ) -> Self {
        Self::spawn(&[&["workshop"], flags].concat(), size, folder, variables)
    }

    /// Runs `last-ticket ARGS` in a terminal, with `folder` as its working directory.
    pub(super) fn spawn(
        args: &[&str],
        (columns, rows): (usize, usize),
        folder: &Path,
        variables: &[(&str, &str)],
    ) -> Self {
        let mut command = testkit::command(folder.join(".bin/python3"));
        command.args([
            "-c",
            RUN_IN_PTY,
            "python3",
            "-c",
            RESIZE_AND_EXEC,
            &rows.to_string(),
            &columns.to_string(),
        ]);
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

    pub(super) async fn send_keys(&mut self, keys: &str) {
        self.terminal.stdin.as_mut().unwrap().write_all(keys.as_bytes()).await.unwrap();
    }

    /// Reads until the next prompt. Returns what is new on the screen.
    pub(super) async fn wait_for_prompt(&mut self) -> String {
        self.wait_for("").await
    }

    /// Reads until the output has this text and ends with a prompt. Returns what is new on the screen.
    pub(super) async fn wait_for(&mut self, text: &str) -> String {
        loop {
            let printed = String::from_utf8_lossy(&self.unread).replace("\r\n", "\n");
            let line = printed.lines().last().unwrap_or_default();
            // A prompt is either a menu's ` > `, or a pause such as "Press Enter to start the sale. ".
            let is_prompt = printed.ends_with(" > ") || (line.contains("Enter") && printed.ends_with(". "));
            if is_prompt && printed.contains(text) {
                self.unread.clear();
                if printed.contains(CLEAR_SCREEN) {
                    self.scrollback.clear();
                }
                let screen = printed.rsplit(CLEAR_SCREEN).next().unwrap();
                self.scrollback += screen;
                return screen.to_owned();
            }

            let stdout = self.terminal.stdout.as_mut().unwrap();
            let bytes_read = timeout(DEADLINE, stdout.read_buf(&mut self.unread)).await;
            assert_matches!(bytes_read, Ok(Ok(1..)), "expected {text:?}:\n{printed}");
        }
    }

    /// Types a line, and checks that the resulting output contains `text` and fits the terminal.
    pub(super) async fn enter(&mut self, line: &str, text: &str) -> String {
        self.send_keys(&format!("{line}\n")).await;
        let screen = self.wait_for_prompt().await;
        assert!(screen.contains(text), "expected {text:?}:\n{screen}");

        let without_echo = screen.strip_prefix(&format!("{line}\n")).unwrap_or(&screen);
        assert!(without_echo.trim().lines().count() <= self.rows, "{screen}");
        // The spinner erases its line and writes it again, so only the last version counts.
        let mut lines = screen.lines().map(|line| line.rsplit(ERASE_LINE).next().unwrap());
        assert!(lines.all(|line| line.chars().count() <= self.columns), "{screen}");
        screen
    }

    /// Like [`Learner::enter`], but allows long lines: code meant for copying is wrapped only by the
    /// terminal.
    pub(super) async fn enter_for_code(&mut self, line: &str, text: &str) -> String {
        self.send_keys(&format!("{line}\n")).await;
        let screen = self.wait_for_prompt().await;
        assert!(screen.contains(text), "expected {text:?}:\n{screen}");

        let rows = screen.lines().map(|line| line.chars().count().div_ceil(self.columns).max(1));
        assert!(rows.sum::<usize>() <= self.rows, "{screen}");
        screen
    }

    /// Waits for the program to exit with `status`, and returns its remaining output.
    pub(super) async fn wait_for_exit(mut self, status: i32) -> String {
        // Keep stdin open, which `wait_with_output` would close.
        let _stdin = self.terminal.stdin.take();
        let output = timeout(DEADLINE, self.terminal.wait_with_output()).await.unwrap().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(status), "{printed}");
        printed
    }
}
