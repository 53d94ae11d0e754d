//! Explains a sale's result in prose: what happened, why, whether that was expected, and what to run next.
//!
//! *Damage* means oversold seats, a wrong stock or double charges. It is expected with an unsafe strategy.

use buyers::judge::Protections;
use buyers::{Plan, RoundReport, Verdict};
use ticketing_types::{ChargeStrategy, Strategy, plural};

use crate::cli::CommandLine;
use crate::explain::caveats::{Caveats, DOUBLE_CHARGES, LAST_SEAT};
use crate::explain::explanation::{Explanation, truncate_reason, why_unknown};
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::conditions::Conditions;
use crate::measurements::stats::TicketStats;
use crate::measurements::threshold::Threshold;
use crate::plan::sale::advice::{Advice, Load};

/// The `--double-clicks` percentage in a suggested command.
const SUGGESTED_DOUBLE_CLICKS: u32 = 20;

/// The flags that a suggested sale keeps, besides those that select the shop. Flags for reports and logs are
/// dropped, so that this sale's files are not overwritten.
const SALE_FLAGS: [&str; 21] = [
    "quick",
    "script",
    "strategy",
    "charge-strategy",
    "events",
    "capacity",
    "quantity",
    "double-clicks",
    "rate",
    "users",
    "increase-rate",
    "increase-time",
    "decrease-rate",
    "decrease-time",
    "run-time",
    "iterations",
    "test-plan",
    "throttle-requests",
    "timeout",
    "threshold",
    "strict",
];

const WHY_OVERSOLD: &str = "Two purchases read the same number of free seats, and both wrote that number \
    minus their own. So the second write undid the first.";
const WHY_CHARGED_TWICE: &str = "Both clicks of a buyer found no earlier purchase, so both were charged.";

/// A sale after its audit.
pub(crate) struct AuditedSale<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) load: Load,
    pub(crate) thresholds: &'a [Threshold],
    pub(crate) report: &'a RoundReport,
    pub(crate) tickets: &'a TicketStats,
}

/// A sale to suggest next.
struct FollowUp {
    /// The words that introduce the command, such as "To test double clicks, too".
    purpose: &'static str,
    line: CommandLine,
}

