//! Runs two programs on PostgreSQL in every interleaving of their steps.
//!
//! A program calls [`Session::wait_until_scheduled`] before each step that the other can observe. A step
//! starts once the previous one has finished or is blocked on the other program's lock, so interleavings do
//! not depend on timing.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use sqlx::{AssertSqlSafe, Column as _, Connection as _, Row as _};
use sqlx_postgres::PgConnection;
use testkit::{DEADLINE, TestDb};
use tokio::sync::Notify;
use tokio::time::timeout;

/// After this time, PostgreSQL is asked whether a step waits for a lock.
const LOCK_CHECK_AFTER: Duration = Duration::from_millis(1);

/// The columns of a row that are not null, as text.
pub(super) type Row = BTreeMap<String, String>;

/// A database with a connection for each of the two programs, and one for an observer.
pub(super) struct Harness {
    observer: PgConnection,
    /// Each program's connection and backend process id.
    connections: [(PgConnection, i32); 2],
}

/// A depth-first search over interleavings. Each one lists which program runs whenever both can continue.
pub(super) struct Interleavings {
    /// The first choices of each interleaving that is still to be explored.
    prefixes: Vec<Vec<usize>>,
    /// The choices of the running interleaving: program 0 or 1.
    pub(super) current: Vec<usize>,
    /// A query for the content of the tables.
    dump_query: &'static str,
    /// Visited states (table contents and results so far), used to prune equivalent interleavings.
    visited: HashSet<String>,
}

impl Interleavings {
    pub(super) fn new(dump_query: &'static str) -> Self {
        Self { prefixes: vec![Vec::new()], current: Vec::new(), dump_query, visited: HashSet::new() }
    }

    /// Moves to the next interleaving. Returns `false` if none is left.
    pub(super) fn advance(&mut self) -> bool {
        let Some(prefix) = self.prefixes.pop() else { return false };
        self.current = prefix;
        true
    }

    /// Extends the current interleaving with program 0, and queues the alternative with program 1.
    fn branch(&mut self) {
        let mut alternative = self.current.clone();
        alternative.push(1);
        self.prefixes.push(alternative);
        self.current.push(0);
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    /// The program is running, or blocked on a database lock.
    #[default]
    InStep,
    /// The program waits to be scheduled.
    BeforeStep,
    Ended,
}

/// The state that one program shares with the scheduler.
#[derive(Default)]
struct Progress {
    phase: Cell<Phase>,
    /// Wakes the scheduler when the phase changes.
    has_changed: Notify,
    /// Wakes the program for its next step.
    may_continue: Notify,
    /// Everything passed to [`Session::record`] so far.
    results: RefCell<String>,
}

impl Progress {
    fn enter(&self, phase: Phase) {
        self.phase.set(phase);
        self.has_changed.notify_one();
    }
}

/// The connection of a program.
pub(super) struct Session<'a> {
    connection: &'a mut PgConnection,
    /// `None` if the program runs alone.
    progress: Option<&'a Progress>,
}

impl Session<'_> {
    /// Waits until this program may take its next step.
    pub(super) async fn wait_until_scheduled(&self) {
        self.record("step");
        if let Some(progress) = self.progress {
            progress.enter(Phase::BeforeStep);
            progress.may_continue.notified().await;
        }
    }

    /// Records a result that can affect the program's next steps, as part of its state.
    pub(super) fn record(&self, result: impl std::fmt::Debug) {
        if let Some(progress) = self.progress {
            progress.results.borrow_mut().push_str(&format!("{result:?} "));
        }
    }

    /// Returns the number of changed rows.
    pub(super) async fn write(&mut self, sql: &str) -> sqlx::Result<u64> {
        let done = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *self.connection).await;
        let rows = done.map(|done| done.rows_affected());
        self.record(rows.as_ref().ok());
        rows
    }

    pub(super) async fn read(&mut self, sql: &str) -> sqlx::Result<Vec<Row>> {
        let mut rows = Vec::new();
        for pg_row in sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut *self.connection).await? {
            let mut row = Row::new();
            for column in pg_row.columns() {
                let value: Option<String> = pg_row.try_get_unchecked(column.ordinal())?;
                if let Some(value) = value {
                    row.insert(column.name().to_owned(), value);
                }
            }
            // Skip the random ids, which would make every state look new.
            self.record(row.iter().filter(|(name, _)| *name != "id").collect::<Vec<_>>());
            rows.push(row);
        }
        Ok(rows)
    }
}

