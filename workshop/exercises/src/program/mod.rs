//! Runs one *copy* (process) of the learner's program, and holds each of its calls until the judge replies.
//!
//! Each copy gets its own HTTP server. A program can call it directly, or through our *helper* library
//! (`shop.py`, `shop.mjs` or `shop.rs`), which also provides a virtual clock.

pub(crate) mod clock;
pub(crate) mod http;
mod loop_skipper;
pub(crate) mod orphans;
pub(crate) mod process;
mod renaming;
pub(crate) mod sleeps;

use std::ffi::OsString;
use std::io;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::model::CopyId;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next, Reply};
use crate::model::world::World;
use clock::StartTime;
use http::{BadCall, Caller, PendingCall, Server, TimedReply};
use loop_skipper::LoopSkipper;
use process::Process;
use renaming::Renaming;
use sleeps::{SleepLengths, Sleeps};

/// How long to wait for a concurrent second call after a copy has diverged from an earlier run.
const SECOND_CALL_WAIT: Duration = Duration::from_millis(500);
/// A week. Uncapped exponential backoff overflows some time after sleeping this long.
const OVERFLOW_SLEPT_MS: u64 = 7 * 86_400_000;

/// The shortest gap between a reply and the next call that counts as a real sleep. The helper measures it,
/// because on a busy machine the judge itself can be late in every iteration.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Like [`PAUSE_MIN`], but measured by the judge, for a program without a helper. It is longer because the
/// program may start a process, such as curl, for each call.
const PAUSE_WITHOUT_HELPER_MIN: Duration = Duration::from_millis(40);

/// The command that starts the learner's program.
#[derive(Clone)]
pub(crate) struct Program {
    pub(crate) name: OsString,
    pub(crate) args: Vec<OsString>,
    /// How long a copy may take until its next call or its end.
    pub(crate) timeout: Duration,
    /// A hash of the source files' state, recomputed for each verdict.
    pub(crate) sources_stamp: u64,
}

impl Program {
    /// Returns how long the judge follows one loop in real time.
    pub(crate) fn loop_timeout(&self) -> Duration {
        self.timeout * 3
    }

    /// Runs the command without a shop. Returns what it has printed, if it succeeds in time.
    pub(crate) async fn output(&self) -> Option<String> {
        let mut process = Process::start(self, &[]).ok()?;
        tokio::time::timeout(self.timeout, process.wait()).await.ok()?.ok()?;
        Some(process.output_tail())
    }
}

/// What a copy did that makes a verdict impossible.
pub(crate) enum RunError {
    Crashed(ExitStatus),
    /// It neither made a call nor exited within [`Program::timeout`].
    Hung,
    /// It printed more than [`process::OUTPUT_BYTES_MAX`].
    TooMuchOutput,
    /// It made or repeated more calls than the judge follows.
    Endless,
    /// Its loop has used up [`Program::loop_timeout`].
    LoopTimeout,
    /// Its loop slept in real time and outlasted the judge's attempts, so it may have a wall-clock deadline.
    RealTimeSleeps,
    /// Its loop ends, but the judge cannot shorten it for the search.
    LongLoop,
    /// It closed the connection before the reply.
    Disconnected,
    /// It sent a call before it had the reply to the one before.
    ConcurrentCalls,
    /// It sent an invalid request.
    BadCall {
        request: String,
        reason: BadCall,
        caller: Option<Box<Caller>>,
    },
    /// It acted differently than in an earlier run with the same replies.
    Nondeterministic {
        before: Box<Next>,
        now: Box<Next>,
    },
    Io(io::Error),
}

/// A running copy of the program. Dropping it kills its processes.
pub(crate) struct RunningCopy {
    pub(crate) who: CopyId,
    process: Process,
    server: Server,
    timeout: Duration,
    renaming: Renaming,
    /// The copy's pending call or exit, before renaming.
    next: Option<Next>,
    /// Sends the reply to the pending call.
    reply_to: Option<oneshot::Sender<TimedReply>>,
    start_time: StartTime,
    loop_skipper: LoopSkipper,
    /// The sum of the copy's sleeps, if it uses the virtual clock.
    slept_ms: Option<u64>,
    /// Whether the latest call came through our helper.
    has_helper: bool,
    replied_at: Instant,
    /// The real time between the latest call and the reply before it.
    pause: Duration,
    /// The keys and lock names that may contain a wall-clock timestamp.
    pub(crate) timed_names: Vec<Name>,
}

