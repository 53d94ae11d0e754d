//! [`Plan`]: the settings of a run, from the flags and the script. Settings that cannot work are rejected
//! here, before the first purchase.

use std::time::Duration;

use anyhow::{Context as _, ensure};

use super::cases;
use super::follow_up::FollowUp;
use super::template::{Template, normalize_url};
use crate::cli::RaceArgs;

/// What the user's script defines.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ScriptSteps {
    pub(super) reset: bool,
    pub(super) prepare: bool,
    pub(super) is_sale: bool,
    pub(super) confirm: bool,
    cancel: bool,
    count_tickets: bool,
    count_charges: bool,
    has_named_seats: bool,
    has_carts: bool,
}

/// Where a count comes from.
#[derive(Debug)]
pub(super) enum Source {
    Url(String),
    Command(String),
    Script,
}

/// The JSON fields that identify a seat.
#[derive(Debug, PartialEq)]
pub(super) enum SeatFields {
    Guess,
    Named(Vec<String>),
    /// The seats are unnumbered.
    None,
}

/// What a round is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RoundKind {
    /// The buyers come one by one, so too many tickets cannot be due to a race.
    ResetCheck,
    First,
    /// Round 2 has no first burst, so its final burst finds several free seats.
    AllSeats,
    Later,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) template: Template,
    pub(super) script: ScriptSteps,
    pub(super) seats: i64,
    pub(super) buyers: i64,
    /// The value of `--twice`, on which the buyers' numbers depend.
    pub(super) twice: i64,
    /// How many buyers repeat their purchase. It can be lower, to leave seats for other cases.
    pub(super) repeaters: i64,
    pub(super) has_named_seats: bool,
    pub(super) has_carts: bool,
    pub(super) is_queued: bool,
    pub(super) sold_text: String,
    pub(super) refused_text: String,
    pub(super) seat_fields: SeatFields,
    pub(super) tickets: Option<Source>,
    pub(super) charges: Option<Source>,
    pub(super) count_wait: Duration,
    /// The payment URL that the shop must use, if the proxy runs.
    pub(super) proxy_url: Option<String>,
    pub(super) replays_keys: bool,
    pub(super) confirmations: Vec<FollowUp>,
    pub(super) cancellation: Option<FollowUp>,
    /// How long the shop holds the seats of an unconfirmed order.
    pub(super) hold: Option<Duration>,
    pub(super) max_per_buyer: Option<i64>,
    /// `None` for a single round without a reset.
    pub(super) rounds: Option<u32>,
}