impl Harness {
    pub(super) async fn new(db: &TestDb) -> Self {
        db.administer(&["create database {db}"]).await;
        let connect = async || {
            let mut connection = PgConnection::connect(db.url()).await.unwrap();
            sqlx::raw_sql("set synchronous_commit = off; set jit = off")
                .execute(&mut connection)
                .await
                .unwrap();
            let pid = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
            (connection, pid)
        };
        let (observer, _) = connect().await;
        Self { observer, connections: [connect().await, connect().await] }
    }

    /// Returns an unscheduled session, for setup and checks.
    pub(super) fn solo_session(&mut self) -> Session<'_> {
        Session { connection: &mut self.observer, progress: None }
    }

    /// Runs programs 0 and 1 in the current interleaving, and queues those that branch off from it.
    pub(super) async fn run_interleaved<T>(
        &mut self,
        interleavings: &mut Interleavings,
        program: impl AsyncFn(usize, Session<'_>) -> T,
    ) -> [T; 2] {
        let progress: [Progress; 2] = Default::default();
        let run = async |side: usize, connection: &mut PgConnection| {
            let result = program(side, Session { connection, progress: Some(&progress[side]) }).await;
            progress[side].enter(Phase::Ended);
            result
        };
        let [(first, first_pid), (second, second_pid)] = &mut self.connections;
        let schedule = schedule(&mut self.observer, interleavings, &progress, [*first_pid, *second_pid]);
        let all = async { tokio::join!(run(0, first), run(1, second), schedule) };
        let (first, second, ()) = timeout(DEADLINE, all).await.expect("both programs end");
        [first, second]
    }
}

/// Schedules one step at a time until both programs have finished.
async fn schedule(
    observer: &mut PgConnection,
    interleavings: &mut Interleavings,
    progress: &[Progress; 2],
    pids: [i32; 2],
) {
    let mut choices_made = 0;
    let mut is_new_state = true;
    let mut next = 0;
    loop {
        // Wait for the latest step first, because finishing it can unblock the other program.
        for side in [next, 1 - next] {
            wait_until_step_ends_or_blocks(observer, &progress[side], pids[side]).await;
        }

        next = match [0, 1].map(|side| progress[side].phase.get()) {
            [Phase::Ended, Phase::Ended] => return,
            [Phase::BeforeStep, Phase::BeforeStep] => {
                // Replay the recorded choices. Then branch at each state until one was already visited.
                if is_new_state && choices_made == interleavings.current.len() {
                    let state = describe_state(observer, interleavings.dump_query, progress).await;
                    is_new_state = interleavings.visited.insert(state);
                    if is_new_state {
                        interleavings.branch();
                    }
                }
                let choice = interleavings.current.get(choices_made).copied().unwrap_or(0);
                choices_made += 1;
                choice
            }
            [Phase::BeforeStep, _] => 0,
            [_, Phase::BeforeStep] => 1,
            // A deadlock, which PostgreSQL ends with an error.
            _ => continue,
        };
        progress[next].phase.set(Phase::InStep);
        progress[next].may_continue.notify_one();
    }
}

async fn wait_until_step_ends_or_blocks(observer: &mut PgConnection, progress: &Progress, pid: i32) {
    while progress.phase.get() == Phase::InStep {
        let is_slow = timeout(LOCK_CHECK_AFTER, progress.has_changed.notified()).await.is_err();
        if is_slow && waits_for_lock(observer, pid).await {
            break;
        }
    }
}

/// Describes the state of the search: the tables, and the results that each program has seen.
async fn describe_state(observer: &mut PgConnection, dump_query: &str, progress: &[Progress; 2]) -> String {
    let mut session = Session { connection: observer, progress: None };
    let tables = session.read(dump_query).await.unwrap();
    let results = progress.each_ref().map(|progress| progress.results.borrow().clone());
    format!("{tables:?} {results:?}")
}

async fn waits_for_lock(observer: &mut PgConnection, pid: i32) -> bool {
    sqlx::query_scalar("select pg_blocking_pids($1) <> '{}'").bind(pid).fetch_one(observer).await.unwrap()
}

/// Returns the statement with these values in place of `$name` and `:name`.
pub(super) fn substitute_parameters(statement: &str, values: &Row) -> String {
    let mut sql = statement.to_owned();
    // Reverse alphabetical order replaces `$event_id` before its prefix `$event`.
    for (name, value) in values.iter().rev() {
        sql = sql.replace(&format!("${name}"), value).replace(&format!(":{name}"), value);
    }
    sql
}

/// Returns the SQLSTATE code, or an empty string if the error did not come from the server.
pub(super) fn error_code(error: &sqlx::Error) -> String {
    error.as_database_error().and_then(|error| error.code()).unwrap_or_default().into_owned()
}
