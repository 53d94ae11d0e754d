//! Lab 13: two transactions sell one seat, under each isolation level of PostgreSQL, and on SQLite.
//!
//! The lab runs all sales and cleans up before it prints the first result. So nothing stays open while the
//! learner reads.
//!
//! | module | what it has |
//! |---|---|
//! | `code` | the ways to sell a seat, with their SQL |
//! | `postgres`, `sqlite` | run them in a fixed order of steps |
//! | `installed` | finds and starts an installed PostgreSQL |
//! | `report`, `words` | print the results |

mod code;
mod installed;
mod postgres;
mod report;
mod sqlite;
mod words;

use std::convert::Infallible;

use anyhow::{Context as _, ensure};
use exercises::Lang;
use service_db::connect_to_postgres;
use service_kit::Secret;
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

/// The guess "both get a ticket".
const BOTH: usize = 3;

/// The flag that `lab` and `workshop` share. It does not read `DATABASE_URL`, which may belong to another
/// project.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct DatabaseArgs {
    /// PostgreSQL URL for lab 13 (transactions), which uses a temporary schema [default: start a temporary
    /// server, if PostgreSQL is installed]
    #[arg(long, env = "LAB_DATABASE_URL", hide_env_values = true, value_name = "URL")]
    #[arg(default_value = "", hide_default_value = true)]
    #[arg(value_parser = |url: &str| Ok::<_, Infallible>(Secret::new(url)))]
    database_url: std::option::Option<Secret>, // the long path makes clap pass on the parser's own Option
}

/// The PostgreSQL results, or why there are none.
enum Postgres {
    Measured(Measured),
    NotInstalled,
    NotStarted(anyhow::Error),
}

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
    let (postgres, (1, Some(refusal))) = sales.await?? else {
        return quiz.answer(Err(missed::OTHER_SQLITE)).await;
    };

    let reason = match postgres {
        Postgres::Measured(measured) => {
            let results = Results::measured(harness, &measured);
            results.print_question_result().await?;
            let right = is_as_explained(&measured).then_some(BOTH).ok_or(missed::OTHER_POSTGRES);
            let effect = quiz.answer(right).await?;
            if effect == Effect::Seen {
                results.print_typical_code().await?;
                results.print_repairs().await?;
            }
            if args.details {
                results.print_details(&measured.controls, &refusal).await?;
            }
            return Ok(effect);
        }
        Postgres::NotInstalled => harness.say(words::NOT_INSTALLED),
        Postgres::NotStarted(error) => format!("{} {error}", harness.say(words::NOT_STARTED)),
    };
    let results = Results::recorded(harness);
    harness.tell(words::NOT_MEASURED).await?;
    results.print_question_result().await?;
    let effect = quiz.answer(Ok(BOTH)).await?;
    results.print_typical_code().await?;
    results.print_repairs().await?;
    report::without_postgres(harness, &reason, &refusal).await?;
    Ok(effect)
}

async fn on_given_server(url: &str, lang: Lang, stop: &CancellationToken) -> anyhow::Result<Measured> {
    let is_postgres = ["postgres://", "postgresql://"].iter().any(|scheme| url.starts_with(scheme));
    ensure!(is_postgres, words::NOT_POSTGRES[lang as usize]);
    let connect = || connect_to_postgres(url);
    let connections = async { anyhow::Ok([connect().await?, connect().await?, connect().await?]) };
    postgres::measure(stop.run_until_cancelled(connections).await.context(Stopped(lang))??, lang, stop).await
}

async fn on_own_server(lang: Lang, stop: &CancellationToken) -> anyhow::Result<Postgres> {
    let Some(bin) = service_db::installed_postgres() else { return Ok(Postgres::NotInstalled) };
    let (server, connections) = match OwnServer::start(&bin).await {
        Ok(started) => started,
        Err(error) => return Ok(Postgres::NotStarted(error)),
    };
    let measured = postgres::measure(connections, lang, stop).await;
    server.stop().await;
    measured.map(Postgres::Measured)
}

fn is_as_explained(measured: &Measured) -> bool {
    let known = code::CODES.iter().flatten().flat_map(|code| code.known);
    measured.races.iter().flatten().map(|sale| sale.tickets).eq(known)
        && measured.controls.iter().all(|sale| sale.tickets == 1)
}
