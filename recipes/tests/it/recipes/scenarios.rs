//! Concurrency scenarios for the manual's shop, and the invariants for its seats, tickets, money and
//! responses.

use std::collections::HashSet;

use Action::*;

use super::interleavings::{Harness, Interleavings, Row, Session};
use super::pages::Recipes;
use super::shop::{Abort, Order, Program, Technique, World};
use super::tables::{Counter, check_seats, open_events};

#[derive(Clone, Copy)]
enum Action {
    Buy(Order),
    /// A purchase whose program stops before the payment.
    Reserve(Order),
    Cancel(Order),
    /// SQL that ignores the manual's rules.
    Careless(&'static str),
}

pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// The capacity of each of the two events.
    seats: i64,
    /// The actions that run first, without concurrency.
    setup: &'static [Action],
    /// The actions of the two concurrent programs.
    sides: [&'static [Action]; 2],
    /// The acceptable outcomes, each as the sorted purchase statuses after all requests were retried.
    valid_outcomes: &'static [&'static str],
    techniques: &'static [Technique],
    /// Whether to also test the two sides with different techniques.
    mixes_techniques: bool,
}

const TECHNIQUES: [Technique; 6] = [
    Technique::Plain,
    Technique::RowLock,
    Technique::Serializable,
    Technique::Version,
    Technique::TokenFirst,
    Technique::WithoutVersion,
];

/// All techniques except the last, `WithoutVersion`.
const DEFAULT_TECHNIQUES: &[Technique] = TECHNIQUES.split_at(TECHNIQUES.len() - 1).0;

/// Returns an order with a valid card. Each cart item is an event id and a quantity.
pub(super) const fn order(buyer: &'static str, cart: &'static [(i64, i64)]) -> Order {
    Order { buyer, cart, card: "visa", amount: 100 }
}

const ANA: Order = order("ana", &[(1, 1)]);
const BEN: Order = order("ben", &[(1, 1)]);
const CLEO: Order = order("cleo", &[(1, 1)]);
const ANAS_CART: Order = order("ana", &[(2, 1), (1, 1)]);
const BENS_CART: Order = order("ben", &[(1, 1), (2, 1)]);
const DECLINED: Order = Order { card: "declined", ..ANA };
pub(super) const UNKNOWN_CARD: Order = Order { card: "unknown", ..ANA };

/// Numbers the seat by counting, and does not look at the stock.
const CARELESS_SALE: &str = "begin;
    insert into purchase (buyer, purchase_key, cart, card, amount) values ('eve', 'key', '{}', '', 0);
    insert into ticket select 1, (select count(*) + 1 from ticket), id from purchase where buyer = 'eve';
    delete from free_seat where (event_id, seat) in (select event_id, seat from ticket);
    commit";
/// Writes a stale counter back, as Django's `save()` does.
const OLD_COUNTER: &str = "select available from event where event_id = 1;
    update event set available = $available_read where event_id = 1";
/// Loses the stock condition, as Django does with a filter on a related table.
const NO_CONDITION: &str = "update event set available = available - 1 where event_id = 1";
const NO_KEY: &str =
    "insert into purchase (buyer, cart, card, amount) values ('eve', '{}', '', 0) on conflict do nothing";

const fn scenario(
    name: &'static str,
    seats: i64,
    setup: &'static [Action],
    sides: [&'static [Action]; 2],
    valid_outcomes: &'static [&'static str],
) -> Scenario {
    Scenario {
        name,
        seats,
        setup,
        sides,
        valid_outcomes,
        techniques: DEFAULT_TECHNIQUES,
        mixes_techniques: false,
    }
}

