//! Finds the programs that some tests need and that a machine may lack, and checks their versions.
//!
//! A version that is too old lacks flags or behaviour that the tests use. Its failures would say nothing
//! about our code, so it counts as not installed.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::{blocking_command, skip};

/// A program that is not part of this workspace.
#[derive(Debug, Clone, Copy)]
pub struct Tool {
    program: &'static str,
    /// Makes the program print its version.
    argument: &'static str,
    /// The oldest and newest accepted versions, as major and minor numbers.
    oldest: Version,
    newest: Option<Version>,
    /// How to install it.
    advice: &'static str,
}

type Version = [u32; 2];

#[allow(missing_docs, reason = "the names say everything")]
impl Tool {
    pub const BASH: Self = Self::new("bash", "--version", [3, 2], "apt-get install bash");
    pub const CONSUL: Self =
        Self::new("consul", "version", [1, 8], "see https://developer.hashicorp.com/consul/install");
    /// 7.76 added `--fail-with-body`.
    pub const CURL: Self = Self::new("curl", "--version", [7, 76], "apt-get install curl");
    pub const ETCD: Self = Self::new("etcd", "--version", [3, 5], "see https://etcd.io/docs/latest/install/");
    /// Our runner follows k6 1.2, so a newer one can differ, too.
    pub const K6: Self = Self {
        newest: Some([1, 2]),
        ..Self::new("k6", "version", [1, 2], "see https://grafana.com/docs/k6/latest/set-up/install-k6/")
    };
    pub const NODE: Self = Self::new("node", "--version", [18, 0], "see https://nodejs.org");
    pub const OPENSSL: Self = Self::new("openssl", "version", [1, 1], "apt-get install openssl");
    pub const PGBOUNCER: Self = Self::new("pgbouncer", "--version", [1, 12], "apt-get install pgbouncer");
    /// 14 added values of `target_session_attrs` that the tests try.
    pub const POSTGRES: Self = Self::new("postgres", "--version", [14, 0], "apt-get install postgresql");
    pub const PYTHON: Self = Self::new("python3", "--version", [3, 8], "apt-get install python3");
    /// 6.0 added TLS and users.
    pub const REDIS: Self = Self::new("redis-server", "--version", [6, 0], "apt-get install redis-server");
}

impl Tool {
    const fn new(
        program: &'static str,
        argument: &'static str,
        oldest: Version,
        advice: &'static str,
    ) -> Self {
        Self { program, argument, oldest, newest: None, advice }
    }

    /// Returns the same tool, for a test that needs this version or a newer one.
    #[must_use]
    pub const fn since(self, oldest: Version) -> Self {
        Self { oldest, ..self }
    }

    /// Returns the path of the program. If it is missing or has another version, reports the test as
    /// [skipped](skip()).
    pub fn find(self) -> Option<PathBuf> {
        self.choose(self.places()).inspect_err(|needs| skip(needs)).ok()
    }

    /// Returns the first of these files that has a suitable version, or else what the tests need.
    ///
    /// # Errors
    /// None is suitable.
    pub fn choose(self, places: impl IntoIterator<Item = PathBuf>) -> Result<PathBuf, String> {
        let mut unsuitable = None;
        for path in places.into_iter().filter(|path| path.is_file()) {
            let why = match self.version_of(&path) {
                Some(version) if (self.oldest..=self.newest.unwrap_or(version)).contains(&version) => {
                    return Ok(path);
                }
                Some([major, minor]) => format!("has version {major}.{minor}"),
                None => "does not print its version if only PATH is set".to_owned(),
            };
            unsuitable.get_or_insert(format!("{} {why}", path.display()));
        }
        let Self { program, oldest: [major, minor], advice, .. } = self;
        let why = unsuitable;
        let newer = if self.newest.is_none() { " or newer" } else { "" };
        let why = why.as_deref().unwrap_or("it is not installed");
        Err(format!("{program} {major}.{minor}{newer} ({why}); {advice}"))
    }

    /// Returns where the program can be. Servers and Node are also started by name, so only the first in the
    /// `PATH` counts.
    fn places(self) -> Vec<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut in_path = std::env::split_paths(&path).map(|folder| folder.join(self.program));
        let in_path = in_path.find(|file| file.is_file());
        let places = match self.program {
            "postgres" => [service_kit::installed_postgres().map(|bin| bin.join("postgres")), None],
            // The `PATH` of an ordinary user lacks this folder on Debian.
            "pgbouncer" => [in_path, Some("/usr/sbin/pgbouncer".into())],
            // A Linux distribution's Python is optimised, and starts faster than one that a version manager
            // has compiled.
            "python3" if cfg!(target_os = "linux") => [Some("/usr/bin/python3".into()), in_path],
            _ => [in_path, None],
        };
        places.into_iter().flatten().collect()
    }

    /// Returns the version of the program at `path`, caching the result.
    fn version_of(self, path: &PathBuf) -> Option<Version> {
        static KNOWN: Mutex<BTreeMap<PathBuf, Option<Version>>> = Mutex::new(BTreeMap::new());
        *KNOWN.lock().entry(path.clone()).or_insert_with(|| {
            let output = blocking_command(path).arg(self.argument).output().ok()?;
            output.status.success().then(|| version_in(&String::from_utf8_lossy(&output.stdout)))?
        })
    }
}

/// Returns the first version in a text such as `Redis server v=7.0.15 sha=00000000:0`.
fn version_in(text: &str) -> Option<Version> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.').find_map(|word| {
        let mut numbers = word.split('.').map(str::parse);
        Some([numbers.next()?.ok()?, numbers.next()?.ok()?])
    })
}

/// Returns the Python interpreter itself, because the wrapper of a version manager would take most of a
/// test's time. If there is none, reports the test as skipped.
pub fn python() -> Option<PathBuf> {
    static INTERPRETER: std::sync::OnceLock<PathBuf> = std::sync::OnceLock::new();
    let python = Tool::PYTHON.find()?;
    let ask = || {
        let output = blocking_command(python).args(["-c", "import sys; print(sys.executable)"]).output();
        String::from_utf8_lossy(&output.expect("Python runs").stdout).trim().into()
    };
    Some(INTERPRETER.get_or_init(ask).clone())
}
