//! The flags of `loadtest race`. Those that describe the purchase have the names of curl's flags.

use std::path::PathBuf;

use clap::builder::{ArgPredicate, FalseyValueParser};

/// The first word of a browser's "Copy as cURL".
pub(crate) const CURL: &str = "curl";

/// The text that follows the flags in `--help`.
pub(super) const HELP: &str = r#"This buys every seat. Use a test copy of your shop, and reset it before each run.

Placeholders in the URL, body, headers and cookies:
  {buyer}     Buyer number, from 1 to at most --twice + --buyers + --seats + 1
  {seat}      Seat number, from 1 to --seats. Buyers compete for seat 1, and by
              default for others if there are 5 or more and a taken seat gets
              a 4xx
  {quantity}  Seats in the cart, 1 or 2. Needs 9 seats or more, and no {seat}
  {key}       The purchase's UUID, also sent as its Idempotency-Key. It replaces
              a fixed value in that header
  {sale.id}   Only in --confirm and --cancel: a field of the purchase's JSON
              response, also nested as in {sale.order.id}

A body that starts with { or [ is sent as JSON, and any other as a form.
Redirects are followed. curl's -s, -S, -i, -v and -w are accepted and ignored.
Environment variables such as BODY or K6_VUS have no effect.

Examples:
  loadtest race http://127.0.0.1:3000/buy --seats 10 \
    -H 'Authorization: Bearer abc' -d '{"user": {buyer}}'
  loadtest race localhost:3000/book localhost:3001/book --seats 10 \
    -d 'user={buyer}' -d 'seat=A{seat}'
  loadtest race localhost:3000/buy --seats 10 \
    --count-command 'psql shop -c "select count(*) from tickets"'
  loadtest race localhost:3000/buy --seats 10 -d 'user={buyer}&n={quantity}' \
    --count 'localhost:3000/stats#seats_sold' --charges localhost:4000/payments
  loadtest race localhost:3000/buy --seats 20 --report-file race.xml \
    --charges 'localhost:4000/charges#kept' --payment-proxy 4001=localhost:4000
  loadtest race localhost:3000/buy --seats 10 \
    --rounds 10 --reset localhost:3000/reset
  loadtest race localhost:3000/orders --seats 30 --count localhost:3000/sold \
    --confirm 'POST /webhook {"order": "{sale.id}"}' --hold-seconds 5 \
    --cancel 'POST /orders/{sale.id}/cancel' --max-per-buyer 2
  loadtest race --init

You can paste a browser's "Copy as cURL" after `loadtest race --seats 10`.
All buyers then share your login, and the shop cannot replace a pasted cookie.

Exit status (docs/reference/race.md explains the verdicts):
  0  buyers competed for the last seat, and no race was found
  1  a race was found, such as an oversell, an extra charge or a second ticket
  2  unknown; the output says why
  3  usage error, environment problem, or interrupted run"#;

/// Flags of `loadtest race`.
#[derive(Debug, Clone, clap::Args)]
pub struct RaceArgs {
    /// Purchase endpoint; pass one URL per shop instance
    #[arg(value_name = "URL", required_unless_present_any = ["init", "url"])]
    pub urls: Vec<String>,

    /// The same as a URL without a flag, as in curl
    #[arg(long, env = "LOADTEST_RACE_URL", hide = true)]
    pub url: Vec<String>,

    /// Exact number of seats that are currently free (max 5000)
    #[arg(long, env = "LOADTEST_RACE_SEATS", required_unless_present = "init")]
    #[arg(value_parser = super::parse::whole(1..=5_000))]
    pub seats: Option<u32>,

    /// Concurrent buyers, split over two bursts: the first buys all seats but one, and the second competes
    /// for the last (max 10000) [default: seats + 20]
    #[arg(long, env = "LOADTEST_RACE_BUYERS", value_parser = super::parse::whole(2..=10_000))]
    pub buyers: Option<u32>,

    /// Buyers who send their purchase twice, to test idempotency; 0 skips this test [default: up to half the
    /// seats, at most 5]
    #[arg(long, env = "LOADTEST_RACE_TWICE", value_name = "BUYERS")]
    pub twice: Option<u32>,

    /// HTTP method
    #[arg(short = 'X', long = "request", env = "LOADTEST_RACE_METHOD", default_value = "POST")]
    // As in curl, a pasted request without a body is a GET.
    #[arg(
        default_value_ifs = ["data", "data_raw", "data_binary"].map(
            |body| (body, ArgPredicate::IsPresent, "POST")
        )
    )]
    #[arg(default_value_if("urls", CURL, "GET"))]
    pub method: String,

    /// Add a header, or remove one with 'Name:'; repeatable
    #[arg(
        short = 'H',
        long,
        env = "LOADTEST_RACE_HEADER",
        hide_env_values = true,
        value_name = "NAME: VALUE"
    )]
    pub header: Vec<String>,

    /// Request body: JSON, form data or @FILE; multiple values are joined with & [default: {"buyer":
    /// "{buyer}"}]
    #[arg(
        short,
        long,
        alias = "json",
        env = "LOADTEST_RACE_DATA",
        hide_env_values = true,
        value_name = "BODY"
    )]
    pub data: Vec<String>,

    /// Like --data, but @ has no special meaning
    #[arg(
        long,
        env = "LOADTEST_RACE_DATA_RAW",
        hide_env_values = true,
        value_name = "BODY",
        conflicts_with = "data",
        allow_hyphen_values = true
    )]
    pub data_raw: Vec<String>,

    /// Like --data, but @FILE keeps its line breaks
    #[arg(long, env = "LOADTEST_RACE_DATA_BINARY", hide_env_values = true, value_name = "BODY")]
    #[arg(allow_hyphen_values = true)]
    pub data_binary: Option<String>,

    /// Ignored curl flags: they select this command's normal behaviour, or only affect curl's output
    #[arg(long, env = "LOADTEST_RACE_COMPRESSED", hide = true, action = clap::ArgAction::Count)]
    #[arg(short = 'L', short_aliases = ['g', 's', 'S', 'i', 'v'])]
    #[arg(aliases = ["globoff", "location", "silent", "show-error", "include", "show-headers", "verbose"])]
    pub compressed: u8,

    /// curl's output format, which is ignored
    #[arg(short, long, env = "LOADTEST_RACE_WRITE_OUT", hide = true, allow_hyphen_values = true)]
    pub write_out: Vec<String>,

    /// Add a cookie; repeatable
    #[arg(
        short = 'b',
        long,
        env = "LOADTEST_RACE_COOKIE",
        hide_env_values = true,
        value_name = "NAME=VALUE"
    )]
    pub cookie: Vec<String>,

    /// Skip TLS certificate verification
    #[arg(short = 'k', long, env = "LOADTEST_RACE_INSECURE", value_parser = FalseyValueParser::new())]
    #[arg(alias = "insecure-skip-tls-verify")]
    pub insecure: bool,

    /// Read the ticket count from this URL and check it against the responses; URL#sold selects a JSON field.
    /// Your headers and cookies are sent only if it has the same origin as the purchase
    #[arg(long, env = "LOADTEST_RACE_COUNT", hide_env_values = true, value_name = "URL")]
    pub count: Option<String>,

    /// Read the ticket count from a shell command, such as a psql query. It runs repeatedly in sh, with a
    /// 30-second timeout. The command and its errors are never printed, because they may contain a password
    #[arg(long, env = "LOADTEST_RACE_COUNT_COMMAND", hide_env_values = true, value_name = "COMMAND")]
    #[arg(conflicts_with = "count")]
    pub count_command: Option<String>,

    /// Read the number of payments that were taken and not returned from this URL, as with --count. Each
    /// purchase with tickets must have exactly one
    #[arg(long, env = "LOADTEST_RACE_CHARGES", hide_env_values = true, value_name = "URL")]
    pub charges: Option<String>,

    /// Read that number from a shell command instead, as with --count-command
    #[arg(long, env = "LOADTEST_RACE_CHARGES_COMMAND", hide_env_values = true, value_name = "COMMAND")]
    #[arg(conflicts_with = "charges")]
    pub charges_command: Option<String>,

    /// Test lost payment replies: forward this port to your payment stub, as in 4001=http://127.0.0.1:4000,
    /// and drop a few replies. Point the shop's payment URL at the port. Needs a charge count and 9 seats
    /// [default address: 127.0.0.1]
    #[arg(long, env = "LOADTEST_RACE_PAYMENT_PROXY", hide_env_values = true)]
    #[arg(value_name = "[ADDRESS:]PORT=URL")]
    pub payment_proxy: Option<String>,

    /// Let the payment proxy return a key's first reply, as a payment gateway does, for a stub that ignores
    /// idempotency keys
    #[arg(long, env = "LOADTEST_RACE_REPLAY_KEYS", value_parser = FalseyValueParser::new())]
    pub replay_keys: bool,

    /// A request that confirms an order, such as a webhook, as `METHOD URL [BODY]`; repeatable. Each order
    /// gets the first, and one order gets all of them repeatedly. Use with --count
    #[arg(long, env = "LOADTEST_RACE_CONFIRM", hide_env_values = true, value_name = "REQUEST")]
    pub confirm: Vec<String>,

    /// The request that cancels an order, written as for --confirm. It is sent repeatedly after the sell-out
    #[arg(long, env = "LOADTEST_RACE_CANCEL", hide_env_values = true, value_name = "REQUEST")]
    pub cancel: Option<String>,

    /// How long the shop holds the seats of an unconfirmed order (max 3600). The test lets one expire. Use
    /// with --confirm
    #[arg(long, env = "LOADTEST_RACE_HOLD_SECONDS", value_name = "SECONDS")]
    #[arg(value_parser = super::parse::whole(1..=3_600))]
    pub hold_seconds: Option<u32>,

    /// The most tickets that the shop allows one buyer (max 100). Use with --count and {buyer}
    #[arg(long, env = "LOADTEST_RACE_MAX_PER_BUYER", value_name = "TICKETS")]
    #[arg(value_parser = super::parse::whole(1..=100))]
    pub max_per_buyer: Option<u32>,

    /// How long a count must be stable to be final; 5 times as long while tickets are missing or the charges
    /// are off (max 20) [default: 2]
    #[arg(long, env = "LOADTEST_RACE_COUNT_WAIT", value_name = "SECONDS")]
    #[arg(value_parser = super::parse::whole(0..=20))]
    pub count_wait: Option<u32>,

    /// Number of rounds (max 1000); stops at the first that does not pass. Requires --reset, --reset-command
    /// or reset() in a script
    #[arg(long, env = "LOADTEST_RACE_ROUNDS", default_value_t = 1)]
    #[arg(value_parser = super::parse::whole(1..=1_000))]
    pub rounds: u32,

    /// POST to this URL before each round, without your headers or cookies. It must delete all tickets and
    /// leave exactly --seats free seats
    #[arg(long, env = "LOADTEST_RACE_RESET", hide_env_values = true, value_name = "URL")]
    pub reset: Option<String>,

    /// Reset the shop with a shell command instead. It runs in sh with a 30-second timeout, and its output is
    /// never printed
    #[arg(long, env = "LOADTEST_RACE_RESET_COMMAND", hide_env_values = true, value_name = "COMMAND")]
    #[arg(conflicts_with = "reset")]
    pub reset_command: Option<String>,

    /// The shop processes orders asynchronously, so a successful response does not imply a ticket. Use with
    /// --count. Not needed if the shop returns 202
    #[arg(long, env = "LOADTEST_RACE_QUEUED", value_parser = FalseyValueParser::new())]
    pub queued: bool,

    /// Text that identifies a sale, in the response body or redirect URL; takes precedence over
    /// --refused-text
    #[arg(long, env = "LOADTEST_RACE_SOLD_TEXT", value_name = "TEXT")]
    pub sold_text: Option<String>,

    /// Text that identifies a "sold out" or "seat taken" response, regardless of its status code
    #[arg(long, env = "LOADTEST_RACE_REFUSED_TEXT", value_name = "TEXT", allow_negative_numbers = true)]
    pub refused_text: Option<String>,

    /// JSON field that identifies the assigned seat, such as ticket.seat, or several, such as row,seat. Two
    /// buyers with the same value count as an oversell. `none` disables the comparison
    #[arg(long, env = "LOADTEST_RACE_SEAT_FIELD", value_name = "FIELD")]
    pub seat_field: Option<String>,

    /// Write a report: .json, or .xml for JUnit; repeatable
    #[arg(long, env = "LOADTEST_RACE_REPORT_FILE", value_name = "FILE", conflicts_with = "init")]
    pub report_file: Vec<PathBuf>,

    /// Create a script for extra steps such as a login, and exit [default: own-shop.js]
    #[arg(long, env = "LOADTEST_RACE_INIT", value_name = "FILE", conflicts_with = "script")]
    #[arg(num_args = 0..=1, default_missing_value = "own-shop.js")]
    pub init: Option<PathBuf>,

    /// Run a script created by --init
    #[arg(long, env = "LOADTEST_RACE_SCRIPT", value_name = "FILE")]
    pub script: Option<PathBuf>,

    /// Set a variable in the script's __ENV; repeatable
    #[arg(short, long, env = "LOADTEST_RACE_ENV", hide_env_values = true, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
}