impl RunningCopy {
    /// Starts a server, and a process whose environment variables say what to buy and where.
    pub(crate) async fn start(
        program: &Program,
        world: World,
        who: CopyId,
        start_time: StartTime,
        skipped_iterations: usize,
        lengths: SleepLengths,
    ) -> io::Result<Self> {
        let identity = (who, world.buyer(who), world.purchase(who), world.cart(who));
        let server = Server::start(world.goal, Sleeps::new(lengths, identity)).await?;

        let variables = [
            ("SHOP_URL", server.url.as_str()),
            ("BUYER", ["ana", "ben"][world.buyer(who)]),
            ("PURCHASE", ["purchase-1", "purchase-2"][world.purchase(who)]),
            ("EVENTS", &world.cart(who).join(" ")),
            ("SHOP_CLOCK_MS", &start_time.unix_ms().to_string()),
            // With the same seed, both copies would make the same random key.
            ("SHOP_SEED", ["1234567", "7654321"][who]),
        ];
        let process = Process::start(program, &variables)?;
        Ok(Self {
            who,
            process,
            server,
            timeout: program.timeout,
            renaming: Renaming::default(),
            next: None,
            reply_to: None,
            start_time,
            loop_skipper: LoopSkipper::new(skipped_iterations),
            slept_ms: None,
            has_helper: false,
            replied_at: Instant::now(),
            pause: Duration::ZERO,
            timed_names: Vec::new(),
        })
    }

    /// Waits for the copy's next call or exit. Returns the same call until it gets a response.
    pub(crate) async fn next(&mut self) -> Result<Next, RunError> {
        let next = self.receive().await?;
        Ok(self.renaming.apply(next))
    }

    /// Checks that the copy does what it did in an earlier run, apart from random names.
    pub(crate) async fn expect(&mut self, before: &Next, known: &Behaviour) -> Result<(), RunError> {
        let now = self.receive().await?;
        if self.renaming.unify(&now, before, known) {
            return Ok(());
        }
        // Concurrent calls arrive in random order, so report those rather than nondeterminism.
        self.delay_reply(SECOND_CALL_WAIT).await?;
        Err(RunError::Nondeterministic { before: Box::new(before.clone()), now: Box::new(now) })
    }

    /// Delays the reply to a call, and checks that the copy waits for it.
    pub(crate) async fn delay_reply(&mut self, delay: Duration) -> Result<(), RunError> {
        let Some(reply_to) = &self.reply_to else { return Ok(()) };
        match tokio::time::timeout(delay, self.server.calls.recv()).await {
            Ok(_) if reply_to.is_closed() => Err(RunError::Disconnected),
            Ok(_) => Err(RunError::ConcurrentCalls),
            Err(_elapsed) => Ok(()),
        }
    }

    /// Replies to the pending call. Panics if there is none.
    pub(crate) fn send_reply(&mut self, reply: Reply) -> Result<(), RunError> {
        let (Some(Next::Call(call)), Some(reply_to)) = (self.next.take(), self.reply_to.take()) else {
            unreachable!("only a call gets a response")
        };

        let has_second_call = !self.server.calls.is_empty();
        self.replied_at = Instant::now();
        let elapsed_ms = self.loop_skipper.add(call, reply, self.pause);
        reply_to.send(TimedReply { reply, elapsed_ms }).map_err(|_| RunError::Disconnected)?;
        if has_second_call { Err(RunError::ConcurrentCalls) } else { Ok(()) }
    }

