//! [`Session`]: virtual users (VUs) that Rust code drives, in place of a script's scenarios.
//!
//! Their requests take the same path as a script's: through goose, with cookies, redirects and meeting
//! points. A VU is a thread, and has a JavaScript engine only if the session has a [`StepScript`].

mod outgoing;
mod steps;
mod user;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use clap::{CommandFactory as _, FromArgMatches as _};
use serde_json::json;

pub use self::outgoing::{Cookies, Outgoing};
pub use self::steps::{Argument, Returned, StepScript};
pub use self::user::{Overlap, Pending, User};
use crate::args::RunArgs;
use crate::failure::{Exit, Failure};
use crate::field::{Field, Origins};
pub use crate::http::Exchange;
use crate::load::Load;
use crate::options::Options;
use crate::test::{self, Test};
pub use crate::transfer::Received;
use crate::{attack, monitor};

/// How long a meeting point waits for a VU, and how long a step may compute. Logging in all VUs can be slow,
/// because of password hashing.
const PATIENCE: Duration = Duration::from_secs(120);

/// The settings of one run of goose. No variable or configuration file of k6 affects it.
#[derive(Clone)]
pub struct Session {
    /// The most VUs that [`User::together`] will start.
    pub users: usize,
    /// Whether to skip TLS certificate verification.
    pub accepts_any_certificate: bool,
    /// The script that each VU loads.
    pub script: Option<StepScript>,
}

impl Session {
    /// Runs `work` as VU 0, and blocks until it has ended. Once `interrupted` is set, each wait of a VU
    /// fails.
    ///
    /// # Errors
    /// The script cannot be loaded or has stopped the test, or the session was interrupted.
    pub fn run<T: Send + 'static>(
        self,
        interrupted: &AtomicBool,
        work: impl FnOnce(&User) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let mut test = Test::new(self.args()?, None);
        test.logs_failures = false;
        test.sources.supplied = self.script.as_ref().map(|script| script.module);
        let test = Arc::new(test);

        let thread = test.spawn(move |test| {
            User::run(test, self.script.as_ref(), 0, |user| {
                let goose = self.start(test)?;
                let result = work(user);
                test.users().end();
                test::join(goose)?;
                test.check_not_stopped().map(|()| result)
            })
        })?;
        monitor::watch(&test, interrupted, || thread.is_finished());
        test::join(thread)
    }

    fn args(&self) -> Result<RunArgs, Failure> {
        let command = RunArgs::command().mut_args(|arg| arg.env(None));
        #[expect(clippy::disallowed_methods, reason = "these flags read no variable")]
        let matches = command.try_get_matches_from(["session", "--quiet", "session"]);
        let mut args =
            matches.and_then(|it| RunArgs::from_arg_matches(&it)).map_err(|it| Exit::Other.because(it))?;
        args.include_system_env_vars = false;
        args.together_limit = PATIENCE;
        args.busy_limit = PATIENCE;
        if let Some(script) = &self.script {
            args.script.clone_from(&script.path);
            args.env.clone_from(&script.env);
        }
        Ok(args)
    }

    /// Sets what the life cycle sets for a script, and starts goose.
    fn start(&self, test: &Arc<Test>) -> Result<test::Worker, Failure> {
        // An open connection would block a server with one thread. And a request is silently repeated if a
        // reused connection is closed.
        let options =
            json!({ "noConnectionReuse": true, "insecureSkipTLSVerify": self.accepts_any_certificate });
        let origins = Origins::new();
        let root = Field::root(options, &origins, &test.sources, &|_| {});
        let options = Options::read(root, &["default".to_owned()], &test.args, &mut test.metrics.lock())?;
        let options = test.options.get_or_init(|| options);

        let (users, goose) = attack::start_goose(test, self.users.max(1))?;
        test.users.get_or_init(|| users);
        test.start.get_or_init(Instant::now);
        test.load.get_or_init(|| Load::new(&options.scenarios, None));
        Ok(goose)
    }
}
