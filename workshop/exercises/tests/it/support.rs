//! Test support: a temporary learner's folder in which the judge runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

use tempfile::TempDir;
use testkit::Tool;

// The exit statuses of `last-ticket exercise`.
pub(crate) const SUCCESS: i32 = 0;
pub(crate) const NOT_SOLVED: i32 = 1;
pub(crate) const USAGE_ERROR: i32 = 2;
pub(crate) const COULD_NOT_RUN: i32 = 3;
/// The judge reached one of its limits.
pub(crate) const UNKNOWN: i32 = 4;

/// How many of the two message languages a slow test covers.
pub(crate) fn lang_count() -> usize {
    if testkit::is_thorough() { 2 } else { 1 }
}

/// A learner's working directory, which is deleted on drop.
pub(crate) struct Folder(TempDir);

/// The exit status and output of a finished command.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) status: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Folder {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    /// Creates a folder with the Python starters, `attempts.py`, and a fast-loading `shop.py`. Returns `None`
    /// if Python is missing.
    pub(crate) fn with_python() -> Option<Self> {
        let folder = Self::with_python_starters()?;
        folder.write("shop.py", include_str!("../mutants/shop.py"));
        // Python compiles a script at each start, but a module only once.
        folder.write("all_attempts.py", include_str!("../attempts.py"));
        folder.write("attempts.py", "import all_attempts; all_attempts.main()");
        Some(folder)
    }

    /// Creates a folder with the Python starters. Returns `None` if Python is missing.
    pub(crate) fn with_python_starters() -> Option<Self> {
        testkit::python()?;
        let folder = Self::new();
        folder.run("init").shows(SUCCESS, "wrote shop.py");
        Some(folder)
    }

    /// Creates a folder with the JavaScript starters, commented in `lang`. Returns `None` if Node is missing.
    pub(crate) fn with_node(lang: &str) -> Option<Self> {
        Tool::NODE.find()?;
        let folder = Self::new();
        folder
            .run(&format!("init --language javascript --lang {lang}"))
            .shows(SUCCESS, "-- node 01-race.mjs");
        Some(folder)
    }

    /// Creates an empty folder. Returns `None` if curl is missing.
    pub(crate) fn with_curl() -> Option<Self> {
        Tool::CURL.find().map(|_| Self::new())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Returns a file's content, or an empty string if it cannot be read.
    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Builds the judge's command from whitespace-separated arguments. `python3` stands for the tests'
    /// interpreter, with `-S` to skip importing `site`.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_exercises"));
        command.current_dir(&self.0).env("EXERCISE_TIMEOUT", "2m");
        for argument in arguments.split_whitespace() {
            match argument {
                "python3" => command.arg(testkit::python().unwrap()).arg("-S"),
                _ => command.arg(argument),
            };
        }
        command
    }

    /// Runs [`Self::command`] to completion.
    pub(crate) fn run(&self, arguments: &str) -> Run {
        Run::capture(&mut self.command(arguments))
    }

    /// Judges a shell script.
    pub(crate) fn sh(&self, arguments: &str, script: &str) -> Run {
        Run::capture(self.command(arguments).args(["--", "sh", "-c", script]))
    }
}

impl Run {
    pub(crate) fn capture(command: &mut Command) -> Self {
        eprintln!("{command:?}");
        let output = command.output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Self { status: output.status.code().unwrap(), stdout, stderr }
    }

    /// Asserts the exit status, and that the output contains `text`. Results are expected on standard output,
    /// and errors on standard error.
    #[track_caller]
    pub(crate) fn shows(&self, status: i32, text: &str) -> &Self {
        let output = if matches!(status, SUCCESS | NOT_SOLVED) { &self.stdout } else { &self.stderr };
        assert_eq!(self.status, status, "expected {status} and {text:?}: {self:?}");
        assert!(output.contains(text), "expected {status} and {text:?}: {self:?}");
        self
    }

    /// Checks the failure's reason and its number of steps.
    #[track_caller]
    pub(crate) fn fails(&self, reason: &str, steps: usize) {
        self.shows(NOT_SOLVED, &format!("not yet: {reason}"));

        // The steps follow the verdict's line and the table's header.
        let step_rows = self.stdout.lines().skip(2).take_while(|line| !line.is_empty());
        assert_eq!(step_rows.count(), steps, "{self:?}");
    }
}

/// Checks the cases on a few threads, because the judge may spend much of its time sleeping.
pub(crate) fn for_each_in_parallel<T>(cases: impl Iterator<Item = T> + Send, check: impl Fn(T) + Sync) {
    const THREADS: usize = 4;
    let pending = Mutex::new(cases);
    let next_case = || pending.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some(case) = next_case() {
                    check(case);
                }
            });
        }
    });
}

/// Returns a command for the tests' interpreter. Call it only after [`Folder::with_python`] has found one.
pub(crate) fn python() -> Command {
    testkit::blocking_command(testkit::python().unwrap())
}
