//! The flags of `loadtest race`. Those that describe the purchase have the names of curl's flags.

use std::path::PathBuf;

use clap::builder::FalseyValueParser;

pub(super) const HELP: &str = r#"This buys every seat. Use a test copy of your shop, and reset it before each run.

In the URL, the body, the headers and the cookies:
  {buyer}  becomes the number of the buyer, from 1
  {seat}   becomes the number of a seat, from 1; several buyers want each one
  {key}    becomes the UUID of the purchase, which is also its Idempotency-Key

Examples:
  loadtest race http://127.0.0.1:3000/buy --seats 10 \
    -H 'Authorization: Bearer abc' -d '{"user": {buyer}}'
  loadtest race localhost:3000/book localhost:3001/book --seats 10 \
    -d 'user={buyer}' -d 'seat=A{seat}'
  loadtest race --init

Exit status (docs/race.md explains the results):
  0  no race was found
  1  oversold, or a repeated purchase got a second ticket
  2  unknown
  3  wrong usage, a problem of the environment, or the run was cut short"#;

/// Flags of `loadtest race`.
#[derive(Debug, Clone, clap::Args)]
pub struct RaceArgs {
    /// URL of a purchase; one for each instance of the shop
    #[arg(value_name = "URL", required_unless_present = "init")]
    pub urls: Vec<String>,

    /// The exact number of free seats that the shop has now
    #[arg(long, env = "LOADTEST_RACE_SEATS", required_unless_present = "init")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=5_000))]
    pub seats: Option<u32>,

    /// Buyers who send at the same moment [default: 20 more than the seats]
    #[arg(long, env = "LOADTEST_RACE_BUYERS", value_parser = clap::value_parser!(u32).range(2..=10_000))]
    pub buyers: Option<u32>,

    /// Buyers who first send their purchase twice; 0 leaves out that question [default: just under half of the seats, at
    /// most 5]
    #[arg(long, env = "LOADTEST_RACE_TWICE", value_name = "BUYERS")]
    pub twice: Option<u32>,

    /// Method of the purchase
    #[arg(short = 'X', long = "request", env = "LOADTEST_RACE_METHOD", default_value = "POST")]
    pub method: String,

    /// Add a header; repeatable
    #[arg(
        short = 'H',
        long,
        env = "LOADTEST_RACE_HEADER",
        hide_env_values = true,
        value_name = "NAME: VALUE"
    )]
    pub header: Vec<String>,

    /// The body: JSON, a form, or @FILE; several are joined with & [default: {"buyer": "{buyer}"}]
    #[arg(
        short,
        long,
        alias = "json",
        env = "LOADTEST_RACE_DATA",
        hide_env_values = true,
        value_name = "BODY"
    )]
    pub data: Vec<String>,

    /// The body, in which @ has no special meaning
    #[arg(
        long,
        env = "LOADTEST_RACE_DATA_RAW",
        hide_env_values = true,
        value_name = "BODY",
        conflicts_with = "data"
    )]
    pub data_raw: Vec<String>,

    /// Add a cookie; repeatable
    #[arg(
        short = 'b',
        long,
        env = "LOADTEST_RACE_COOKIE",
        hide_env_values = true,
        value_name = "NAME=VALUE"
    )]
    pub cookie: Vec<String>,

    /// Accept any certificate of the shop
    #[arg(short = 'k', long, env = "LOADTEST_RACE_INSECURE", value_parser = FalseyValueParser::new())]
    pub insecure: bool,

    /// A text that only a sale has, in its answer or in the URL that it redirects to
    #[arg(long, env = "LOADTEST_RACE_SOLD_TEXT", value_name = "TEXT")]
    pub sold_text: Option<String>,

    /// A text that only a refusal has, whatever its status is
    #[arg(long, env = "LOADTEST_RACE_REFUSED_TEXT", value_name = "TEXT")]
    pub refused_text: Option<String>,

    /// Write the script to a new file, so that you can add steps, and buy nothing [default: own-shop.js]
    #[arg(long, env = "LOADTEST_RACE_INIT", value_name = "FILE", conflicts_with = "script")]
    #[arg(num_args = 0..=1, default_missing_value = "own-shop.js")]
    pub init: Option<PathBuf>,

    /// Run this script, which --init has written
    #[arg(long, env = "LOADTEST_RACE_SCRIPT", value_name = "FILE")]
    pub script: Option<PathBuf>,

    /// Add a variable to __ENV of the script; repeatable
    #[arg(short, long, env = "LOADTEST_RACE_ENV", hide_env_values = true, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
}
