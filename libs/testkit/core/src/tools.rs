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
    /// The argument that makes the program print its version.
    version_arg: &'static str,
    oldest_accepted: Version,
    newest_accepted: Option<Version>,
    install_hint: &'static str,
}

/// A major and a minor version number.
type Version = [u32; 2];

#[allow(missing_docs, reason = "the names say everything")]
impl Tool {
    pub const BASH: Self = Self::new("bash", "--version", [3, 2], "apt-get install bash");
    pub const CONSUL: Self =
        Self::new("consul", "version", [1, 8], "see https://developer.hashicorp.com/consul/install");
    /// 7.76 added `--fail-with-body`.
    pub const CURL: Self = Self::new("curl", "--version", [7, 76], "apt-get install curl");
    pub const ETCD: Self = Self::new("etcd", "--version", [3, 5], "see https://etcd.io/docs/latest/install/");
    /// Our k6 script runner mimics k6 1.2, so a newer k6 is unsuitable, too.
    pub const K6: Self = Self {
        newest_accepted: Some([1, 2]),
        ..Self::new("k6", "version", [1, 2], "see https://grafana.com/docs/k6/latest/set-up/install-k6/")
    };
    pub const NODE: Self = Self::new("node", "--version", [26, 0], "see https://nodejs.org");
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
        version_arg: &'static str,
        oldest: Version,
        install_hint: &'static str,
    ) -> Self {
        Self { program, version_arg, oldest_accepted: oldest, newest_accepted: None, install_hint }
    }

    /// Returns the same tool, for a test that needs this version or a newer one.
    #[must_use]
    pub const fn since(self, oldest: Version) -> Self {
        Self { oldest_accepted: oldest, ..self }
    }

    /// Returns the path of the program. If it is missing or its version is unsuitable, reports the test as
    /// [skipped](skip()).
    pub fn find(self) -> Option<PathBuf> {
        self.choose(self.candidate_paths()).inspect_err(|requirement| skip(requirement)).ok()
    }

    /// Returns the first of the `candidates` that exists and has a suitable version.
    ///
    /// # Errors
    /// If none is suitable. The message names the required version, what was found, and how to install it.
    pub fn choose(self, candidates: impl IntoIterator<Item = PathBuf>) -> Result<PathBuf, String> {
        let mut first_rejection = None;
        for path in candidates.into_iter().filter(|path| path.is_file()) {
            let reason = match self.version_of(&path) {
                Some(version) if self.accepts(version) => return Ok(path),
                Some([major, minor]) => format!("has version {major}.{minor}"),
                None => "does not print its version if only PATH is set".to_owned(),
            };
            first_rejection.get_or_insert(format!("{} {reason}", path.display()));
        }

        let Self { program, oldest_accepted: [major, minor], install_hint, .. } = self;
        let or_newer = if self.newest_accepted.is_none() { " or newer" } else { "" };
        let reason = first_rejection.as_deref().unwrap_or("it is not installed");
        Err(format!("{program} {major}.{minor}{or_newer} ({reason}); {install_hint}"))
    }

    fn accepts(self, version: Version) -> bool {
        version >= self.oldest_accepted && self.newest_accepted.is_none_or(|newest| version <= newest)
    }

    /// Returns where the program may be installed, in order of preference.
    fn candidate_paths(self) -> Vec<PathBuf> {
        // Only the first match in `PATH` counts, because tests also start servers and Node by name.
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let in_path = std::env::split_paths(&search_path)
            .map(|folder| folder.join(self.program))
            .find(|file| file.is_file());

        let candidates = match self.program {
            "postgres" => [kit_host::installed_postgres().map(|bin| bin.join("postgres")), None],
            // The `PATH` of an ordinary user lacks this folder on Debian.
            "pgbouncer" => [in_path, Some("/usr/sbin/pgbouncer".into())],
            // A Linux distribution's Python is optimised, and starts faster than one that a version manager
            // has compiled.
            "python3" if cfg!(target_os = "linux") => [Some("/usr/bin/python3".into()), in_path],
            _ => [in_path, None],
        };
        candidates.into_iter().flatten().collect()
    }

    /// Returns the version of the program at `path`, caching the result.
    fn version_of(self, path: &PathBuf) -> Option<Version> {
        static CACHE: Mutex<BTreeMap<PathBuf, Option<Version>>> = Mutex::new(BTreeMap::new());
        *CACHE.lock().entry(path.clone()).or_insert_with(|| {
            let output = blocking_command(path).arg(self.version_arg).output().ok()?;
            if !output.status.success() {
                return None;
            }
            parse_version(&String::from_utf8_lossy(&output.stdout))
        })
    }
}

/// Returns the first version in a text such as `Redis server v=7.0.15 sha=00000000:0`.
fn parse_version(text: &str) -> Option<Version> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.').find_map(|word| {
        let mut numbers = word.split('.').map(str::parse);
        let major = numbers.next()?.ok()?;
        let minor = numbers.next()?.ok()?;
        Some([major, minor])
    })
}

/// Returns the path of the real Python interpreter, bypassing a version manager's shim, which would take most
/// of a test's time. If Python is missing, reports the test as skipped.
pub fn python() -> Option<PathBuf> {
    static INTERPRETER: std::sync::OnceLock<PathBuf> = std::sync::OnceLock::new();
    let python = Tool::PYTHON.find()?;
    let query_interpreter = || {
        let output = blocking_command(python).args(["-c", "import sys; print(sys.executable)"]).output();
        String::from_utf8_lossy(&output.expect("Python runs").stdout).trim().into()
    };
    Some(INTERPRETER.get_or_init(query_interpreter).clone())
}