/// Columns: name, seats per event, setup, the two concurrent sides, and the valid outcomes.
#[rustfmt::skip]
pub(super) const SCENARIOS: &[Scenario] = &[
    scenario("the last seat", 1, &[], [&[Buy(ANA)], &[Buy(BEN)]], &["paid refused"]).with_all_pairs(),
    scenario("two seats", 2, &[], [&[Buy(ANA)], &[Buy(BEN)]], &["paid paid"]).with_all_pairs(),
    scenario("opposite carts", 2, &[], [&[Buy(ANAS_CART)], &[Buy(BENS_CART)]], &["paid paid"]).with_all_pairs(),
    scenario("a cart is all or nothing", 2, &[], [&[Buy(order("ana", &[(1, 2), (2, 2)]))], &[Buy(order("ben", &[(2, 1)]))]], &["paid refused"]),
    scenario("a cart of nothing", 1, &[], [&[Buy(order("ana", &[(1, 0)]))], &[Buy(BEN)]], &["paid refused"]),
    scenario("a cart of less than nothing", 1, &[], [&[Buy(order("ana", &[(1, -1)]))], &[Buy(BEN)]], &["paid refused"]),
    scenario("a double click", 2, &[], [&[Buy(ANA)], &[Buy(ANA)]], &["paid"]).plain_only(),
    scenario("a double click for the last seat", 1, &[], [&[Buy(ANA)], &[Buy(ANA)]], &["paid"]),
    scenario("a double click for a seat that comes back", 1, &[Buy(BEN)], [&[Buy(ANA)], &[Cancel(BEN), Reserve(ANA)]], &["paid refunded", "refunded refused"]).plain_only(),
    scenario("one key for two carts", 1, &[], [&[Buy(ANA)], &[Buy(order("ana", &[(2, 1)]))]], &["paid"]),
    scenario("a declined card", 1, &[], [&[Buy(DECLINED)], &[Buy(BEN)]], &["declined paid", "declined refused", "paid refused"]),
    scenario("a declined card, twice", 1, &[Reserve(DECLINED)], [&[Buy(DECLINED)], &[Buy(DECLINED)]], &["declined"]).plain_only(),
    scenario("two cancellations", 2, &[Buy(ANAS_CART)], [&[Cancel(ANAS_CART)], &[Cancel(ANAS_CART)]], &["refunded"]),
    scenario("two buyers cancel", 2, &[Buy(ANAS_CART), Buy(BENS_CART)], [&[Cancel(ANAS_CART)], &[Cancel(BENS_CART)]], &["refunded refunded"]),
    scenario("a cancellation beside a purchase", 2, &[Buy(ANAS_CART)], [&[Cancel(ANAS_CART)], &[Buy(BENS_CART)]], &["paid refunded"]),
    scenario("a cancellation of the last seat", 1, &[Buy(ANA)], [&[Cancel(ANA)], &[Buy(BEN)]], &["paid refunded", "refunded refused"]),
    scenario("a cancellation during the payment", 1, &[], [&[Buy(ANA)], &[Cancel(ANA)]], &["refunded"]),
    scenario("a seat in the middle comes back", 3, &[Buy(ANA), Buy(CLEO)], [&[Cancel(ANA)], &[Buy(BEN)]], &["paid paid refunded"]),
    scenario("a late copy of a cancelled purchase", 1, &[Reserve(ANA)], [&[Buy(ANA)], &[Buy(ANA), Cancel(ANA)]], &["refunded"]).plain_only(),
    scenario("a careless sale", 1, &[], [&[Careless(CARELESS_SALE)], &[Buy(BEN)]], &["paid", "refused"]),
    scenario("an old counter is written back", 1, &[], [&[Careless(OLD_COUNTER)], &[Buy(ANA), Buy(BEN)]], &["paid refused"]),
    scenario("an update without its condition", 1, &[], [&[Careless(NO_CONDITION)], &[Buy(BEN)]], &["paid", "refused"]),
    scenario("a purchase without a key", 1, &[], [&[Careless(NO_KEY)], &[Careless(NO_KEY)]], &[""]),
    scenario("an unknown card, twice", 1, &[Reserve(UNKNOWN_CARD)], [&[Buy(UNKNOWN_CARD)], &[Buy(UNKNOWN_CARD)]], &["declined"]).plain_only(),
];

