//! Runs the scripts in `scripts/`, and compares the results with the recorded ones.
//!
//! In a script, a line with `>` is a command and a line with `#` is a comment. The indented lines are the
//! recorded results: the reply (`->`) and the events (`*`). To record them again, run the tests with
//! `UPDATE_SCRIPTS=1`, then review the diff. A leading number is the cluster time in milliseconds, and the
//! one after `acquires`, `abandons` or `releases` is an acquire id:
//!
//! ```text
//! > 0 ana opens, ttl 5000
//! > 10 ana acquires 1: event/rock, event/jazz            (waits up to 30000 ms)
//! > 10 ana acquires 1: event/rock; waits 500 by node 2   (or `waits 0`; the default is node 1)
//! > 20 node 2 abandons 1 of ana
//! > 30 ana releases 1
//! > 40 ana keeps alive                                   (or: ana keeps alive, acknowledges 3)
//! > 50 ana closes
//! > 60 admin breaks event/rock, token 1
//! > 65 admin raises tokens to 100
//! > 70 time passes                                       (the command `Expire`)
//! > restart                                              (restores a snapshot)
//! > show                                                 (prints the state)
//! ```

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use lock_core::*;

const DEFAULT_WAIT_MS: u64 = 30_000;
const DEFAULT_NODE: u64 = 1;

/// Defines one test per script, and lists their names in `SCRIPTS`.
macro_rules! scripts {
    ($($name:ident),* $(,)?) => {
        const SCRIPTS: &[&str] = &[$(stringify!($name)),*];
        $(#[test] fn $name() { check_script(stringify!($name)); })*
    };
}

scripts! {
    a_broken_lock_goes_to_the_next_waiter,
    a_closed_session_releases_everything,
    a_late_copy_of_a_request_changes_nothing,
    a_free_lock_uses_no_memory,
    a_keep_alive_before_expire_saves_the_session,
    a_break_needs_the_current_token,
    a_release_before_its_acquire_closes_the_id,
    a_released_id_stays_released,
    a_repeated_open_only_extends_the_session,
    a_waiter_that_timed_out_leaves_the_queue,
    a_waiter_whose_session_expired_gets_no_lock,
    an_abandon_keeps_a_lock_that_was_granted_over_another_node,
    an_acknowledged_response_is_forgotten,
    an_id_without_a_response_cannot_be_acknowledged,
    an_acquire_without_wait_respects_the_queue,
    an_id_belongs_to_one_set_of_names,
    names_in_opposite_order_do_not_deadlock,
    expired_waiters_are_skipped,
    a_waiter_that_timed_out_gets_no_lock,
    locks_are_not_reentrant,
    a_deadline_includes_its_last_millisecond,
    a_release_grants_the_lock_to_the_first_waiter,
    the_same_id_gets_the_same_response,
    time_never_goes_back,
    tokens_grow_after_a_restart,
    tokens_can_be_raised_after_a_loss,
    two_names_are_granted_together_or_not_at_all,
}

#[test]
fn every_script_has_a_test() {
    let mut files: Vec<String> = std::fs::read_dir(scripts_dir())
        .unwrap()
        .map(|entry| entry.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned())
        .collect();
    files.sort();
    let mut tested = SCRIPTS.to_vec();
    tested.sort();
    assert_eq!(files, tested);
}

fn scripts_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/scripts")
}

fn check_script(name: &str) {
    let path = scripts_dir().join(name).with_extension("txt");
    let recorded = std::fs::read_to_string(&path).unwrap();
    let actual = Runner::default().run(&recorded);

    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        std::fs::write(&path, actual).unwrap();
        return;
    }
    assert_eq!(actual, recorded, "{} produced different results:\n{actual}", path.display());
}

/// Interprets one script.
#[derive(Default)]
struct Runner {
    state: LockState,
    client_names: BTreeMap<SessionId, String>,
    /// The script's lines so far, each command followed by its actual results.
    trace: String,
}

impl Runner {
    /// Runs a script, and returns it with the actual results in place of the recorded ones.
    fn run(mut self, script: &str) -> String {
        for line in script.lines() {
            if line.starts_with("    ") {
                continue; // a recorded result
            }
            writeln!(self.trace, "{line}").unwrap();
            if let Some(action) = line.strip_prefix("> ") {
                self.run_line(action);
            }
        }
        self.trace
    }

    fn run_line(&mut self, action: &str) {
        match action {
            "restart" => {
                let bytes = postcard::to_vec(&self.state.snapshot()).unwrap();
                self.state = LockState::restore(postcard::from_bytes(&bytes).unwrap()).unwrap();
            }
            "show" => self.show(),
            _ => {
                let (at, command) = action.split_once(' ').unwrap();
                let command = self.parse(command);
                let applied = self.state.apply(ClusterTime::from_ms(at.parse().unwrap()), command);
                self.state.check_invariants();

                let reply = self.format_reply(&applied.reply);
                self.print(&format!("-> {reply}"));
                for event in &applied.events {
                    let event = self.format_event(event);
                    self.print(&format!("*  {event}"));
                }
            }
        }
    }

