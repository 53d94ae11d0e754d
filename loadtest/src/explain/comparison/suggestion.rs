//! Chooses the follow-up command that a comparison's summary suggests.
//!
//! Nothing is suggested if another run would not help. A suggested comparison writes to a new folder, to
//! preserve the report that the summary has just pointed to.

use buyers::judge::CheckId;
use buyers::{RoundReport, Verdict};
use ticketing_types::Strategy;
use ticketing_types::strategy::Server;

use crate::cli::{CommandLine, CompareArgs};
use crate::experiment::Experiment;
use crate::explain::caveats::Caveats;
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::comparison::Comparison;

/// The flags that can make an experiment too small for its race.
const SIZE_FLAGS: [&str; 3] = ["buyers", "capacity", "events"];
/// With fewer buyers, a race is unlikely.
const BUYERS_MIN: u64 = 10;
/// Sets the capacity in a suggested run with fewer buyers, so that seats stay scarce.
const BUYERS_PER_SEAT: u64 = 10;
/// The `--widen-ms` value suggested after `traffic`.
const DELAY_MS: u32 = 20;

impl Comparison {
    /// Returns the follow-up command, if any. `line` is this run's command line.
    pub(super) fn suggestion(&self, caveats: &Caveats, line: &CommandLine) -> Option<SuggestedCommand> {
        caveats.choose_suggestion(self.with_fewer_buyers(line), self.after_undisturbed_run(line))
    }

    /// Suggests about half as many buyers as the worst overloaded round served.
    fn with_fewer_buyers(&self, line: &CommandLine) -> Option<SuggestedCommand> {
        // `--buyers` applies only to the experiments that send all buyers at once.
        let bursts =
            self.experiments.iter().filter(|report| !report.name.is_staged() && report.traffic.is_none());
        let overloaded = bursts.flat_map(|report| report.rounds()).filter(|round| round.unserved > 0);
        let served = overloaded.map(|round| round.account.served()).min()?;

        // Round down to a multiple of the minimum.
        let buyers = served / 2 / BUYERS_MIN * BUYERS_MIN;
        if buyers == 0 {
            return None;
        }

        let mut line = line.clone().with("buyers", buyers);
        if self.experiments.iter().any(|report| report.name == Experiment::LastTickets) {
            line = line.without(&["events"]).with("capacity", buyers / BUYERS_PER_SEAT);
        }
        Some(SuggestedCommand::new("To repeat the run with fewer buyers", &line.in_new_folder("fewer")))
    }

    /// Chooses the follow-up for a run without faults, outages or overload.
    fn after_undisturbed_run(&self, line: &CommandLine) -> Option<SuggestedCommand> {
        let outcomes: Vec<_> = self.experiments.iter().map(|report| report.verdict).collect();
        let rounds = || self.experiments.iter().flat_map(|report| report.rounds());

        let is_held_lock_untested = |round: &RoundReport| {
            round.checks.contains_key(&CheckId::HeldLock) && round.verdict == Verdict::Untested
        };
        if rounds().any(is_held_lock_untested) || outcomes.iter().any(|outcome| outcome.is_problem()) {
            // The report already has all the reasons, so another run would add nothing.
            return None;
        }
        if outcomes.iter().all(|outcome| *outcome == Verdict::Skipped) {
            return self.on_new_shop(line);
        }
        if let Some(curve) = self.experiments.iter().find_map(|report| report.traffic.as_ref()) {
            let delay_matters = curve.known().any(|point| !point.is_saturated());
            return delay_matters.then(|| with_delay_toggled(line));
        }
        if outcomes.contains(&Verdict::Untested) {
            let has_custom_size = SIZE_FLAGS.iter().any(|flag| line.has(flag));
            let usual = line.clone().without(&SIZE_FLAGS).in_new_folder("usual");
            return has_custom_size.then(|| SuggestedCommand::new("To run it at its usual size", &usual));
        }

        let has_passed_with_cluster =
            |round: &RoundReport| round.strategy == Strategy::Raft && round.verdict == Verdict::Pass;
        if !rounds().any(has_passed_with_cluster) {
            return None;
        }
        let traffic = line.clone().for_same_shop().with("experiments", "traffic").in_new_folder("traffic");
        Some(SuggestedCommand::new("To see how few buyers are enough for a race", &traffic))
    }

