//! Runs one copy of the learner's program, and holds each of its calls until the judge answers it.

pub(crate) mod http;
pub(crate) mod orphans;
pub(crate) mod process;
mod renaming;

use std::ffi::OsString;
use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::model::Who;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Name, Next, Reply};
use crate::model::world::World;
use http::{BadCall, Server};
use process::Process;
use renaming::Renaming;

/// How long a copy that acts differently gets to send a second call, which would explain the difference.
const SECOND_CALL_WAIT: Duration = Duration::from_millis(500);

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

/// What a copy did that makes a verdict impossible.
pub(crate) enum Problem {
    Crashed(ExitStatus),
    Silent,
    Flood,
    Endless,
    /// It closed the connection before the reply.
    Disconnected,
    /// It sent a call before it had the reply to the one before.
    TwoCalls,
    BadCall {
        request: String,
        reason: BadCall,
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
    reply_to: Option<oneshot::Sender<Reply>>,
}

impl Running {
    pub(crate) async fn start(program: &Program, world: World, who: Who) -> io::Result<Self> {
        let server = Server::start(world.goal).await?;
        let variables = [
            ("SHOP_URL", server.url.as_str()),
            ("BUYER", ["ana", "ben"][world.buyer(who)]),
            ("PURCHASE", ["purchase-1", "purchase-2"][world.purchase(who)]),
            ("EVENTS", &world.cart(who).join(" ")),
        ];
        let process = Process::start(program, &variables)?;
        let renaming = Renaming::default();
        Ok(Self { who, process, server, timeout: program.timeout, renaming, next: None, reply_to: None })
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
        self.next = None;
        let reply_to = self.reply_to.take().expect("only a call is answered");
        let has_second_call = !self.server.calls.is_empty();
        reply_to.send(reply).map_err(|_| Problem::Disconnected)?;
        if has_second_call { Err(Problem::TwoCalls) } else { Ok(()) }
    }

    /// Returns the names of earlier runs for which this run has chosen others.
    pub(crate) fn random_names(&self) -> impl Iterator<Item = Name> {
        self.renaming.changed()
    }

    pub(crate) fn output(&mut self) -> String {
        self.process.end_of_output()
    }

    async fn receive(&mut self) -> Result<Next, Problem> {
        if let Some(next) = &self.next {
            return Ok(next.clone());
        }
        let next = tokio::select! {
            biased;
            Some((call, reply_to)) = self.server.calls.recv() => {
                self.reply_to = Some(reply_to);
                Next::Call(call?)
            }
            ended = self.process.wait() => ended.map(|()| Next::End)?,
            () = tokio::time::sleep(self.timeout) => return Err(Problem::Silent),
        };
        Ok(self.next.insert(next).clone())
    }
}