    /// Repeats a loop's latest iteration up to `iterations` times. Returns the count at which the loop ended,
    /// or `None` if it did not.
    pub(crate) async fn keep_polling(&mut self, iterations: usize) -> Result<Option<usize>, RunError> {
        if !self.loop_skipper.skip(iterations) {
            return Err(RunError::Endless);
        }
        match self.receive().await {
            Err(RunError::Crashed(_)) if self.backoff_may_have_overflowed() => Ok(None),
            Ok(_) if self.loop_skipper.skipped() == iterations && self.sleeps_in_real_time() => {
                Err(RunError::RealTimeSleeps)
            }
            Ok(_) | Err(RunError::LongLoop | RunError::Crashed(_)) => {
                let skipped = self.loop_skipper.skipped();
                if skipped < iterations { Ok(Some(skipped)) } else { Ok(None) }
            }
            Err(cause) => Err(cause),
        }
    }

    pub(crate) fn uses_virtual_clock(&self) -> bool {
        self.slept_ms.is_some()
    }

    /// Returns whether every recent loop iteration included a real sleep. A busy machine delays only some.
    pub(crate) fn sleeps_in_real_time(&self) -> bool {
        let pause_min = if self.has_helper { PAUSE_MIN } else { PAUSE_WITHOUT_HELPER_MIN };
        self.loop_skipper.shortest_pause() >= pause_min
    }

    /// Returns whether the copy slept for so long that a crash may be just a backoff overflow.
    pub(crate) fn backoff_may_have_overflowed(&self) -> bool {
        self.slept_ms.is_some_and(|slept_ms| slept_ms > OVERFLOW_SLEPT_MS)
    }

    pub(crate) fn has_skipped_iterations(&self) -> bool {
        self.loop_skipper.skipped() > 0
    }

    /// Returns the names from earlier runs that differ in this run, and those that the judge rewrote.
    pub(crate) fn random_names(&self) -> impl Iterator<Item = Name> {
        let rewritten = self.timed_names.iter().flat_map(|name| [name.clone(), clock::later_name(name)]);
        self.renaming.changed().chain(rewritten)
    }

    /// Returns the last lines that the copy has printed.
    pub(crate) fn output(&mut self) -> String {
        self.process.output_tail()
    }

    /// Waits for the next call or exit that the search must see. Calls in skipped iterations get their
    /// replies here.
    async fn receive(&mut self) -> Result<Next, RunError> {
        loop {
            let next = self.receive_one().await?;
            match self.loop_skipper.reply_to(&next)? {
                Some(reply) => self.send_reply(reply)?,
                None => return Ok(next),
            }
        }
    }

    /// Returns the pending call or exit, waiting for one if necessary.
    async fn receive_one(&mut self) -> Result<Next, RunError> {
        if let Some(next) = &self.next {
            return Ok(next.clone());
        }

        let next = tokio::select! {
            biased;
            Some(PendingCall { call, slept_ms, paused_ms, reply_to }) = self.server.calls.recv() => {
                self.reply_to = Some(reply_to);
                self.slept_ms = slept_ms;
                self.has_helper = paused_ms.is_some();
                self.pause = paused_ms.map_or(self.replied_at.elapsed(), Duration::from_millis);
                Next::Call(self.rewrite_timed_names(call?))
            }
            exit = self.process.wait() => exit.map(|()| Next::End)?,
            () = tokio::time::sleep(self.timeout) => return Err(RunError::Hung),
        };
        Ok(self.next.insert(next).clone())
    }

    /// Simulates a later start for a copy on the real clock, by rewriting names that may contain a timestamp.
    fn rewrite_timed_names(&mut self, mut call: Call) -> Call {
        for name in call.names_mut() {
            let is_timed = self.start_time == StartTime::Later
                && !self.uses_virtual_clock()
                && clock::may_contain_time(name);
            // Once rewritten, a name is always rewritten: a Rust program can switch to the virtual clock
            // between `lock` and `unlock`.
            if is_timed || self.timed_names.contains(name) {
                let original = std::mem::replace(name, clock::later_name(name));
                self.timed_names.push(original);
            }
        }
        call
    }
}
