//! Says in plain words what a sale has shown: what happened, why, whether that was expected, and what to run
//! next. Pure.

use buyers::{Plan, RoundReport};
use ticketing_types::{ChargeStrategy, Strategy, plural};

use super::contest::Advice;
use crate::cli::CommandLine;
use crate::judge::conclusion::State;
use crate::judge::story::{Next, Story, briefly};
use crate::measurements::figures::Tickets;

/// The share of double clicks that an ending suggests, in percent.
const SUGGESTED_DOUBLE_CLICKS: u32 = 20;

const WHY_OVERSOLD: &str = "Two purchases read the same number of free seats, and both wrote that number \
    minus one. So two tickets took only one seat.";
const WHY_CHARGED_TWICE: &str = "Both clicks of a buyer found no earlier purchase, so both were charged.";

/// What is known after the audit of a sale.
pub(super) struct Facts<'a> {
    pub(super) plan: &'a Plan,
    pub(super) report: &'a RoundReport,
    pub(super) tickets: &'a Tickets,
    /// The verdict on the shop, without the thresholds.
    pub(super) verdict: State,
    /// Tickets that the shop has not subtracted from its free seats.
    pub(super) uncounted: i64,
    pub(super) is_cut_short: bool,
    /// What to change if no buyers have competed for a last seat.
    pub(super) advice: &'a Advice,
}