    /// Parses a command without its timestamp.
    fn parse(&mut self, text: &str) -> Command {
        let words: Vec<&str> = text.split([' ', ',', ':', ';']).filter(|word| !word.is_empty()).collect();
        let number = |word: &str| word.parse::<u64>().unwrap();
        let number_after = |keyword: &str| {
            let position = words.iter().position(|word| *word == keyword)?;
            Some(number(words[position + 1]))
        };

        match words[..] {
            [client, "opens", ..] => Command::OpenSession {
                session_id: self.session(client),
                ttl: TtlMs::new(number_after("ttl").unwrap()).unwrap(),
                label: Label::parse(client).unwrap(),
            },
            [client, "keeps", "alive", ..] => Command::KeepAlive {
                session_id: self.session(client),
                acknowledged: number_after("acknowledges").map(AcquireId::new),
            },
            [client, "closes"] => Command::CloseSession { session_id: self.session(client) },
            [client, "acquires", id, ref rest @ ..] => {
                let names = rest.iter().take_while(|word| !["waits", "by"].contains(word));
                Command::Acquire {
                    session_id: self.session(client),
                    acquire_id: AcquireId::new(number(id)),
                    names: LockNames::parse(&names.collect::<Vec<_>>()).unwrap(),
                    wait: WaitMs::new(number_after("waits").unwrap_or(DEFAULT_WAIT_MS)).unwrap(),
                    delivery: Delivery::new(number_after("node").unwrap_or(DEFAULT_NODE)),
                }
            }
            ["node", node, "abandons", id, "of", client] => Command::Abandon {
                session_id: self.session(client),
                acquire_id: AcquireId::new(number(id)),
                delivery: Delivery::new(number(node)),
            },
            [client, "releases", id] => {
                Command::Release { session_id: self.session(client), acquire_id: AcquireId::new(number(id)) }
            }
            ["admin", "breaks", name, ..] => Command::Break {
                name: LockName::parse(name).unwrap(),
                fencing_token: FencingToken::new(number_after("token").unwrap()),
            },
            ["time", "passes"] => Command::Expire,
            ["admin", "raises", "tokens", "to", floor] => {
                Command::RaiseTokenFloor { floor: FencingToken::new(number(floor)) }
            }
            _ => panic!("unknown command `{text}`"),
        }
    }

    /// Derives a session id from the client's name, and remembers the name for the trace.
    fn session(&mut self, client: &str) -> SessionId {
        let letters = client.bytes().fold(0, |id: u128, byte| (id << 8) | u128::from(byte));
        let id = SessionId::new(uuid::Uuid::from_u128(letters));
        self.client_names.insert(id, client.to_owned());
        id
    }

    fn format_reply(&self, reply: &Reply) -> String {
        match reply {
            Reply::SessionOpened { ttl, created: true } => format!("opened, ttl {}", ttl.get()),
            Reply::SessionOpened { ttl, created: false } => format!("was open already, ttl {}", ttl.get()),
            Reply::KeptAlive { ttl, broken } if broken.is_empty() => format!("alive for {}", ttl.get()),
            Reply::KeptAlive { ttl, broken } => {
                let broken: Vec<String> = broken.iter().map(AcquireId::to_string).collect();
                format!("alive for {}, but broken: {}", ttl.get(), broken.join(", "))
            }
            Reply::SessionClosed => "closed".into(),
            Reply::Acquire(response) => format_response(response),
            Reply::Released => "released".into(),
            Reply::Broken { session_id, acquire_id, names } => {
                format!("broken: {names} of {}/{acquire_id}", self.client_names[session_id])
            }
            Reply::Expired { sessions, waits } => format!("expired: {sessions} sessions, {waits} waits"),
            Reply::TokenFloor { floor } => format!("the next token is higher than {floor}"),
            Reply::Rejected(rejection) => format!("refused: {rejection}"),
        }
    }

    fn format_event(&self, event: &Event) -> String {
        let request = |session: &SessionId, id: &AcquireId| format!("{}/{id}", self.client_names[session]);
        match event {
            Event::Granted { session_id, acquire_id, fencing_token, names } => {
                format!("{} holds {names} under token {fencing_token}", request(session_id, acquire_id))
            }
            Event::Released { session_id, acquire_id, names, reason, .. } => {
                format!("{} no longer holds {names}: {reason:?}", request(session_id, acquire_id))
            }
            Event::WaitEnded { session_id, acquire_id, names, reason } => {
                format!("{} no longer waits for {names}: {reason:?}", request(session_id, acquire_id))
            }
        }
    }

    fn show(&mut self) {
        let Counts { sessions, locks, holders, waiters, acquisitions } = self.state.counts();
        self.print(&format!("at {}, last token {}", self.state.now(), self.state.last_token()));
        self.print(&format!(
            "{sessions} sessions, {locks} locks, {holders} holders, {waiters} waiters, {acquisitions} \
             remembered"
        ));
        if let Some(deadline) = self.state.next_deadline() {
            self.print(&format!("next deadline: {deadline}"));
        }

        for lock in self.state.locks("", usize::MAX) {
            let holder = lock.holder.map_or("no holder yet".into(), |holder| {
                let HolderView { label, acquire_id, fencing_token, held_ms, .. } = holder;
                format!("held by {label}/{acquire_id} under token {fencing_token} for {held_ms} ms")
            });
            let waiters =
                lock.waiters.iter().map(|waiter| format!(", then {}/{}", waiter.label, waiter.acquire_id));
            self.print(&format!("{}: {holder}{}", lock.name, waiters.collect::<String>()));
        }
    }

    /// Appends a result line to the trace.
    fn print(&mut self, text: &str) {
        writeln!(self.trace, "    {text}").unwrap();
    }
}

fn format_response(response: &AcquireStatus) -> String {
    match response {
        AcquireStatus::Granted { fencing_token, names } => format!("granted: {names}, token {fencing_token}"),
        AcquireStatus::Queued => "queued".into(),
        AcquireStatus::Ended(EndReason::Held) => "not free".into(),
        AcquireStatus::Ended(EndReason::TimedOut) => "timed out".into(),
        AcquireStatus::Ended(EndReason::Abandoned) => "abandoned".into(),
        AcquireStatus::Ended(EndReason::Released) => "released".into(),
        AcquireStatus::Ended(EndReason::Broken) => "broken".into(),
        AcquireStatus::Ended(reason) => format!("{reason:?}"),
    }
}