impl Plan {
    pub(super) fn new(
        args: &RaceArgs,
        template: Template,
        script: ScriptSteps,
        proxy_url: Option<String>,
    ) -> anyhow::Result<Self> {
        let seats = i64::from(args.seats.unwrap_or(1));
        let buyers = args.buyers.map_or(seats + 20, i64::from);
        ensure!(buyers > seats, "--buyers must be an integer of at least {}", seats + 1);
        // Each repeat needs two free seats, or a second ticket could not show.
        let twice =
            args.twice.map_or(if seats < 6 { 1.min(seats - 1) } else { 5.min((seats - 1) / 2) }, i64::from);
        ensure!(2 * twice <= seats, "--twice can be at most half of --seats");

        let has_named_seats = script.has_named_seats || template.has("{seat}");
        let has_carts = script.has_carts || template.has("{quantity}");
        ensure!(
            !has_carts || !has_named_seats,
            "carts ({{quantity}}) and named seats ({{seat}}) cannot be tested in one run"
        );

        let has_reset_flag = args.reset.is_some() || args.reset_command.is_some();
        ensure!(
            args.rounds == 1 || has_reset_flag || script.reset,
            "--rounds needs --reset, --reset-command, or reset() in a script"
        );

        let tickets = source("count", &args.count, &args.count_command, script.count_tickets)?;
        let charges = source("charges", &args.charges, &args.charges_command, script.count_charges)?;
        ensure!(!args.replay_keys || proxy_url.is_some(), "--replay-keys needs --payment-proxy");
        if proxy_url.is_some() {
            ensure!(
                charges.is_some(),
                "--payment-proxy needs --charges, --charges-command, or countCharges() in a script"
            );
            ensure!(
                args.twice != Some(0),
                "--payment-proxy cannot be used with --twice 0: a shop without idempotency keys cannot be \
                 retried safely"
            );
        }

        let plan = Self {
            template,
            script,
            seats,
            buyers,
            twice,
            repeaters: twice,
            has_named_seats,
            has_carts,
            is_queued: args.queued,
            sold_text: args.sold_text.clone().unwrap_or_default(),
            refused_text: args.refused_text.clone().unwrap_or_default(),
            seat_fields: seat_fields(args.seat_field.as_deref().unwrap_or_default()),
            tickets,
            charges,
            count_wait: Duration::from_secs(args.count_wait.unwrap_or(2).into()),
            proxy_url,
            replays_keys: args.replay_keys,
            confirmations: args
                .confirm
                .iter()
                .map(|it| FollowUp::parse(it))
                .collect::<Result<_, _>>()
                .context("--confirm")?,
            cancellation: args.cancel.as_deref().map(FollowUp::parse).transpose().context("--cancel")?,
            hold: args.hold_seconds.map(|seconds| Duration::from_secs(seconds.into())),
            max_per_buyer: args.max_per_buyer.map(i64::from),
            rounds: (args.rounds > 1 || has_reset_flag).then_some(args.rounds),
        };
        ensure!(
            plan.hold.is_none() || plan.confirms(),
            "--hold-seconds needs --confirm, or confirm() in a script"
        );
        if plan.max_per_buyer.is_some() {
            ensure!(
                plan.tickets.is_some(),
                "--max-per-buyer needs --count, --count-command, or countTickets() in a script"
            );
            ensure!(
                plan.template.has("{buyer}") || plan.script.prepare,
                "--max-per-buyer needs {{buyer}} in the purchase, or prepare() in a script"
            );
        }
        Ok(Self { repeaters: cases::repeaters(&plan, args.twice.is_none())?, ..plan })
    }

    /// How long an unexpected count must be stable.
    pub(super) fn long_wait(&self) -> Duration {
        5 * self.count_wait
    }

    /// How long the proxy holds a reply. The buyer's own request times out after 60 seconds.
    pub(super) fn hold_reply_for(&self) -> Duration {
        self.long_wait().min(Duration::from_secs(50))
    }

    pub(super) fn confirms(&self) -> bool {
        !self.confirmations.is_empty() || self.script.confirm
    }

    pub(super) fn cancels(&self) -> bool {
        self.cancellation.is_some() || self.script.cancel
    }

    /// Whether a single purchase comes first. The first burst needs two seats, and the final one another.
    pub(super) fn has_lone_purchase(&self) -> bool {
        self.seats >= self.twice + 4
    }

    /// `loadtest race --help` promises this, so that users know how many accounts to create.
    pub(super) fn highest_buyer(&self) -> i64 {
        self.twice + self.buyers + self.seats + 1
    }

    /// Returns the most buyers in the final burst. The first burst normally takes the others.
    pub(super) fn final_burst_max(&self, kind: RoundKind) -> i64 {
        match kind {
            RoundKind::ResetCheck => 0,
            RoundKind::AllSeats => self.buyers,
            RoundKind::First | RoundKind::Later => self.buyers - (self.seats - 2 * self.twice - 20).max(0),
        }
    }
}

fn source(
    flag: &str,
    url: &Option<String>,
    command: &Option<String>,
    has_step: bool,
) -> anyhow::Result<Option<Source>> {
    // Discard the parse error, because it would print the query string, which may contain a token.
    let advice = || format!("--{flag} needs a URL, such as http://127.0.0.1:3000/{flag}");
    Ok(match (url, command) {
        (Some(url), _) => Some(Source::Url(normalize_url(url).ok().with_context(advice)?)),
        (None, Some(command)) => Some(Source::Command(command.clone())),
        (None, None) => has_step.then_some(Source::Script),
    })
}

fn seat_fields(flag: &str) -> SeatFields {
    match Vec::from_iter(flag.split(',').map(str::trim).filter(|name| !name.is_empty()))[..] {
        [] => SeatFields::Guess,
        ["none"] => SeatFields::None,
        ref names => SeatFields::Named(names.iter().map(|&name| name.to_owned()).collect()),
    }
}
