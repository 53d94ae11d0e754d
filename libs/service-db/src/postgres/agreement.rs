//! An [`Agreement`](crate::Agreement) on PostgreSQL: a shared advisory lock, whose two keys are the topic and
//! the value.
//!
//! `pg_locks` shows the locks of all sessions. A session takes its lock only if no other session holds one
//! with a different value.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use sqlx::Connection as _;
use sqlx_postgres::PgConnection;
use tokio::time::{Instant, timeout};

use super::{
    hosts::{HostList, Purpose},
    settings::accepts_writes,
};
use crate::{Proposal, primary::ServerId};

/// The timeout for checking that a session is still open and writable.
const SESSION_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// After a server restart, a refused instance waits this long, so that the others can reacquire their locks
/// first.
const RETRY_DELAY_AFTER_RECONNECT: Duration = Duration::from_secs(5);

/// TCP keep-alive settings that end a session and its locks about 10 seconds after the instance's host loses
/// power. The default is two hours.
const KEEP_ALIVE: [(&str, &str); 4] = [
    ("tcp_keepalives_idle", "4"),
    ("tcp_keepalives_interval", "2"),
    ("tcp_keepalives_count", "3"),
    ("tcp_user_timeout", "10000"),
];

/// Hashes a topic into a lock key. It includes the schema, because shops in different schemas are
/// independent.
const HASH_TOPIC: &str = "select hashtext(concat('last-ticket/', current_schema(), '/', $1::text))";
/// Serializes the check-then-lock across sessions. One-key advisory locks never conflict with two-key ones.
const SERIALIZE_PROPOSALS: &str = "select pg_advisory_xact_lock($1::bigint)";
const UNLOCK: &str = "select pg_advisory_unlock_shared($1, $2)";
/// Takes the lock for topic `$1` and value `$2`, and returns a row, unless the topic is locked with another
/// value. `pg_locks` marks a two-key lock with `objsubid = 2`, and shows its keys as `classid` and `objid`.
const LOCK_IF_ALL_AGREE: &str = "
    select pg_advisory_lock_shared($1, $2) where not exists (
        select from pg_locks join pg_database on pg_database.oid = database
        where datname = current_database() and locktype = 'advisory' and objsubid = 2
          and classid = $1::oid and objid <> $2::oid)";

/// One instance's locks. It connects at the first proposal, and again if its session is lost.
pub(crate) struct AdvisoryLocks {
    hosts: Arc<HostList>,
    session: Option<Session>,
    /// The topics whose last proposal was refused, each with the earliest time for the next attempt.
    refused_until: BTreeMap<&'static str, Instant>,
}

/// A dedicated connection. Its locks last until they are unlocked or it closes.
struct Session {
    connection: PgConnection,
    server: Option<ServerId>,
    /// The value that this session has locked for each topic.
    held: BTreeMap<&'static str, i32>,
}

impl AdvisoryLocks {
    pub(super) fn new(hosts: Arc<HostList>) -> Self {
        Self { hosts, session: None, refused_until: BTreeMap::new() }
    }

    /// Tries to lock `value` for `topic`. An error closes the session, because it is then unknown which locks
    /// it holds.
    pub(crate) async fn propose(&mut self, topic: &'static str, value: i32) -> sqlx::Result<Proposal> {
        let mut session = self.take_session().await?;
        if self.refused_until.get(topic).is_some_and(|retry_at| Instant::now() < *retry_at) {
            self.session = Some(session);
            return Ok(Proposal::Rejected);
        }

        let proposal = session.propose(topic, value).await?;
        match proposal {
            Proposal::Accepted => self.refused_until.remove(topic),
            // The next attempt may follow at once, unless `take_session` reconnects and postpones it.
            Proposal::Rejected => self.refused_until.insert(topic, Instant::now()),
        };
        self.session = Some(session);
        Ok(proposal)
    }

    /// Returns the open session if its server is still the primary, and otherwise a new one.
    async fn take_session(&mut self) -> sqlx::Result<Session> {
        if let Some(mut session) = self.session.take()
            && self.hosts.primary.get().is_none_or(|primary| session.server == Some(primary))
            && let Ok(Ok(true)) =
                timeout(SESSION_CHECK_TIMEOUT, accepts_writes(&mut session.connection)).await
        {
            return Ok(session);
        }

        let hosts = self.hosts.map_options(|options| options.options(KEEP_ALIVE));
        let opened = hosts.open(Purpose::Write).await?;
        for retry_at in self.refused_until.values_mut() {
            *retry_at = Instant::now() + RETRY_DELAY_AFTER_RECONNECT;
        }
        Ok(Session { connection: opened.connection, server: opened.primary, held: BTreeMap::new() })
    }
}

impl Session {
    async fn propose(&mut self, topic: &'static str, value: i32) -> sqlx::Result<Proposal> {
        if self.held.get(topic) == Some(&value) {
            return Ok(Proposal::Accepted);
        }

        let mut tx = self.connection.begin().await?;
        let topic_key: i32 = sqlx::query_scalar(HASH_TOPIC).bind(topic).fetch_one(&mut *tx).await?;
        sqlx::query(SERIALIZE_PROPOSALS).bind(topic_key).execute(&mut *tx).await?;
        if let Some(old_value) = self.held.remove(topic) {
            sqlx::query(UNLOCK).bind(topic_key).bind(old_value).execute(&mut *tx).await?;
        }
        let locked =
            sqlx::query(LOCK_IF_ALL_AGREE).bind(topic_key).bind(value).fetch_optional(&mut *tx).await?;
        tx.commit().await?;

        if locked.is_none() {
            return Ok(Proposal::Rejected);
        }
        self.held.insert(topic, value);
        Ok(Proposal::Accepted)
    }
}
