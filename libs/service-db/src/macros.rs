//! Macros, so that a query is written once for both engines.
//!
//! A function that is generic over the engine would need a page of trait bounds. A macro expands the same
//! expression for each engine. Both expansions must have the same type, so map the result of `execute` to
//! `rows_affected()`. Use a macro once for each query.

/// Runs `body` inside a transaction ([`crate::Tx`], or `&mut Tx`). `body` is compiled once per engine.
///
/// `c` is an [`sqlx::Executor`] of the engine.
#[macro_export]
macro_rules! with_tx {
    ($tx:expr, $c:ident => $body:expr) => {
        match $tx.__inner() {
            $crate::__TxInner::Sqlite(tx) => {
                #[allow(unused_mut)]
                let mut $c = tx;
                $body
            }
            $crate::__TxInner::Postgres { work, .. } => {
                #[allow(unused_mut)]
                let mut $c = work.connection();
                $body
            }
        }
    };
}

/// Runs `body`, a single read query. `body` is compiled once per engine.
///
/// `c` is a `&mut SqliteConnection` or a `&mut PgConnection`. The result is that of `body`, a
/// [`sqlx::Result`].
#[macro_export]
macro_rules! with_reader {
    ($db:expr, $c:ident => $body:expr) => {
        $crate::with_reader!($db, __in_time, $c => $body)
    };
    // For internal use: `$with_timeout` names the function that applies the timeout.
    ($db:expr, $with_timeout:ident, $c:ident => $body:expr) => {
        match $db.__inner() {
            $crate::__Inner::Sqlite(engine) => $crate::__read!(engine, $with_timeout, $c => $body),
            $crate::__Inner::Postgres(engine) => $crate::__read!(engine, $with_timeout, $c => $body),
        }
    };
}

/// Like [`with_reader!`], for several queries that share one consistent snapshot. They do not block writers.
///
/// Give `&mut *c` to each query. A snapshot may take 30 seconds instead of 10, so use it also for a query
/// that reads a whole table.
#[macro_export]
macro_rules! with_snapshot {
    ($db:expr, $c:ident => $body:expr) => {
        $crate::with_reader!($db, __snapshot_in_time, connection => {
            // With a `sqlx::Transaction`, each service would compile sqlx's pool and its code that opens
            // connections. None is needed: if the read fails or is dropped, `with_reader!` ends the
            // transaction.
            $crate::__Runs::run(connection, $db.__begin_snapshot()).await?;
            let $c = &mut *connection;
            // The async block keeps a `return` in `body` from skipping the commit.
            let result: sqlx::Result<_> = async { $body }.await;
            let value = result?;
            $crate::__Runs::run(connection, "commit").await.map(|()| value)
        })
    };
}

/// Implements [`with_reader!`] for one engine: acquires a read connection, runs `body` with a timeout, and
/// releases the connection.
#[doc(hidden)]
#[macro_export]
macro_rules! __read {
    ($engine:expr, $c:ident => $body:expr) => {
        $crate::__read!($engine, __in_time, $c => $body)
    };
    ($engine:expr, $with_timeout:ident, $c:ident => $body:expr) => {
        match $engine.reader().await {
            Ok(mut pooled) => {
                let $c = pooled.connection();
                let result = $crate::$with_timeout(async { $body }).await;
                pooled.end(result.is_ok());
                result
            }
            Err(error) => Err(error),
        }
    };
}

/// Runs `body`, a single write statement, which is compiled once per engine. Works like [`crate::Db::write`],
/// but needs no `begin` or `commit`.
///
/// `c` is an [`sqlx::Executor`] of the engine. `body` may run several times.
#[macro_export]
macro_rules! with_writer {
    ($db:expr, $c:ident => $body:expr) => {
        $db.__write(/* is_single_statement */ true, |mut tx| async move {
            let value = $crate::with_tx!(tx, $c => $body)?;
            Ok(tx.commit(value))
        })
        .await
    };
}
