//! A buyer with a ticket retries after the last sale, and must not get "sold out".

use goose_k6::session::Cookies;

use super::Case;
use crate::race::finding::{Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::{Kind, SoldOut, Step};
use crate::race::round::Round;
use crate::race::sale::Sale;

/// Its evidence is the responses to that buyer.
pub(super) struct LateRetry;

impl Case for LateRetry {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        match plan.twice {
            0 => Err(Skip::NoRepeats),
            // After `prepare`, the retry is another request. It then only helps to find ids, which a count
            // makes needless.
            _ if plan.script.prepare && plan.tickets.is_some() => Err(Skip::HasPrepare),
            _ => Ok(0),
        }
    }

    /// Retries twice, because what differs between these two responses is not the id of a ticket.
    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let Some(mut buyer) = round.repeater.take().filter(|_| round.read_with_late().is_sold_out()) else {
            return Ok(());
        };
        // A shop may look up a key only within the session that it has set. `prepare` starts its own session.
        if round.plan.script.prepare {
            buyer.cookies = Cookies::default();
        }
        // An earlier step may work only once for each buyer, as a registration does.
        let Ok(purchase) = round.client.prepare(buyer) else { return Ok(()) };
        (0..2).try_for_each(|_| round.client.send(&[&purchase], Step::LateRetry, None).map(drop))
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let retries = sale.readings.at(&[Step::LateRetry]);
        let earlier = sale
            .readings
            .only(|it| it.step != Step::LateRetry && retries.any(|retry| retry.order == it.order));
        let has_shown_ticket = earlier.any(|it| it.kind == Kind::Sale)
            && earlier
                .any(|it| matches!(it.kind, Kind::SameTicket | Kind::UnclearRepeat | Kind::SecondTicket));
        let sold_out = SoldOut::in_round(&sale.readings);
        match () {
            () if sale.plan.script.prepare => Finding::Skipped(Skip::HasPrepare),
            () if !has_shown_ticket || sale.tickets.second_tickets > 0 => {
                Finding::Skipped(Skip::NoRepeatedTicket)
            }
            () if retries.any(|it| it.kind == Kind::Refusal && sold_out.matches(it)) => {
                Finding::Fail(Fault::TicketDenied)
            }
            () if retries.any(|it| it.kind != Kind::SameTicket) => Finding::Skipped(Skip::NoRepeatedTicket),
            () => Finding::Pass(Proof::TicketAfterSellOut),
        }
    }
}
