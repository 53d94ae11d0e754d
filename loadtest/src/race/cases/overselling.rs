//! A first burst buys all but the last seats, which shows a lost update. In the final burst, all other buyers
//! compete for those. With more seats left, a few workers could sell them in full turns, so that no buyers
//! meet at the last one. Single buyers then show what "sold out" looks like.

use std::time::Instant;

use goose_k6::session::Overlap;

use super::Case;
use crate::race::client::{Buyer, Client, Responses};
use crate::race::finding::{Doubt, Fault, Finding, Proof, Remark, Skip};
use crate::race::plan::{Plan, RoundKind, SeatFields};
use crate::race::responses::{Kind, Reading, Readings, SoldOut, Step, one_line, seats};
use crate::race::round::Round;
use crate::race::sale::Sale;

/// With named seats, this many of the buyers beyond the seats stay in the final burst. Others can join the
/// first.
const FINAL_BURST_RESERVE: i64 = 8;
const RIVALS_PER_SEAT_MAX: i64 = 2;

#[derive(Default)]
pub(super) struct Overselling {
    /// The meeting points of the final burst.
    pub(super) overlaps: Vec<Overlap>,
}

/// What happened in the final burst.
struct Contest {
    burst: Readings,
    free_seats: i64,
    quantity: i64,
    /// The buyers who came together, wanted more than the free seats, and got a ticket or "sold out".
    competitors: i64,
    /// A response that is neither.
    stopped: Option<Reading>,
}

impl Case for Overselling {
    /// The first buyer needs one seat, the first burst two, and the final one another.
    fn needs(&self, _: &Plan, _: RoundKind) -> Result<i64, Skip> {
        Ok(4)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        round.attempt(leave_last_seats);
        let started_at = Instant::now();
        self.overlaps = send_final_burst(round)?;
        round.client.retries_help = true;
        buy_last_carts(round)?;
        buy_the_rest(round)?;
        round.confirm_last_orders(started_at.elapsed())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let (tickets, is_exact) = (&sale.tickets, sale.is_exact);
        let contest = self.contest(sale);
        if sale.is_oversold {
            let shared_seat = tickets.shared_seat.clone();
            return Finding::Fail(Fault::Oversold {
                tickets: tickets.least,
                is_exact,
                shared_seat,
                by_carts: contest.quantity > 1,
            });
        }
        let doubt =
            sale.doubt.clone().or_else(|| contest.doubt(sale).filter(|_| sale.kind != RoundKind::ResetCheck));
        match Vec::from_iter(doubt.into_iter().chain(doubt_about_seats(sale))) {
            doubts if doubts.is_empty() => {
                Finding::Pass(Proof::NoOversell { tickets: tickets.most, is_exact })
            }
            _ if tickets.second_tickets > 0 && contest.free_seats <= 0 => {
                Finding::unknown(Doubt::RepeatTookLastSeat)
            }
            doubts => Finding::Unknown(doubts),
        }
    }

    fn remarks(&self, sale: &Sale) -> Vec<Remark> {
        let Contest { burst, quantity, competitors, .. } = self.contest(sale);
        let fullest = self.overlaps.iter().rev().max_by_key(|it| it.peak_in_flight);
        let spread = fullest.filter(|it| it.sent > 0).map(|it| it.spread);
        let redirected = burst.only(|it| it.moved.is_some()).buyers();
        let remarks = [
            (burst.is_empty() && sale.kind != RoundKind::ResetCheck, Remark::NoBurst),
            (
                !burst.is_empty(),
                Remark::Burst { buyers: burst.buyers(), quantity, spread, competitors, redirected },
            ),
            (self.overlaps.iter().any(|it| it.was_incomplete), Remark::BuyersCameLate),
            (competitors > 0 && !burst.any(|it| it.kind != Kind::Refusal), Remark::AllRejected),
        ];
        remarks.into_iter().filter_map(|(applies, remark)| applies.then_some(remark)).collect()
    }
}

/// Returns how many seats the final burst must find, if each of its buyers wants `quantity`.
fn seats_for_final_burst(kind: RoundKind, free: i64, quantity: i64) -> i64 {
    match kind {
        RoundKind::ResetCheck => 0,
        RoundKind::AllSeats => free - i64::from(quantity > 1 && free % quantity == 0),
        _ if quantity == 1 => 1,
        _ => quantity + 1,
    }
}