    /// Suggests a temporary shop if that would help: it has the lock cluster and allows faults, but has no
    /// external servers.
    fn on_new_shop(&self, line: &CommandLine) -> Option<SuggestedCommand> {
        let mut strategies = self.experiments.iter().flat_map(|report| &report.sides).map(|side| side.name);
        let can_run =
            strategies.all(|strategy| matches!(strategy.server(), None | Some(Server::LockCluster)));
        let line = line.clone().for_own_shop()?.in_new_folder("new-shop");
        can_run.then(|| SuggestedCommand::new("To run them on a new shop", &line))
    }
}

/// Suggests the sale that measures what the user's strategies cost, on the user's database.
pub(crate) fn cost_command(args: &CompareArgs) -> SuggestedCommand {
    let is_chosen = args.given.strategies && args.strategies.len() > 1;
    let strategies = if is_chosen { &args.strategies[..] } else { &[Strategy::Atomic, Strategy::Raft] };
    let names: Vec<_> = strategies.iter().map(|strategy| strategy.name()).collect();
    let sale = args.command_line().for_subcommand("sale").with("strategies", names.join(","));
    let sale = sale.with("rate", 100).with("events", 1).with("capacity", 500);
    SuggestedCommand::new("To measure what each protection costs, with a release build", &sale)
}

/// Suggests `traffic` again with `--widen-ms` toggled. That flag delays each sale between its read and its
/// write.
fn with_delay_toggled(line: &CommandLine) -> SuggestedCommand {
    let traffic =
        line.clone().for_same_shop_with(&["quick", "rates", "capacity"]).with("experiments", "traffic");
    if line.has("widen-ms") {
        SuggestedCommand::new("To compare this with a shop without the delay", &traffic.in_new_folder("fast"))
    } else {
        let slower = traffic.with("widen-ms", DELAY_MS).in_new_folder("slow");
        SuggestedCommand::new("To see a shop that is slower between read and write", &slower)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sale_for_costs_has_the_strategies_and_the_database_but_no_password() {
        let flags =
            "compare --strategies transaction,atomic,row --buyers 9 --database-url postgres://me:secret@db";
        let command = cost_command(&testkit::parse_flags(flags.split(' '))).command.replace('\'', "");
        let sale = &command[command.find("sale ").unwrap()..];
        assert!(
            sale.contains(" --database-url postgres://me:***@db --strategies transaction,atomic,row "),
            "{sale}"
        );
        assert!(testkit::parse_flags::<crate::cli::SaleArgs>(sale.split(' ')).rate.is_some());
    }

    /// An end-to-end test would be flaky, because a busy machine does not get this suggestion.
    #[test]
    fn traffic_suggests_itself_with_the_other_delay_and_only_with_flags_that_it_accepts() {
        let mut command = "compare --experiments all,traffic --buyers 9 --rates 5 --out here".to_owned();

        // Follow the suggestion twice: the first adds the delay, and the second removes it.
        for (delay_ms, folder) in [(20, "here/slow"), (0, "here/slow/fast")] {
            let args = testkit::parse_flags::<CompareArgs>(command.split(' '));
            let next = with_delay_toggled(&args.command_line().with_reports_in(&args.out));
            command = next.command[next.command.rfind("compare ").unwrap()..].to_owned();

            let next = testkit::parse_flags::<CompareArgs>(command.split(' '));
            assert_eq!(next.check_unused_flags().unwrap(), [""; 0]);
            assert_eq!(next.experiments, [Experiment::Traffic]);
            assert_eq!(next.rates, [5]);
            assert_eq!(next.widen_ms, delay_ms);
            assert_eq!(next.out.to_str(), Some(folder));
        }
    }
}
