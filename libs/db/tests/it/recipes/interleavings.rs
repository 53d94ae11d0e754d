//! Runs two programs on PostgreSQL in every interleaving of their steps.
//!
//! A program calls [`Session::turn`] before each step that the other can observe. A step starts once the
//! previous one has finished or is blocked on the other program's lock, so interleavings do not depend on
//! timing.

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
    prefixes: Vec<Vec<usize>>,
    pub(super) current: Vec<usize>,
    /// A query for the content of the tables.
    content: &'static str,
    /// Visited states (table contents and results so far), used to prune equivalent interleavings.
    visited: HashSet<String>,
}

impl Interleavings {
    pub(super) fn new(content: &'static str) -> Self {
        Self { prefixes: vec![Vec::new()], current: Vec::new(), content, visited: HashSet::new() }
    }

    /// Moves to the next interleaving. Returns `false` if none is left.
    pub(super) fn advance(&mut self) -> bool {
        self.prefixes.pop().map(|prefix| self.current = prefix).is_some()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    InStep,
    BeforeStep,
    Ended,
}

#[derive(Default)]
struct Progress {
    phase: Cell<Phase>,
    has_changed: Notify,
    may_continue: Notify,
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
    pub(super) async fn turn(&self) {
        self.note("step");
        if let Some(progress) = self.progress {
            progress.enter(Phase::BeforeStep);
            progress.may_continue.notified().await;
        }
    }

    /// Records a result that can affect the program's next steps, as part of its state.
    pub(super) fn note(&self, result: impl std::fmt::Debug) {
        if let Some(progress) = self.progress {
            progress.results.borrow_mut().push_str(&format!("{result:?} "));
        }
    }

    /// Returns the number of changed rows.
    pub(super) async fn write(&mut self, sql: &str) -> sqlx::Result<u64> {
        let done = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *self.connection).await;
        let rows = done.map(|done| done.rows_affected());
        self.note(rows.as_ref().ok());
        rows
    }

    pub(super) async fn read(&mut self, sql: &str) -> sqlx::Result<Vec<Row>> {
        let mut rows = Vec::new();
        for found in sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut *self.connection).await? {
            let mut row = Row::new();
            for column in found.columns() {
                let value: Option<String> = found.try_get_unchecked(column.ordinal())?;
                row.extend(value.map(|value| (column.name().to_owned(), value)));
            }
            // Skip the random ids, which would make every state look new.
            self.note(row.iter().filter(|(name, _)| *name != "id").collect::<Vec<_>>());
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
        Self { observer: connect().await.0, connections: [connect().await, connect().await] }
    }

    /// Returns an unscheduled session, for setup and checks.
    pub(super) fn alone(&mut self) -> Session<'_> {
        Session { connection: &mut self.observer, progress: None }
    }

    /// Runs programs 0 and 1 in the current interleaving, and queues those that branch off from it.
    pub(super) async fn together<T>(
        &mut self,
        interleavings: &mut Interleavings,
        program: impl AsyncFn(usize, Session<'_>) -> T,
    ) -> [T; 2] {
        let progress: [Progress; 2] = Default::default();
        let run = async |who: usize, connection: &mut PgConnection| {
            let result = program(who, Session { connection, progress: Some(&progress[who]) }).await;
            progress[who].enter(Phase::Ended);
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
    let (mut choices, mut is_new, mut next) = (0, true, 0);
    loop {
        // Wait for the latest step first, because finishing it can unblock the other program.
        for who in [next, 1 - next] {
            while progress[who].phase.get() == Phase::InStep {
                let is_slow = timeout(LOCK_CHECK_AFTER, progress[who].has_changed.notified()).await.is_err();
                if is_slow && waits_for_lock(observer, pids[who]).await {
                    break;
                }
            }
        }
        next = match [0, 1].map(|who| progress[who].phase.get()) {
            [Phase::Ended, Phase::Ended] => return,
            [Phase::BeforeStep, Phase::BeforeStep] => {
                if is_new && choices == interleavings.current.len() {
                    let content =
                        Session { connection: observer, progress: None }.read(interleavings.content).await;
                    let results = progress.each_ref().map(|progress| progress.results.borrow().clone());
                    is_new = interleavings.visited.insert(format!("{:?} {results:?}", content.unwrap()));
                    if is_new {
                        interleavings.prefixes.push([&interleavings.current[..], &[1]].concat());
                        interleavings.current.push(0);
                    }
                }
                choices += 1;
                interleavings.current.get(choices - 1).copied().unwrap_or(0)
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

async fn waits_for_lock(observer: &mut PgConnection, pid: i32) -> bool {
    sqlx::query_scalar("select pg_blocking_pids($1) <> '{}'").bind(pid).fetch_one(observer).await.unwrap()
}

/// Returns the statement with these values in place of `$name` and `:name`.
pub(super) fn with_values(statement: &str, values: &Row) -> String {
    // In reverse order, `$event_id` comes before `$event`.
    values.iter().rev().fold(statement.to_owned(), |sql, (name, value)| {
        sql.replace(&format!("${name}"), value).replace(&format!(":{name}"), value)
    })
}

pub(super) fn error_code(error: &sqlx::Error) -> String {
    error.as_database_error().and_then(|error| error.code()).unwrap_or_default().into_owned()
}
