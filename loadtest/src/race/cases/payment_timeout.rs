//! The stub charges a card, and the proxy holds the reply until the shop gives up on it. Shops often handle
//! a timeout in other code than a closed connection.

use super::Case;
use super::trial::{self, Setup, Trial};
use crate::race::finding::{Doubt, Finding, Proof, Skip};
use crate::race::payment_proxy::Target;
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::{Money, Sale};

#[derive(Default)]
pub(super) struct PaymentTimeout {
    pub(super) trial: Option<Trial>,
}

impl Case for PaymentTimeout {
    /// It takes a seat that the other cases have left.
    fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip> {
        match (&plan.proxy_url, kind) {
            (None, _) => Err(Skip::Flag("--payment-proxy")),
            (Some(_), RoundKind::First) if plan.hold_reply_for().is_zero() => Err(Skip::NoTimeout),
            (Some(_), RoundKind::First) => Ok(0),
            (Some(_), _) => Err(Skip::OtherRound),
        }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        match &round.charging_call {
            _ if round.extra_charges > 0 || round.second_tickets > 0 => Err(Skip::AfterExtraCharge),
            None => Err(Skip::NoChargingCall),
            Some(_) => round.can_spare(1, round.plan.has_carts),
        }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let Some(target) = round.charging_call.clone() else { return Ok(()) };
        let target = Target { hold_for: Some(round.plan.hold_reply_for()), ..target };
        let charges = trial::charge_counter(&round.charges)?.reach(round.taken)?;
        self.trial = Some(trial::run(round, &Setup { target, charges, count_wait: None })?);
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let money = sale.money();
        let Some((trial, lost)) = self.trial.as_ref().and_then(|trial| Some((trial, trial.lost()?))) else {
            return sale.mishap.clone().map_or(Finding::Skipped(Skip::NoTimeout), Finding::unknown);
        };
        trial.excess(sale, &money).unwrap_or_else(|| match money {
            _ if trial.is_open() => Finding::unknown(Doubt::NoReaction(lost.name.clone())),
            Money::Unclear(doubt) => Finding::unknown(trial.rejected_repeat().unwrap_or(doubt)),
            Money::Over { .. } => Finding::unknown(Doubt::OverchargedElsewhere),
            Money::Right { .. } => Finding::Pass(Proof::PaymentTimeout {
                call: lost.name.clone(),
                has_persisted: trial.has_persisted(sale),
            }),
        })
    }
}