/// Sends the first burst. Single buyers replace those that are refused.
fn leave_last_seats(round: &mut Round) -> anyhow::Result<()> {
    let Plan { seats, has_named_seats, .. } = *round.plan;
    let goal = seats - seats_for_final_burst(round.kind, seats - round.taken, round.quantity);
    let start = round.client.log.responses.len();
    if matches!(round.kind, RoundKind::First | RoundKind::Later) && goal > 0 {
        send_first_burst(round, goal - round.early_buyers.max(round.taken))?;
    }
    while !has_named_seats && round.taken < goal {
        let buyer = round.late_buyer(1);
        let responses = round.client.buy(buyer, Step::FirstBurst, round.retries())?;
        let may_try_another = responses.iter().any(|it| it.is_declined()) && round.late_buyers < seats;
        if round.add_taken(&responses)? < 1 && !may_try_another {
            break;
        }
    }
    let example = round.client.log.responses[start..].iter().find(|it| it.step == Step::FirstBurst);
    round.examples.extend(example.cloned());
    Ok(())
}

fn send_first_burst(round: &mut Round, seats: i64) -> anyhow::Result<()> {
    let plan = round.plan;
    let retries = round.retries();
    // Each contested seat is another chance to hit a short race. But rivals join only if a 4xx or the user's
    // text identifies their rejection: "seat taken" can differ from "sold out", and would look like a sale.
    let spare_buyers = plan.buyers - plan.seats - FINAL_BURST_RESERVE;
    let mut size = seats;
    if plan.has_named_seats && plan.has_lone_purchase() && seats > 0 && spare_buyers > 1 {
        let for_taken_seat = round.crowd_buyer(plan.seats, 1);
        if round
            .client
            .buy(for_taken_seat, Step::Probe, retries)?
            .last()
            .is_some_and(|it| it.is_stated_refusal())
        {
            size += (spare_buyers - 1).min(RIVALS_PER_SEAT_MAX * seats);
        }
    }

    // Requests for one seat are adjacent, so that they overlap even in a shop with few workers.
    let buyers = Vec::from_iter((0..size).map(|index| round.crowd_buyer(2 + index * seats / size, 1)));
    let purchases =
        buyers.into_iter().map(|buyer| round.client.prepare(buyer)).collect::<Result<Vec<_>, _>>()?;
    let firsts =
        round.client.send(&Vec::from_iter(&purchases), Step::FirstBurst, Some("all seats but one"))?;
    let mut responses = Vec::new();
    for (purchase, first) in purchases.iter().zip(firsts) {
        responses.extend(round.client.retry(purchase, vec![first], retries)?);
    }
    round.add_taken(&responses).map(drop)
}

/// Each buyer has its own thread, so that a script's earlier steps can meet too.
fn send_final_burst(round: &mut Round) -> anyhow::Result<Vec<Overlap>> {
    let (plan, kind, quantity, retries) = (round.plan, round.kind, round.quantity, round.retries());
    let earlier = round.crowd_buyers.max(plan.buyers - plan.final_burst_max(kind));
    let (logs, overlaps) =
        round.client.user.together((plan.buyers - earlier).max(0) as usize, |index, user| {
            let mut client = Client::new(user, plan, kind);
            let result = client
                .prepare(Buyer::new(plan.twice + earlier + 1 + index as i64, 1, quantity))
                .and_then(|purchase| {
                    let first =
                        client.send(&[&purchase], Step::FinalBurst, Some("more buyers than seats"))?;
                    client.retry(&purchase, first, retries)
                });
            client.log.attempt(result);
            client.log
        })?;
    for log in logs {
        round.client.log.responses.extend(log.responses);
        round.client.log.mishaps.extend(log.mishaps);
        round.client.log.placed.extend(log.placed);
    }
    Ok(overlaps)
}

/// Buys carts until one is larger than the free seats. The final burst can leave several, if the shop rejects
/// concurrent buyers.
fn buy_last_carts(round: &mut Round) -> anyhow::Result<()> {
    let mut free = round.plan.seats - round.taken;
    while round.quantity > 1 && free > 0 {
        let buyer = round.late_buyer(round.quantity);
        let responses = round.client.buy(buyer, Step::LateCart, round.retries())?;
        free = if round.likely_seats(&responses) == 0 { 0 } else { free - round.quantity };
    }
    Ok(())
}

fn buy_the_rest(round: &mut Round) -> anyhow::Result<()> {
    let plan = round.plan;
    // A reset check also buys the seats that are too many, so that it leaves none to the first round.
    let buyers_max = match round.kind {
        RoundKind::ResetCheck if plan.has_named_seats => plan.seats + 2,
        RoundKind::ResetCheck => plan.highest_buyer(),
        _ => plan.seats + 1,
    };
    let mut responses = Responses::new();
    loop {
        let buyer = round.late_buyer(1);
        responses.extend(round.client.buy(buyer, Step::LateBuyer, round.retries())?);
        // One response with a new shape may be the sale of the last seat, so it takes two.
        responses.drain(..responses.len().saturating_sub(2));
        let last = &responses[responses.len() - 1];
        let refusals = || {
            round
                .read_with(&responses)
                .only(|it| it.index >= round.examples.len() && it.kind == Kind::Refusal)
        };
        let is_over = (!plan.has_named_seats || last.status == 0)
            && (last.is_lost() || (last.is_stated_refusal() && !last.is_declined()) || refusals().len() == 2);
        if is_over || round.late_buyers + round.early_buyers.min(1) >= buyers_max {
            return Ok(());
        }
    }
}

