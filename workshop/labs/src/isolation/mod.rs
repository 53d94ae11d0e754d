//! Lab 13: two transactions sell one seat, under each isolation level of PostgreSQL, and on SQLite.
//!
//! The lab runs all sales and cleans up before it prints the first result. So nothing stays open while the
//! learner reads.
//!
//! | module | what it has |
//! |---|---|
//! | `code` | the ways to sell a seat, with their SQL |
//! | `postgres`, `sqlite` | run them in a fixed order of steps |
//! | `installed` | starts an installed PostgreSQL |
//! | `report`, `words` | print the results |

mod code;
mod installed;
mod postgres;
mod report;
mod sqlite;
mod words;

use anyhow::{Context as _, ensure};
use exercises::Lang;
use kit_text::Secret;
use service_db::connect_to_postgres;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::LabArgs;
use crate::guess::{Effect, Quiz};
use crate::harness::Harness;
use crate::missed;
use crate::pager::Stopped;
use installed::OwnServer;
use postgres::Measured;
use report::Results;

/// The right option of the quiz: "both get a ticket".
const GUESS_BOTH: usize = 3;

/// The flag that `lab` and `workshop` share. It does not read `DATABASE_URL`, which may belong to another
/// project.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct DatabaseArgs {
    /// PostgreSQL URL for lab 13 (transactions), which uses a temporary schema [default: start a temporary
    /// server, if PostgreSQL is installed]
    #[arg(long, env = "LAB_DATABASE_URL", hide_env_values = true, value_name = "URL")]
    #[arg(default_value = "", hide_default_value = true)]
    #[arg(value_parser = |url: &str| Ok::<_, !>(Secret::new(url)))]
    // The value parser returns an `Option`. The full path stops clap from treating that type specially.
    database_url: std::option::Option<Secret>,
}

/// The PostgreSQL results, or why there are none.
enum Postgres {
    Measured(Measured),
    NotInstalled,
    NotStarted(anyhow::Error),
}

/// Runs the sales in a task of `tasks`, and prints their results.
pub(crate) async fn transactions(
    harness: &Harness,
    quiz: &Quiz<'_>,
    args: &LabArgs,
    tasks: &TaskTracker,
) -> anyhow::Result<Effect> {
    // Ctrl-C drops this future. The task then stops early, and the owner of `tasks` waits until it has
    // cleaned up.
    let stop = CancellationToken::new();
    let _stop_on_drop = stop.clone().drop_guard();

    let url = args.database.database_url.clone();
    let lang = harness.lang;
    let sales = tasks.spawn(async move {
        let postgres = match url {
            Some(url) => {
                let measured = on_given_server(url.expose(), lang, &stop).await;
                Postgres::Measured(measured.context("--database-url (LAB_DATABASE_URL)")?)
            }
            None => on_own_server(lang, &stop).await?,
        };
        anyhow::Ok((postgres, sqlite::race().await?))
    });
    let (postgres, sqlite_sale) = sales.await??;

    // SQLite allows one writer at a time, so it must have rejected the second buyer.
    let sqlite::Sale { tickets: 1, busy_error: Some(sqlite_error) } = sqlite_sale else {
        return quiz.reveal(Err(missed::UNEXPECTED_SQLITE)).await;
    };

    let reason = match postgres {
        Postgres::Measured(measured) => return report_measured(quiz, args, &measured, &sqlite_error).await,
        Postgres::NotInstalled => harness.text(words::NOT_INSTALLED),
        Postgres::NotStarted(error) => format!("{} {error}", harness.text(words::NOT_STARTED)),
    };
    report_recorded(quiz, &reason, &sqlite_error).await
}

/// Prints the results from PostgreSQL, and reveals the answer.
async fn report_measured(
    quiz: &Quiz<'_>,
    args: &LabArgs,
    measured: &Measured,
    sqlite_error: &str,
) -> anyhow::Result<Effect> {
    let results = Results::measured(quiz.harness, measured);
    results.print_question_result().await?;
    let right = if is_as_explained(measured) { Ok(GUESS_BOTH) } else { Err(missed::UNEXPECTED_POSTGRES) };
    let effect = quiz.reveal(right).await?;

    if effect == Effect::Seen {
        results.print_typical_code().await?;
        results.print_repairs().await?;
    }
    if args.details {
        results.print_details(&measured.controls, sqlite_error).await?;
    }
    Ok(effect)
}

/// Prints recorded results instead, followed by the `reason` why PostgreSQL was unavailable.
async fn report_recorded(quiz: &Quiz<'_>, reason: &str, sqlite_error: &str) -> anyhow::Result<Effect> {
    let harness = quiz.harness;
    let results = Results::recorded(harness);
    harness.print_text(words::NOT_MEASURED).await?;
    results.print_question_result().await?;
    let effect = quiz.reveal(Ok(GUESS_BOTH)).await?;
    results.print_typical_code().await?;
    results.print_repairs().await?;
    report::without_postgres(harness, reason, sqlite_error).await?;
    Ok(effect)
}

/// Runs the sales on the server of `--database-url`.
async fn on_given_server(url: &str, lang: Lang, stop: &CancellationToken) -> anyhow::Result<Measured> {
    let is_postgres = ["postgres://", "postgresql://"].iter().any(|scheme| url.starts_with(scheme));
    ensure!(is_postgres, words::NOT_POSTGRES[lang as usize]);

    let connect = || connect_to_postgres(url);
    let connections = async { anyhow::Ok([connect().await?, connect().await?, connect().await?]) };
    let connections = stop.run_until_cancelled(connections).await.context(Stopped(lang))??;
    postgres::measure(connections, lang, stop).await
}

/// Runs the sales on a temporary server, if PostgreSQL is installed and starts.
async fn on_own_server(lang: Lang, stop: &CancellationToken) -> anyhow::Result<Postgres> {
    let Some(bin) = kit_host::installed_postgres() else { return Ok(Postgres::NotInstalled) };
    let (server, connections) = match OwnServer::start(&bin).await {
        Ok(started) => started,
        Err(error) => return Ok(Postgres::NotStarted(error)),
    };
    let measured = postgres::measure(connections, lang, stop).await;
    server.stop().await;
    measured.map(Postgres::Measured)
}

/// Whether each sale sold as many tickets as the lab's explanation says.
fn is_as_explained(measured: &Measured) -> bool {
    let expected_tickets = code::APPROACHES.iter().flatten().flat_map(|approach| approach.expected_tickets);
    let measured_tickets = measured.races.iter().flatten().map(|sale| sale.tickets);
    measured_tickets.eq(expected_tickets) && measured.controls.iter().all(|sale| sale.tickets == 1)
}
