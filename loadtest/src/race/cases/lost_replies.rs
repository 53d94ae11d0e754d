//! For each payment call of a purchase, one buyer loses its reply. The card may then be charged, and the shop
//! does not know. That buyer must end with one charge and a ticket, or with neither.

use indexmap::IndexSet;

use super::Case;
use super::trial::{self, Setup, Trial};
use crate::race::finding::{Doubt, Finding, Proof, Skip};
use crate::race::payment_proxy::{Call, Target};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::{FirstPayment, Money, Sale};

/// How many buyers lose a reply. Each needs a seat.
pub(in crate::race) const CALLS_MAX: usize = 4;

#[derive(Default)]
pub(super) struct LostReplies {
    pub(super) trials: Vec<Trial>,
}

impl Case for LostReplies {
    fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip> {
        match (&plan.proxy_url, kind) {
            (None, _) => Err(Skip::Flag("--payment-proxy")),
            (Some(_), RoundKind::First) => Ok(CALLS_MAX as i64),
            (Some(_), _) => Err(Skip::OtherRound),
        }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let usual = usual_calls(&round.first_payment);
        // A shop that sells a repeat again has failed already, and would do so on each retry.
        if usual.is_empty() || round.second_tickets > 0 {
            return Ok(());
        }
        // The charges of the earlier buyers must not count as those of the next one.
        let mut charges = trial::charge_counter(&round.charges)?.reach(round.taken)?;
        // If no lost call has charged, its card may have been declined with a 200. So more buyers follow.
        let positions = (0..usual.len()).chain((0..usual.len()).rev().cycle()).take(CALLS_MAX);
        for (turn, position) in positions.enumerate() {
            let is_second_pass = turn >= usual.len();
            if is_second_pass && (round.charging_call.is_some() || round.plan.confirms()) {
                break;
            }
            let Call { name, route, .. } = usual[position].clone();
            let skip = usual[..position].iter().filter(|earlier| earlier.route == route).count();
            let count_wait = is_second_pass.then_some(round.plan.count_wait);
            let setup = Setup { target: Target { route, skip, hold_for: None }, charges, count_wait };
            let trial = Trial { target: name, ..trial::run(round, &setup)? };
            if trial.has_lost_a_charge {
                round.charging_call = Some(setup.target);
            }
            charges += trial.charges;
            self.trials.push(trial);
        }
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let money = sale.money();
        let excesses = self.trials.iter().filter_map(|trial| trial.excess(sale, &money));
        if let Some(worst) = excesses.rev().max_by_key(Finding::verdict) {
            return worst;
        }
        match (self.gap(sale), money) {
            // The buyer pays at the gateway, so the shop's own calls need not charge.
            (Some(Doubt::NoLostCallCharged), _) if sale.plan.confirms() => {
                Finding::Skipped(Skip::NoChargingCall)
            }
            (Some(doubt), _) | (None, Money::Unclear(doubt)) => {
                Finding::unknown(self.trials.iter().find_map(Trial::rejected_repeat).unwrap_or(doubt))
            }
            (None, Money::Over { .. }) => Finding::unknown(Doubt::OverchargedElsewhere),
            (None, Money::Right { .. }) => Finding::Pass(self.proof(sale)),
        }
    }
}

/// Returns the calls of the first purchase whose replies can be lost.
fn usual_calls(first: &FirstPayment) -> Vec<Call> {
    let mut keys = IndexSet::new();
    let calls =
        first.calls.iter().filter(|call| !call.is_read && (call.is_success() || call.reply.is_none()));
    calls.filter(|call| call.key.is_none() || keys.insert(call.identity)).cloned().collect()
}

impl LostReplies {
    /// Says what the trials have left untested.
    fn gap(&self, sale: &Sale) -> Option<Doubt> {
        let first = &sale.record.first_payment;
        let usual = usual_calls(first);
        let failed_call = sale.record.calls.last().filter(|call| !call.is_success() && !call.is_read);
        let failure = failed_call
            .and_then(|call| Some(Doubt::CallFailed { call: call.name.clone(), status: call.reply?.status }));
        let not_lost = self.trials.iter().find(|trial| {
            // A purchase may omit a call of the first one, such as the request for an access token.
            trial.lost().is_none() && !(trial.purchases(sale) > 0 && trial.is_usual(sale))
        });
        let open = self.trials.iter().find(|trial| trial.is_open()).and_then(Trial::lost);

        Some(match (not_lost, open) {
            _ if !sale.has_succeeded => return failure,
            _ if self.trials.is_empty() && sale.mishap.is_some() => return None,
            _ if sale.record.calls.is_empty() => Doubt::NoCall,
            _ if usual.is_empty() => Doubt::NoLostCallCharged,
            _ if self.trials.is_empty() => Doubt::RepeatsFailed,
            _ if !first.is_charged => Doubt::FirstNotCharged,
            _ if usual.len() > CALLS_MAX => Doubt::TooManyCalls { calls: usual.len() },
            (Some(trial), _) => {
                Doubt::NotLost { call: trial.target.clone(), has_other_calls: !trial.calls.is_empty() }
            }
            (_, Some(call)) => Doubt::NoReaction(call.name.clone()),
            _ if !self.trials.iter().any(|trial| trial.has_lost_a_charge) => Doubt::NoLostCallCharged,
            _ => return None,
        })
    }

    fn proof(&self, sale: &Sale) -> Proof {
        let losses = Vec::from_iter(self.trials.iter().filter_map(|trial| Some((trial, trial.lost()?))));
        let has_persisted = losses.iter().any(|(trial, _)| trial.has_persisted(sale));
        let has_not_retried =
            losses.iter().any(|(trial, _)| trial.purchases(sale) > 0 && !trial.was_retried());
        let calls =
            Vec::from_iter(IndexSet::<_>::from_iter(losses.iter().map(|(_, lost)| lost.name.clone())));
        Proof::LostReplies { calls, has_persisted, has_not_retried, is_from_round_1: false }
    }
}
