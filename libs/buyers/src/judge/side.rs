//! Judges the *sides* of an experiment: its variants, which differ in one setting.
//!
//! A side gets the verdict of its worst round, but one round with a race is enough to test it. If the
//! experiment has a *control*, a side without the protection, the race must have done damage there. Otherwise
//! the other sides had nothing to prevent.

use ticketing_types::Strategy;

use super::Verdict::{self, Damage, Fail, Pass, Skipped, Unknown, Untested};
use super::reasons::side_reason;
use crate::{Medians, RoundReport, SideReport};

/// One side of an experiment, and its rounds.
#[derive(Debug, Clone)]
pub struct Side {
    /// This side's value of the varied setting, such as `raft`.
    pub setting: &'static str,
    /// How inventory protects the seats.
    pub strategy: Strategy,
    /// The rounds that ran.
    pub rounds: Vec<RoundReport>,
    /// Why the shop could not run more of them.
    pub unavailable: Option<String>,
}

/// What an experiment's sides are compared with.
#[derive(Debug, Clone, Copy)]
pub struct Control {
    /// The setting under which damage is expected. The experiment need not have such a side.
    pub setting: &'static str,
    /// Says that there was no damage, such as "no seat was oversold".
    pub no_damage: &'static str,
    /// For an experiment that has one round per arrival rate.
    pub rates: Option<Rates>,
}

/// The arrival rates of an experiment. A rate is *missed* if the load generator or the shop did not keep up.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the names say it all")]
pub struct Rates {
    pub planned: usize,
    pub missed: usize,
    /// Whether the control had damage at a rate that was not missed.
    pub has_damage: bool,
}

impl Control {
    /// For strategies that may race for seats or for money.
    pub const ANY_DAMAGE: Self = Self { setting: "none", no_damage: "there was no damage", rates: None };
}

impl Rates {
    /// Whether at least half of the rates were missed. Fewer are tolerated, so that a slow machine still
    /// gets a result.
    pub fn are_too_few(self) -> bool {
        2 * self.missed >= self.planned
    }
}

/// Judges each side.
pub fn sides(sides: Vec<Side>, control: Option<Control>) -> Vec<SideReport> {
    let objection = control.and_then(|control| {
        let tested = sides.iter().find(|side| side.setting == control.setting)?.tested();
        match (control.rates, tested) {
            (Some(rates), _) if rates.are_too_few() => Some((Unknown, "too few rates were measured".into())),
            (Some(Rates { has_damage: true, .. }), _) | (None, Damage | Fail) => None,
            (Some(_), Damage | Fail) => {
                Some((Untested, "the side without the protection had damage only at missed rates".into()))
            }
            (None, Skipped | Unknown) => {
                Some((Untested, "the side without the protection has no result to compare with".into()))
            }
            _ => Some((Untested, format!("{} without the protection either", control.no_damage))),
        }
    });
    sides.into_iter().map(|side| side.judge(objection.clone())).collect()
}

/// Returns the verdict on an experiment: on all its sides together. `Damage` means that no side passed.
///
/// This is the only ranking of strategies. A strategy's rounds follow the order of [`Verdict`].
pub fn experiment<'a>(sides: impl IntoIterator<Item = &'a SideReport>) -> Verdict {
    let sides = Vec::from_iter(sides);
    if let [side] = sides[..] {
        return side.verdict;
    }
    // A side without a guarantee can never pass, so its luck does not make the experiment untested.
    let verdicts: Vec<_> = sides.iter().filter(|side| !side.is_lucky).map(|side| side.tested).collect();
    let most_important = [Fail, Unknown, Untested, Pass, Damage].into_iter().find(|v| verdicts.contains(v));
    most_important.unwrap_or(if verdicts.len() < sides.len() { Untested } else { Skipped })
}

impl Side {
    /// Returns a strategy's side, without rounds.
    pub fn new(strategy: Strategy, unavailable: Option<String>) -> Self {
        Self { setting: strategy.name(), strategy, rounds: Vec::new(), unavailable }
    }

    /// Returns the side that consists of this one round.
    pub fn of_round(round: RoundReport) -> Self {
        let side = Self::new(round.strategy, None);
        Self { rounds: vec![round], ..side }
    }

    /// Returns the greatest verdict of any round on the protection that the experiment tests.
    fn tested(&self) -> Verdict {
        self.rounds.iter().map(|round| round.protections.tested).max().unwrap_or(Skipped)
    }

    /// `objection` has the verdict and the reason if the control shows that a clean side proves nothing.
    fn judge(self, objection: Option<(Verdict, String)>) -> SideReport {
        let rounds = &self.rounds;
        let worst = rounds.iter().map(|round| round.verdict).max().unwrap_or(Skipped);
        let has_raced = rounds.iter().any(|round| round.protections.has_raced);
        let has_only_retry_charges = rounds.iter().any(|round| round.protections.has_only_retry_charges);
        let substituted = rounds.iter().find(|round| round.protections.was_substituted);
        let because = |verdict| (verdict, side_reason(verdict, rounds));

        let mut is_lucky = false;
        let (tested, reason) = match (worst, self.tested(), self.unavailable, objection) {
            (Skipped, _, reason, _) => (Skipped, reason.unwrap_or_else(|| "no round was run".into())),
            // A violation stands, even if the side became unavailable later.
            (Fail, ..) => because(Fail),
            _ if let Some(round) = substituted => (Skipped, round.reason.clone()),
            (_, _, Some(why), _) => (Unknown, format!("not available after round {}: {why}", rounds.len())),
            (_, Damage, ..) => because(Damage),
            (Unknown, ..) | (_, Unknown, ..) => because(Unknown),
            _ if has_only_retry_charges => (Untested, "retries caused all its extra charges".into()),
            _ if !has_raced => because(Untested),
            (.., Some(objection)) => objection,
            (_, Untested, ..) => {
                is_lucky = true;
                because(Untested)
            }
            _ => because(Pass),
        };

        // The other protection can rule out a pass, too: by its damage, or by guaranteeing nothing.
        let is_outranked = match worst {
            Damage => matches!(tested, Pass | Untested) && !has_only_retry_charges,
            _ => worst == Untested && tested == Pass,
        };
        let (verdict, reason) = if is_outranked { because(worst) } else { (tested, reason) };
        let medians = Medians::of(rounds);
        let Self { setting, strategy, rounds, .. } = self;
        SideReport { setting, name: strategy, verdict, reason, tested, is_lucky, rounds, medians }
    }
}