impl AuditedSale<'_> {
    /// Collects what limits the result: disruptions, unserved buyers, and races that the sale did not test.
    pub(crate) fn caveats(&self, conditions: &Conditions) -> Caveats {
        let Protections { seats, charges, .. } = self.report.protections;
        let untested = [(LAST_SEAT, seats), (DOUBLE_CHARGES, charges)].into_iter();
        let untested =
            untested.filter(|(_, verdict)| !verdict.is_tested()).map(|(race, _)| race.to_owned()).collect();
        let mut caveats = Caveats { untested, ..Caveats::new(conditions) };
        caveats.add_buyers_of(self.report);
        caveats
    }

    /// Describes the audit in one line. For a sale without contention, it ends with better flags.
    pub(crate) fn summary(&self) -> String {
        if self.report.verdict == Verdict::Untested && !self.report.protections.has_raced {
            return Advice::for_contention(self.load, self.report).text();
        }
        self.report.reason.clone()
    }

    /// Builds the explanation. `line` is this sale's command line.
    pub(crate) fn explanation(&self, caveats: &Caveats, line: CommandLine) -> Explanation {
        let line = line.for_same_shop_with(&SALE_FLAGS);
        let reason = truncate_reason(&self.report.reason);
        let (mut reasons, follow_up) = match self.report.verdict {
            Verdict::Fail => {
                (vec![format!("This was not expected. The shop's records show: {reason}.")], None)
            }
            Verdict::Damage => (self.explain_damage(), self.suggest_protection(line.clone())),
            Verdict::Pass | Verdict::Untested => {
                let (reasons, next) = self.explain_no_damage(line.clone());
                (reasons, Some(next))
            }
            _ => {
                let reason = why_unknown(self.report).unwrap_or(reason);
                (vec![format!("This sale cannot say whether the protection works: {reason}.")], None)
            }
        };
        // If some buyers were not served, a warning already gives these counts.
        if caveats.buyers.not_served() == 0 {
            reasons.push(caveats.describe_buyers() + ".");
        }

        // Never suggest the command that just ran.
        let follow_up = follow_up
            .filter(|next| !next.line.is_same_as(&line))
            .map(|next| SuggestedCommand::new(next.purpose, &next.line));
        let smaller_sale = Advice::fewer_users(self.load, self.report).map(|advice| {
            SuggestedCommand::new(
                "To try a smaller sale, with fewer buyers",
                &self.apply_advice(&advice, line),
            )
        });
        Explanation::new(
            self.describe_outcome(),
            caveats,
            reasons,
            caveats.choose_suggestion(smaller_sale, follow_up),
        )
    }

    /// Returns the opening sentences, on the tickets sold and the cards charged.
    fn describe_outcome(&self) -> String {
        let TicketStats { seats, sold, oversold, double_charged, sold_but_offered, .. } = *self.tickets;
        let mut sentences = match sold.zip(oversold) {
            Some((sold, oversold)) => vec![self.describe_seats(sold, oversold)],
            None => vec![format!("The tickets for {} could not be counted.", plural(seats, "seat"))],
        };
        sentences.extend(double_charged.and_then(|count| self.describe_charges(count)));
        // If only the charges are wrong, mention them first.
        if oversold == Some(0) && sold_but_offered == 0 && double_charged > Some(0) {
            sentences.reverse();
        }
        sentences.join(" ")
    }

    fn describe_seats(&self, sold: i64, oversold: i64) -> String {
        let protection = match self.plan.strategy {
            Strategy::None => "Without a lock".to_owned(),
            Strategy::Raft => "With the lock and check".to_owned(),
            other => format!("With the strategy {other}"),
        };
        let TicketStats { seats, sold_but_offered, .. } = *self.tickets;
        let sale = format!("the shop sold {} for {}", plural(sold, "ticket"), plural(seats, "seat"));
        let mut text = match oversold {
            0 => format!("{protection}, {sale}."),
            _ if oversold == sold - seats => format!("{protection}, {sale}: {oversold} too many."),
            _ => format!(
                "{protection}, {sale}. Some events have seats left, but others got {oversold} too many."
            ),
        };
        if sold_but_offered > 0 {
            text +=
                &format!(" It still offers {} that it has already sold.", plural(sold_but_offered, "seat"));
        }
        text
    }

    /// Returns `None` if there were neither double clicks nor double charges.
    fn describe_charges(&self, double_charged: i64) -> Option<String> {
        let damage = match double_charged {
            0 => "charged no card twice".to_owned(),
            count => format!("made {}", plural(count, "extra charge")),
        };
        match self.tickets.double_clicks {
            0 if double_charged == 0 => None,
            0 => Some(format!("The shop {damage}.")),
            // "At least", because the count includes only buyers whose clicks could both have been charged.
            clicks => Some(format!(
                "At least {} bought with a double click, and the shop {damage}.",
                plural(clicks, "buyer")
            )),
        }
    }

    fn has_seat_race(&self) -> bool {
        self.report.oversold > 0 || self.tickets.sold_but_offered > 0
    }

    fn has_charge_race(&self) -> bool {
        self.report.double_charged > 0 && self.tickets.double_clicks > 0
    }

    /// Explains damage that the settings allow.
    fn explain_damage(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        let mut settings = Vec::new();
        if self.has_seat_race() {
            reasons.push(WHY_OVERSOLD.to_owned());
            settings.push(format!("--strategy {}", self.plan.strategy));
        }
        if self.has_charge_race() {
            reasons.push(WHY_CHARGED_TWICE.to_owned());
            // Without an explicit charge strategy, `--strategy` determines it.
            settings.push(match self.plan.charge_strategy {
                Some(strategy) => format!("--charge-strategy {strategy}"),
                None => format!("--strategy {}", self.plan.strategy),
            });
            settings.dedup();
        }
        if (self.has_seat_race() && self.plan.strategy == Strategy::RaftUnfenced)
            || (self.has_charge_race() && self.plan.charge_strategy() == ChargeStrategy::RaftUnfenced)
        {
            reasons
                .push("A holder had lost its lock, and only a write check could have stopped it.".to_owned());
        }
        if reasons.is_empty() {
            reasons.push(format!("The shop's records show: {}.", truncate_reason(&self.report.reason)));
        }

        let settings = if settings.is_empty() { "these settings".to_owned() } else { settings.join(" and ") };
        reasons.push(format!("This damage is expected with {settings}."));
        reasons
    }

    /// Explains what a sale without damage proves. Also returns a follow-up command and its purpose.
    fn explain_no_damage(&self, line: CommandLine) -> (Vec<String>, FollowUp) {
        const MORE_CHANCES: &str = "To give the race more chances";

        if self.tickets.contested == 0 {
            let advice = Advice::for_contention(self.load, self.report);
            let reason = format!("No seat was oversold, but that proves nothing: {}.", advice.reason);
            let line = self.apply_advice(&advice, line);
            return (vec![reason], FollowUp { purpose: "To let buyers compete for the last seats", line });
        }
        if self.report.protections.seats != Verdict::Pass {
            let reason = format!(
                "No seat was oversold, but --strategy {} does not guarantee that. The race did not happen in \
                 this sale.",
                self.plan.strategy
            );
            let line = self.apply_advice(&Advice::more_rivals(self.load), line);
            return (vec![reason], FollowUp { purpose: MORE_CHANCES, line });
        }

        // The protection of the seats was tested, and held. That leaves the charges.
        let mut reasons =
            vec!["Several buyers wanted a last seat at the same moment, and only one got it.".to_owned()];
        if self.tickets.double_clicks == 0 {
            // If double clicks were enabled but none tested the protection, suggest the maximum.
            let percent = if self.load.double_clicks > 0 { 100 } else { SUGGESTED_DOUBLE_CLICKS };
            let line = line.without(&["throttle-requests"]).with("double-clicks", percent);
            return (reasons, FollowUp { purpose: "To test double clicks, too", line });
        }
        if self.report.protections.charges != Verdict::Pass {
            reasons.push(format!(
                "But the charge strategy {} does not guarantee one charge. That race did not happen in \
                 this sale.",
                self.report.charge_strategy
            ));
            return (reasons, FollowUp { purpose: MORE_CHANCES, line: line.with("double-clicks", 100) });
        }

        reasons.push("The shop recognized each second click as a repeat.".to_owned());
        let mut line = line.with("strategy", Strategy::None);
        if self.plan.charge_strategy.is_some() {
            line = line.with("charge-strategy", ChargeStrategy::None);
        }
        (reasons, FollowUp { purpose: "To see the same sale without any protection", line })
    }

    /// If a race caused the damage, returns the same command with each unsafe strategy replaced by `raft`.
    fn suggest_protection(&self, mut line: CommandLine) -> Option<FollowUp> {
        if !self.has_seat_race() && !self.has_charge_race() {
            return None;
        }
        if !self.plan.strategy.never_oversells() {
            // Resize the sale too: without contention, the lock would have nothing to prevent.
            if self.tickets.contested == 0 {
                line = self.apply_advice(&Advice::for_contention(self.load, self.report), line);
            }
            line = line.with("strategy", Strategy::Raft);
        }
        // An implicit charge strategy follows `--strategy`, so only an explicit one needs replacing.
        if self.plan.charge_strategy.is_some_and(|strategy| !strategy.never_charges_twice()) {
            line = line.with("charge-strategy", ChargeStrategy::Raft);
        }
        Some(FollowUp { purpose: "To see the lock and check prevent this", line })
    }

    fn apply_advice(&self, advice: &Advice, line: CommandLine) -> CommandLine {
        advice.apply(self.plan, self.thresholds, line)
    }
}

#[cfg(test)]
mod tests;