impl Overselling {
    fn contest(&self, sale: &Sale) -> Contest {
        let served = sale.readings.only(|it| match it.step {
            Step::First | Step::Repeat => it.kind != Kind::Refusal,
            Step::LostReply | Step::FirstBurst => !matches!(it.kind, Kind::Refusal | Kind::Retried),
            _ => false,
        });
        let taken = sale
            .record
            .tickets
            .map_or(served.seats_of_buyers() + sale.tickets.second_tickets, |it| it.before_burst);
        let free_seats = if sale.plan.has_named_seats { 1 } else { sale.plan.seats - taken };

        let (sold_out, sells_carts) = (SoldOut::in_round(&sale.readings), served.any(|it| it.is_cart()));
        let is_taken = |it: &Reading| matches!(it.kind, Kind::Sale | Kind::Order);
        // If the shop has sold no cart, it may have rejected this one for its size.
        let has_competed = |it: &Reading| {
            (is_taken(it) && it.reason.is_none()) || (sold_out.matches(it) && (sells_carts || !it.is_cart()))
        };
        let burst = sale.readings.at(&[Step::FinalBurst]);
        let quantity = burst.first().map_or(1, |it| it.order.quantity);

        // The first retries are sent together too.
        let (mut competitors, mut free) = (Readings::default(), free_seats);
        for retry in [0, 1] {
            let group = burst.only(|it| it.retry == retry && has_competed(it));
            if (quantity..group.seats()).contains(&free) {
                competitors.0.extend_from_slice(&group);
            }
            free -= group.only(is_taken).seats();
        }
        let competitors = competitors.buyers();
        let have_met = self.overlaps.iter().any(|it| it.peak_in_flight > 1 && it.sent as i64 >= competitors);
        let stopped = burst.iter().find(|it| competitors == 0 && !has_competed(it)).cloned();
        Contest { burst, free_seats, quantity, competitors: if have_met { competitors } else { 0 }, stopped }
    }
}

impl Contest {
    /// Says why the buyers have not competed for the last seat.
    fn doubt(&self, sale: &Sale) -> Option<Doubt> {
        let Sale { plan, readings, .. } = sale;
        let limited = self.burst.only(|it| it.status == 429 && !it.is_named).buyers();
        let (found, planned) =
            (self.free_seats, seats_for_final_burst(sale.kind, self.free_seats, self.quantity).max(1));
        let first_taken = readings.iter().find(|it| !matches!(it.kind, Kind::Refusal | Kind::Retried));

        Some(match &self.stopped {
            _ if limited > 0 => Doubt::RateLimited { buyers: limited },
            // With more seats, a shop that takes all buyers for one user sells too few tickets to pass.
            _ if plan.seats == 1 && !plan.script.prepare && !plan.template.identifies_buyers() => {
                Doubt::UserLimit
            }
            _ if found < 1 || (self.competitors > 0 && found != planned) => {
                let may_be_misread = sale.record.tickets.is_none() && sale.tickets.second_tickets == 0;
                Doubt::WrongFreeSeats { found, planned, may_be_misread }
            }
            Some(stopped) => {
                Doubt::NoCompetition { text: one_line(&stopped.text, 300), reason: stopped.reason }
            }
            None if self.competitors == 0 => Doubt::NoOverlap,
            None if plan.rounds.is_some()
                && first_taken?.step == Step::LateBuyer
                && !readings.any(|it| it.is_declined()) =>
            {
                Doubt::LateFirstSale
            }
            None => return None,
        })
    }
}

/// Says why the seats in the responses allow no pass.
fn doubt_about_seats(sale: &Sale) -> Option<Doubt> {
    let sales = sale.readings.of_kind(&[Kind::Sale, Kind::SecondTicket]);
    let possible = sale.readings.only(|it| match it.kind {
        Kind::Order | Kind::Unknown => it.is_success(),
        kind => matches!(kind, Kind::Sale | Kind::SecondTicket),
    });
    // If these are more than the seats, some will get no ticket, and their response may only repeat a wish.
    let holders = if possible.seats_of_buyers() > sale.plan.seats { &sales } else { &possible };
    let lacks_seats = sales.any(|it| it.seats.is_empty()) || !holders.any(|it| !it.seats.is_empty());
    match (seats::most_shared(holders), &sale.plan.seat_fields) {
        _ if !sale.has_succeeded => None,
        (Some(shared), _) => Some(Doubt::SameSeat(shared)),
        (None, SeatFields::Named(_)) if holders.is_empty() => Some(Doubt::NoHolders),
        (None, SeatFields::Named(names)) if lacks_seats => Some(Doubt::SeatFieldMissing(names.join(","))),
        _ => None,
    }
}
