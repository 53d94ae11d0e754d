//! Runs one copy of the learner's program, and holds each of its calls until the judge answers it.

pub(crate) mod clock;
pub(crate) mod http;
pub(crate) mod orphans;
pub(crate) mod process;
mod renaming;
pub(crate) mod sleeps;
mod turns;

use std::ffi::OsString;
use std::io;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::model::Who;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next, Reply};
use crate::model::world::World;
use clock::Moment;
use http::{BadCall, Caller, Held, Server};
use process::Process;
use renaming::Renaming;
use sleeps::{Lengths, Sleeps};
use turns::Turns;

/// How long a copy that acts differently gets to send a second call, which would explain the difference.
const SECOND_CALL_WAIT: Duration = Duration::from_millis(500);
/// A week. A pause that doubles without a cap overflows its number some time after this.
const OVERFLOW_SLEPT_MS: u64 = 7 * 86_400_000;

/// From this time between a reply and the next call, a copy counts as pausing. The helper measures it,
/// because on a busy machine the judge itself can be late in each turn.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The same without a helper, as the judge measures it. The program may start a process, such as curl, for
/// each call.
const PAUSE_WITHOUT_HELPER_MIN: Duration = Duration::from_millis(40);

/// The learner's command.
#[derive(Clone)]
pub(crate) struct Program {
    pub(crate) name: OsString,
    pub(crate) args: Vec<OsString>,
    /// How long a copy may take until its next call or its end.
    pub(crate) timeout: Duration,
    /// Stands for the state of the source files. It is set anew for each verdict.
    pub(crate) sources_stamp: u64,
}

impl Program {
    /// Returns how long the judge follows one loop in real time.
    pub(crate) fn patience(&self) -> Duration {
        self.timeout * 3
    }

    /// Runs the command without a shop. Returns what it has printed, if it succeeds in time.
    pub(crate) async fn output(&self) -> Option<String> {
        let mut process = Process::start(self, &[]).ok()?;
        tokio::time::timeout(self.timeout, process.wait()).await.ok()?.ok()?;
        Some(process.end_of_output())
    }
}

/// What a copy did that makes a verdict impossible.
pub(crate) enum Problem {
    Crashed(ExitStatus),
    Silent,
    Flood,
    Endless,
    /// Its loop has used up [`Program::patience`].
    Slow,
    /// Its loop has outlasted the judge's tries with pauses in real time, so it may have a deadline on the
    /// real clock.
    Pauses,
    /// Its loop ends, but the judge cannot shorten it for the search.
    LongLoop,
    /// It closed the connection before the reply.
    Disconnected,
    /// It sent a call before it had the reply to the one before.
    TwoCalls,
    BadCall {
        request: String,
        reason: BadCall,
        caller: Option<Box<Caller>>,
    },
    Differs {
        before: Box<Next>,
        now: Box<Next>,
    },
    Io(io::Error),
}

/// A copy that runs. Dropping it ends its processes.
pub(crate) struct Running {
    pub(crate) who: Who,
    process: Process,
    server: Server,
    timeout: Duration,
    renaming: Renaming,
    /// What the copy has done since the last reply, with its own names.
    next: Option<Next>,
    reply_to: Option<oneshot::Sender<(Reply, u64)>>,
    moment: Moment,
    turns: Turns,
    slept_ms: Option<u64>,
    has_helper: bool,
    answered_at: Instant,
    /// The real time between the latest call and the reply before it.
    pause: Duration,
    /// The keys and lock names that may contain a time of the real clock.
    pub(crate) timed_names: Vec<Name>,
}

