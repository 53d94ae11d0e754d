//! Test support: a temporary learner's folder in which the judge runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

use tempfile::TempDir;
use testkit::Tool;

/// How many of the two message languages a slow test covers.
pub(crate) const LANGS: usize = if thorough::enabled!() { 2 } else { 1 };

pub(crate) struct Folder(TempDir);

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) status: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Folder {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    /// Creates a folder with the Python starters, `attempts.py`, and a fast-loading `shop.py`. Skips the test
    /// if Python is missing.
    pub(crate) fn with_python() -> Option<Self> {
        let folder = Self::with_python_starters()?;
        folder.write("shop.py", include_str!("../mutants/shop.py"));
        // Python compiles a script at each start, but a module only once.
        folder.write("all_attempts.py", include_str!("../attempts.py"));
        folder.write("attempts.py", "import all_attempts; all_attempts.main()");
        Some(folder)
    }

    /// Creates a folder with the Python starters. Skips the test if Python is missing.
    pub(crate) fn with_python_starters() -> Option<Self> {
        testkit::python()?;
        let folder = Self::new();
        folder.run("init").shows(0, "wrote shop.py");
        Some(folder)
    }

    /// Creates a folder with the JavaScript starters, commented in `lang`. Skips the test if Node is missing.
    pub(crate) fn with_node(lang: &str) -> Option<Self> {
        Tool::NODE.find()?;
        let folder = Self::new();
        folder.run(&format!("init --language javascript --lang {lang}")).shows(0, "-- node 01-race.mjs");
        Some(folder)
    }

    pub(crate) fn with_curl() -> Option<Self> {
        Tool::CURL.find().map(|_| Self::new())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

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

    pub(crate) fn run(&self, arguments: &str) -> Run {
        Run::of(&mut self.command(arguments))
    }

    pub(crate) fn sh(&self, arguments: &str, script: &str) -> Run {
        Run::of(self.command(arguments).args(["--", "sh", "-c", script]))
    }
}

impl Run {
    pub(crate) fn of(command: &mut Command) -> Self {
        eprintln!("{command:?}");
        let output = command.output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Self { status: output.status.code().unwrap(), out, err }
    }

    #[track_caller]
    pub(crate) fn shows(&self, status: i32, text: &str) -> &Self {
        let said = if status < 2 { &self.out } else { &self.err };
        assert_eq!(self.status, status, "expected {status} and {text:?}: {self:?}");
        assert!(said.contains(text), "expected {status} and {text:?}: {self:?}");
        self
    }

    /// Checks the failure's reason and its number of steps.
    #[track_caller]
    pub(crate) fn fails(&self, reason: &str, steps: usize) {
        self.shows(1, &format!("not yet: {reason}"));
        assert_eq!(self.out.lines().skip(2).take_while(|line| !line.is_empty()).count(), steps, "{self:?}");
    }
}

/// Checks a few cases at a time, because the judge waits for the clock before each pass.
pub(crate) fn for_each_in_parallel<T>(cases: impl Iterator<Item = T> + Send, check: impl Fn(T) + Sync) {
    const THREADS: usize = 4;
    let pending = Mutex::new(cases);
    let next = || pending.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| std::iter::from_fn(next).for_each(&check));
        }
    });
}

/// Call it only after [`Folder::with_python`].
pub(crate) fn python() -> Command {
    testkit::blocking_command(testkit::python().unwrap())
}