const DUMP_TABLES: &str = "select array(select e::text from event e order by 1) as events,
    array(select (buyer, cart, status, tries)::text from purchase order by 1) as purchases,
    array(select (event_id, seat, buyer)::text from ticket join purchase on id = purchase_id order by 1) as tickets,
    array(select f::text from free_seat f order by 1) as free_seats";

impl Scenario {
    /// Tests every pair of techniques, for scenarios in which two purchases compete for seats.
    const fn with_all_pairs(self) -> Self {
        Self { techniques: &TECHNIQUES, mixes_techniques: true, ..self }
    }

    /// Tests only the plain technique, for scenarios that have many interleavings and are not about taking
    /// seats.
    const fn plain_only(self) -> Self {
        Self { techniques: &[Technique::Plain], ..self }
    }

    pub(super) fn named(name: &str) -> &'static Self {
        SCENARIOS.iter().find(|scenario| scenario.name == name).expect(name)
    }

    /// Returns the pairs of techniques to test. A side that does not buy always uses the plain one.
    pub(super) fn technique_pairs(&self) -> Vec<[Technique; 2]> {
        let buys = self.sides.map(|side| side.iter().any(|action| matches!(action, Buy(_) | Reserve(_))));
        let both_buy = buys == [true, true];

        let mut pairs = Vec::new();
        for (index, &technique) in self.techniques.iter().enumerate() {
            if both_buy && self.mixes_techniques {
                pairs.extend(self.techniques[index..].iter().map(|&other| [technique, other]));
            } else {
                pairs.push(buys.map(|buys| if buys { technique } else { Technique::Plain }));
            }
        }
        pairs.dedup();
        pairs
    }

    /// Runs every interleaving. Returns their number, or describes the first failure.
    pub(super) async fn verify(
        &self,
        harness: &mut Harness,
        recipes: &Recipes,
        techniques: [Technique; 2],
    ) -> Result<usize, String> {
        // Dead rows slow down every read.
        harness.solo_session().write("vacuum event, seat, free_seat, purchase, ticket").await.unwrap();
        let mut interleavings = Interleavings::new(DUMP_TABLES);
        let mut outcomes = HashSet::new();
        let mut run_count = 0;
        while interleavings.advance() {
            let run = Run { scenario: self, recipes, world: World::default() };
            let result = async {
                run.set_up(harness).await?;
                let program =
                    async |side, session: Session<'_>| run.run_side(side, techniques, session).await;
                for result in harness.run_interleaved(&mut interleavings, program).await {
                    result?;
                }
                run.check_invariants(harness).await?;
                // Recovery depends only on the table contents, so check it once for each distinct outcome.
                let tables = harness.solo_session().read(DUMP_TABLES).await.unwrap();
                let is_new_outcome = outcomes.insert(tables);
                if is_new_outcome { run.check_recovery(harness, techniques).await } else { Ok(()) }
            };
            result.await.map_err(|error| format!("{error}, in the order {:?}", interleavings.current))?;
            run_count += 1;
        }
        Ok(run_count)
    }
}

/// Crashes a purchase and its cancellation before each statement and each call. Returns the number of
/// crashes.
///
/// To the shop, a lost reply of the gateway is the same as a crash just after the call.
pub(super) async fn crash_at_each_step(harness: &mut Harness, recipes: &Recipes) -> Result<usize, String> {
    const CRASHES: [Scenario; 2] = [
        scenario("a purchase", 1, &[], [&[Buy(ANAS_CART), Cancel(ANAS_CART)], &[]], &["refunded"]),
        scenario("a declined card", 1, &[], [&[Buy(DECLINED)], &[]], &["declined"]),
    ];
    let mut crashes = 0;
    for scenario in &CRASHES {
        for steps in 0.. {
            let run = Run { scenario, recipes, world: World::default() };
            run.set_up(harness).await?;
            let mut program = Program::new(harness.solo_session(), recipes, &run.world);
            program.steps_until_crash = steps;
            let has_finished = run_actions(&mut program, scenario.sides[0]).await?;
            if has_finished {
                break;
            }
            crashes += 1;
            run.check_recovery(harness, [Technique::Plain; 2])
                .await
                .map_err(|error| format!("{error}, after {steps} steps"))?;
        }
    }
    Ok(crashes)
}