impl Running {
    pub(crate) async fn start(
        program: &Program,
        world: World,
        who: Who,
        moment: Moment,
        skipped_turns: usize,
        lengths: Lengths,
    ) -> io::Result<Self> {
        let copy = (who, world.buyer(who), world.purchase(who), world.cart(who));
        let server = Server::start(world.goal, Sleeps::new(lengths, copy)).await?;
        let variables = [
            ("SHOP_URL", server.url.as_str()),
            ("BUYER", ["ana", "ben"][world.buyer(who)]),
            ("PURCHASE", ["purchase-1", "purchase-2"][world.purchase(who)]),
            ("EVENTS", &world.cart(who).join(" ")),
            ("SHOP_CLOCK_MS", &moment.unix_ms().to_string()),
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
            moment,
            turns: Turns::skipping(skipped_turns),
            slept_ms: None,
            has_helper: false,
            answered_at: Instant::now(),
            pause: Duration::ZERO,
            timed_names: Vec::new(),
        })
    }

    /// Waits for the next call or the end. Returns the same until the call is answered.
    pub(crate) async fn next(&mut self) -> Result<Next, Problem> {
        let next = self.receive().await?;
        Ok(self.renaming.apply(next))
    }

    /// Checks that the copy does what it did in an earlier run, apart from random names.
    pub(crate) async fn expect(&mut self, before: &Next, known: &Behaviour) -> Result<(), Problem> {
        let now = self.receive().await?;
        if self.renaming.unify(&now, before, known) {
            return Ok(());
        }
        self.hold(SECOND_CALL_WAIT).await?;
        Err(Problem::Differs { before: Box::new(before.clone()), now: Box::new(now) })
    }

    /// Delays the reply to a call, and checks that the copy waits for it.
    pub(crate) async fn hold(&mut self, time: Duration) -> Result<(), Problem> {
        let Some(reply_to) = &self.reply_to else { return Ok(()) };
        match tokio::time::timeout(time, self.server.calls.recv()).await {
            Ok(_) if reply_to.is_closed() => Err(Problem::Disconnected),
            Ok(_) => Err(Problem::TwoCalls),
            Err(_elapsed) => Ok(()),
        }
    }

    pub(crate) fn answer(&mut self, reply: Reply) -> Result<(), Problem> {
        let (Some(Next::Call(call)), Some(reply_to)) = (self.next.take(), self.reply_to.take()) else {
            unreachable!("only a call is answered")
        };
        let has_second_call = !self.server.calls.is_empty();
        self.answered_at = Instant::now();
        let elapsed_ms = self.turns.add(call, reply, self.pause);
        reply_to.send((reply, elapsed_ms)).map_err(|_| Problem::Disconnected)?;
        if has_second_call { Err(Problem::TwoCalls) } else { Ok(()) }
    }

    /// Repeats the latest turn of a loop up to `turns` times. Returns after how many it ended, or `None` if
    /// it did not.
    pub(crate) async fn keep_waiting(&mut self, turns: usize) -> Result<Option<usize>, Problem> {
        if !self.turns.skip(turns) {
            return Err(Problem::Endless);
        }
        match self.receive().await {
            Err(Problem::Crashed(_)) if self.may_overflow() => Ok(None),
            Ok(_) if self.turns.skipped() == turns && self.pauses_in_real_time() => Err(Problem::Pauses),
            Ok(_) | Err(Problem::LongLoop | Problem::Crashed(_)) => {
                Ok(Some(self.turns.skipped()).filter(|&skipped| skipped < turns))
            }
            Err(problem) => Err(problem),
        }
    }

    pub(crate) fn uses_our_clock(&self) -> bool {
        self.slept_ms.is_some()
    }

    /// Returns whether even the quickest of the latest turns of its loop had a pause. A busy machine delays
    /// only some.
    pub(crate) fn pauses_in_real_time(&self) -> bool {
        self.turns.shortest_pause() >= if self.has_helper { PAUSE_MIN } else { PAUSE_WITHOUT_HELPER_MIN }
    }

    /// Returns whether the copy has slept for so long that a crash says nothing about its real use.
    pub(crate) fn may_overflow(&self) -> bool {
        self.slept_ms.is_some_and(|slept_ms| slept_ms > OVERFLOW_SLEPT_MS)
    }

    pub(crate) fn has_skipped_turns(&self) -> bool {
        self.turns.skipped() > 0
    }

    /// Returns the names of earlier runs for which this run has chosen others, and those that the judge has
    /// changed.
    pub(crate) fn random_names(&self) -> impl Iterator<Item = Name> {
        self.renaming
            .changed()
            .chain(self.timed_names.iter().flat_map(|name| [name.clone(), clock::later(name)]))
    }

    pub(crate) fn output(&mut self) -> String {
        self.process.end_of_output()
    }

    async fn receive(&mut self) -> Result<Next, Problem> {
        loop {
            let next = self.receive_one().await?;
            match self.turns.reply_to(&next)? {
                Some(reply) => self.answer(reply)?,
                None => return Ok(next),
            }
        }
    }

    async fn receive_one(&mut self) -> Result<Next, Problem> {
        if let Some(next) = &self.next {
            return Ok(next.clone());
        }
        let next = tokio::select! {
            biased;
            Some(Held { call, slept_ms, paused_ms, reply_to }) = self.server.calls.recv() => {
                self.reply_to = Some(reply_to);
                self.slept_ms = slept_ms;
                self.has_helper = paused_ms.is_some();
                self.pause = paused_ms.map_or(self.answered_at.elapsed(), Duration::from_millis);
                Next::Call(self.at_its_moment(call?))
            }
            ended = self.process.wait() => ended.map(|()| Next::End)?,
            () = tokio::time::sleep(self.timeout) => return Err(Problem::Silent),
        };
        Ok(self.next.insert(next).clone())
    }

    /// Gives a later copy that reads the real clock other names wherever they may contain a time.
    fn at_its_moment(&mut self, mut call: Call) -> Call {
        for name in call.names_mut() {
            let is_timed =
                self.moment == Moment::Later && !self.uses_our_clock() && clock::may_contain_time(name);
            // A program in Rust can begin to use our clock between `lock` and `unlock`.
            if is_timed || self.timed_names.contains(name) {
                self.timed_names.push(std::mem::replace(name, clock::later(name)));
            }
        }
        call
    }
}