impl Facts<'_> {
    /// `line` is the command of this sale.
    pub(super) fn story(&self, line: CommandLine) -> Story {
        // The next run must not replace the reports of this one.
        let line = line.without(&["report-file", "pdf-print-html", "notes"]);
        let reason = briefly(&self.report.reason);
        let (why, next) = match self.verdict {
            State::Fail => {
                let why =
                    format!("This was not expected: it is a fault of the shop. Its records show: {reason}.");
                (vec![why], Next::details(line))
            }
            State::Damage => {
                (self.causes(), Next::new("To see the lock prevent this", &self.protected(line)))
            }
            State::Pass | State::Untested => self.explain_no_damage(line),
            _ => (
                vec![format!("This sale cannot say whether the protection works: {reason}.")],
                Next::details(line),
            ),
        };
        Story { happened: self.happened(), why, next }
    }

    fn happened(&self) -> String {
        let Tickets { seats, sold, oversold, double_charged, .. } = *self.tickets;
        let mut sentences = match sold.zip(oversold) {
            Some((sold, oversold)) => vec![self.seats_in_words(sold, oversold)],
            None => vec![format!("The tickets for {} could not be counted.", plural(seats, "seat"))],
        };
        sentences.extend(double_charged.and_then(|count| self.cards_in_words(count)));
        // The damage comes first.
        if oversold == Some(0) && double_charged > Some(0) {
            sentences.reverse();
        }
        if self.is_cut_short {
            sentences.push("The sale was stopped before its end.".to_owned());
        }
        sentences.join(" ")
    }

    fn seats_in_words(&self, sold: i64, oversold: i64) -> String {
        let protection = match self.plan.strategy {
            Strategy::None => "Without a lock".to_owned(),
            Strategy::Raft => "With the lock".to_owned(),
            other => format!("With the strategy {other}"),
        };
        let seats = self.tickets.seats;
        let sale = format!("the shop sold {} for {}", plural(sold, "ticket"), plural(seats, "seat"));
        match oversold {
            0 => format!("{protection}, {sale}."),
            _ if oversold == sold - seats => format!("{protection}, {sale}: {oversold} too many."),
            _ => format!(
                "{protection}, {sale}. Some events have seats left, but others got {oversold} too many."
            ),
        }
    }

    fn cards_in_words(&self, double_charged: i64) -> Option<String> {
        let cards = match double_charged {
            0 => "no card".to_owned(),
            count => plural(count, "card"),
        };
        match self.tickets.double_clicks {
            0 if double_charged == 0 => None,
            0 => Some(format!("The shop charged {cards} twice.")),
            clicks => Some(format!(
                "{} bought with a double click, and the shop charged {cards} twice.",
                plural(clicks, "buyer")
            )),
        }
    }

    /// Explains damage that the settings allow.
    fn causes(&self) -> Vec<String> {
        let mut why = Vec::new();
        let mut settings = Vec::new();
        if self.report.oversold > 0 || self.uncounted > 0 {
            why.push(WHY_OVERSOLD.to_owned());
            if self.report.oversold == 0 {
                let seats = plural(self.uncounted, "seat");
                why.push(format!(
                    "The shop now offers {seats} too many, and will oversell if more buyers come."
                ));
            }
            settings.push(format!("--strategy {}", self.plan.strategy));
        }
        if self.report.double_charged > 0 && self.tickets.double_clicks > 0 {
            why.push(WHY_CHARGED_TWICE.to_owned());
            // Without its own setting, the money gets its protection from the strategy.
            settings.push(match self.plan.charge_strategy {
                Some(strategy) => format!("--charge-strategy {strategy}"),
                None => format!("--strategy {}", self.plan.strategy),
            });
            settings.dedup();
        }
        if why.is_empty() {
            why.push(format!("The shop's records show: {}.", briefly(&self.report.reason)));
        }
        let settings = if settings.is_empty() { "these settings".to_owned() } else { settings.join(" and ") };
        why.push(format!("This damage is expected with {settings}."));
        why
    }

    /// Says what a sale without damage proves, and how to prove more.
    fn explain_no_damage(&self, line: CommandLine) -> (Vec<String>, Next) {
        if self.tickets.contested == 0 {
            let why = format!("No seat was oversold, but that proves nothing: {}.", self.advice.why);
            return (
                vec![why],
                Next::new("To let buyers compete for the last seats", &self.advice.apply(self.plan, line)),
            );
        }
        if !self.plan.strategy.never_oversells() {
            let why = format!(
                "No seat was oversold, but --strategy {} does not promise that. The race did not happen in \
                 this sale.",
                self.plan.strategy
            );
            let line = Advice::more_rivals(false).apply(self.plan, line);
            return (vec![why], Next::new("To give the race more chances", &line));
        }
        let mut why = vec![
            "Several buyers wanted a last seat at the same moment, and only one got it, as expected."
                .to_owned(),
        ];
        if self.tickets.double_clicks == 0 {
            why.push("No buyer bought with a double click, so double charges were not tested.".to_owned());
            let line = line.without(&["throttle-requests"]).with("double-clicks", SUGGESTED_DOUBLE_CLICKS);
            return (why, Next::new("To test them, too", &line));
        }
        if !self.charge_strategy().never_charges_twice() {
            why.push(format!(
                "But the charge strategy {} does not promise one charge. That race did not happen in this \
                 sale.",
                self.charge_strategy()
            ));
            return (why, Next::new("To give the race more chances", &line.with("double-clicks", 100)));
        }
        why.push("The shop recognized each second click as a repeat.".to_owned());
        let mut line = line.with("strategy", Strategy::None);
        if self.plan.charge_strategy.is_some() {
            line = line.with("charge-strategy", ChargeStrategy::None);
        }
        (why, Next::new("To see the same sale without a lock", &line))
    }

    /// Returns the same sale with a lock wherever its protection promises nothing.
    fn protected(&self, mut line: CommandLine) -> CommandLine {
        if !self.plan.strategy.never_oversells() {
            // With seats for all, the lock could show nothing.
            if self.tickets.contested == 0 {
                line = self.advice.apply(self.plan, line);
            }
            line = line.with("strategy", Strategy::Raft);
        }
        // Without its own setting, the money gets the lock from the strategy.
        if self.plan.charge_strategy.is_some_and(|strategy| !strategy.never_charges_twice()) {
            line = line.with("charge-strategy", ChargeStrategy::Raft);
        }
        line
    }

    fn charge_strategy(&self) -> ChargeStrategy {
        self.report.charge_strategy.unwrap_or(self.plan.charge_strategy())
    }
}