/// Runs the actions. Returns whether every request got a response.
async fn run_actions(program: &mut Program<'_>, actions: &[Action]) -> Result<bool, String> {
    for action in actions {
        let result = match *action {
            Buy(order) => program.buy(order).await,
            Reserve(order) => program.reserve(order).await.map(drop),
            Cancel(order) => program.cancel(order).await,
            Careless(sql) => program.run_careless_sql(sql).await,
        };
        if let Err(abort) = result {
            program.roll_back().await;
            return if let Abort::Fault(error) = abort { Err(error) } else { Ok(false) };
        }
    }
    Ok(true)
}

fn orders_of(actions: &[Action]) -> impl Iterator<Item = Order> {
    actions.iter().filter_map(|action| match action {
        Buy(order) | Reserve(order) | Cancel(order) => Some(*order),
        Careless(_) => None,
    })
}

/// One execution of a scenario.
struct Run<'a> {
    scenario: &'a Scenario,
    recipes: &'a Recipes,
    world: World,
}

impl Run<'_> {
    async fn set_up(&self, harness: &mut Harness) -> Result<(), String> {
        open_events(harness, self.recipes, self.scenario.seats).await;
        self.run_alone(harness, Technique::Plain, self.scenario.setup).await
    }

    /// Runs side 0 or 1 of the scenario.
    async fn run_side(
        &self,
        side: usize,
        techniques: [Technique; 2],
        session: Session<'_>,
    ) -> Result<(), String> {
        let own = self.scenario.sides[side];
        let other = self.scenario.sides[1 - side];
        let mut program = Program::new(session, self.recipes, &self.world);
        program.technique = techniques[side];
        program.shares_purchase = orders_of(own).any(|a| orders_of(other).any(|b| a.buyer == b.buyer));
        program.meets_careless_writer = self.has_careless_writer();

        // A version check detects only writers that increment the version. A stored token detects only other
        // lock holders, and returning seats takes no lock.
        let other_returns_seats =
            other.iter().any(|action| matches!(action, Cancel(_) | Buy(Order { card: "declined", .. })));
        program.trusts_read = match (techniques[side], techniques[1 - side]) {
            (Technique::Version | Technique::TokenFirst, _) if self.has_careless_writer() => false,
            (Technique::Version, other) => other != Technique::WithoutVersion,
            (Technique::TokenFirst, other) => {
                matches!(other, Technique::Version | Technique::TokenFirst) && !other_returns_seats
            }
            _ => true,
        };
        run_actions(&mut program, own).await.map(drop)
    }

    async fn run_alone(
        &self,
        harness: &mut Harness,
        technique: Technique,
        actions: &[Action],
    ) -> Result<(), String> {
        let mut program = Program::new(harness.solo_session(), self.recipes, &self.world);
        program.technique = technique;
        let has_response = run_actions(&mut program, actions).await?;
        if !has_response {
            return Err("a request that runs alone gets no response".into());
        }
        Ok(())
    }

    fn has_careless_writer(&self) -> bool {
        self.scenario.sides.concat().iter().any(|action| matches!(action, Careless(_)))
    }

    /// Checks recovery: the job runs, the buyers retry and cancel, and a last buyer takes all seats.
    async fn check_recovery(&self, harness: &mut Harness, techniques: [Technique; 2]) -> Result<(), String> {
        let Scenario { seats, setup, sides, valid_outcomes, .. } = *self.scenario;
        let orders: Vec<_> = orders_of(&[setup, sides[0], sides[1]].concat()).collect();

        // 1. The job alone ends each purchase that holds seats or money.
        Program::new(harness.solo_session(), self.recipes, &self.world).run_job().await.unwrap();
        let statuses = self.check_invariants(harness).await?;
        if statuses.contains("reserved") || statuses.contains("cancelled") {
            return Err(format!("the job leaves {statuses}"));
        }

        // 2. Each request is sent again.
        for (side, technique) in sides.into_iter().zip(techniques) {
            let retries = side.iter().filter_map(|action| match *action {
                Buy(order) | Reserve(order) => Some(Buy(order)),
                Cancel(order) => Some(Cancel(order)),
                Careless(_) => None,
            });
            self.run_alone(harness, technique, &retries.collect::<Vec<_>>()).await?;
        }
        let statuses = self.check_invariants(harness).await?;
        if !valid_outcomes.contains(&statuses.as_str()) {
            return Err(format!("it ends with {statuses}"));
        }

        // 3. All buyers cancel. A delayed duplicate of a purchase must buy nothing, although seats are free.
        let cancellations = orders.iter().map(|order| Cancel(*order));
        let late_copies = orders.iter().map(|order| Buy(*order));
        self.run_alone(harness, techniques[0], &cancellations.chain(late_copies).collect::<Vec<_>>()).await?;
        if self.check_invariants(harness).await?.contains("paid") {
            return Err("a late copy has bought a seat".into());
        }

        // 4. Each seat can be sold again.
        const FULL_CARTS: [&[(i64, i64)]; 3] = [&[(1, 1), (2, 1)], &[(1, 2), (2, 2)], &[(1, 3), (2, 3)]];
        self.run_alone(harness, techniques[1], &[Buy(order("zoe", FULL_CARTS[seats as usize - 1]))]).await?;
        let is_sold = self.check_invariants(harness).await?.contains("paid");
        if !is_sold && !self.has_careless_writer() {
            return Err("the seats cannot be sold again".into());
        }
        Ok(())
    }

    /// Checks the invariants that hold while no request is running. Returns the statuses of the buyers'
    /// purchases, sorted.
    async fn check_invariants(&self, harness: &mut Harness) -> Result<String, String> {
        let counter = if self.has_careless_writer() { Counter::MayDrift } else { Counter::MustMatch };
        let purchases = check_seats(harness, self.scenario.seats, counter).await?;
        for purchase in &purchases {
            self.check_purchase(purchase).map_err(|error| format!("{error}: {purchase:?}"))?;
        }
        Ok(purchases.iter().map(|purchase| purchase["status"].as_str()).collect::<Vec<_>>().join(" "))
    }

    /// Checks a purchase's status against the gateway's charges, and against the responses to its buyer.
    fn check_purchase(&self, purchase: &Row) -> Result<(), String> {
        let status = purchase["status"].as_str();
        let charges = self.world.gateway.borrow().unrefunded_charges(&purchase["id"]);
        let expected = match status {
            "paid" => 1..=1,
            "reserved" | "cancelled" => 0..=1, // the charge or refund may already have happened
            _ => 0..=0,
        };
        if !expected.contains(&charges) {
            return Err(format!("the ledger has {charges} charges"));
        }

        for (order, reported_status) in
            self.world.responses.borrow().iter().filter(|(order, _)| order.buyer == purchase["buyer"])
        {
            let can_change = match reported_status.as_str() {
                "new" | "reserved" => true,
                "paid" | "cancelled" => matches!(status, "cancelled" | "refunded"),
                _ => false,
            };
            if order.cart_as_json() != purchase["cart"] {
                return Err("the buyer got the response for another cart".into());
            } else if reported_status != status && !can_change {
                return Err(format!("the buyer has received {reported_status}"));
            }
        }
        Ok(())
    }
}
