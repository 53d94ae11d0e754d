//! What happens to the manual's shop, and what must be true of its seats, tickets, money and answers
//! afterwards.

use std::collections::HashSet;

use Action::*;

use super::interleavings::{Orders, Row, Session, Stage};
use super::pages::Recipes;
use super::shop::{Order, Program, Stop, Way, World};
use super::tables::{check_seats, open_events};

#[derive(Clone, Copy)]
enum Action {
    Buy(Order),
    /// A purchase whose program stops before the payment.
    Reserve(Order),
    Cancel(Order),
    /// A program that has not read the manual.
    Careless(&'static str),
}

pub(super) struct Story {
    pub(super) name: &'static str,
    /// Of the event 1, and also of the event 2.
    seats: i64,
    before: &'static [Action],
    together: [&'static [Action]; 2],
    /// The statuses of the buyers' purchases, sorted, after all requests were retried. Any one of these is
    /// right.
    ends: &'static [&'static str],
    ways: &'static [Way],
    /// Whether the two sides also take different ways.
    mixes_ways: bool,
}

const WAYS: [Way; 6] =
    [Way::Plain, Way::RowLock, Way::Serializable, Way::Version, Way::TokenFirst, Way::WithoutVersion];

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
/// As Django's `save()` does.
const OLD_COUNTER: &str = "select available from event where event_id = 1;
    update event set available = $available_read where event_id = 1";
/// As Django does with a filter on a related table.
const NO_CONDITION: &str = "update event set available = available - 1 where event_id = 1";
const NO_KEY: &str =
    "insert into purchase (buyer, cart, card, amount) values ('eve', '{}', '', 0) on conflict do nothing";

const fn story(
    name: &'static str,
    seats: i64,
    before: &'static [Action],
    together: [&'static [Action]; 2],
    ends: &'static [&'static str],
) -> Story {
    Story { name, seats, before, together, ends, ways: WAYS.split_at(5).0, mixes_ways: false }
}

#[rustfmt::skip]
pub(super) const STORIES: &[Story] = &[
    story("the last seat", 1, &[], [&[Buy(ANA)], &[Buy(BEN)]], &["paid refused"]).with_each_pair_of_ways(),
    story("two seats", 2, &[], [&[Buy(ANA)], &[Buy(BEN)]], &["paid paid"]).with_each_pair_of_ways(),
    story("opposite carts", 2, &[], [&[Buy(ANAS_CART)], &[Buy(BENS_CART)]], &["paid paid"]).with_each_pair_of_ways(),
    story("a cart is all or nothing", 2, &[], [&[Buy(order("ana", &[(1, 2), (2, 2)]))], &[Buy(order("ben", &[(2, 1)]))]], &["paid refused"]),
    story("a cart of nothing", 1, &[], [&[Buy(order("ana", &[(1, 0)]))], &[Buy(BEN)]], &["paid refused"]),
    story("a cart of less than nothing", 1, &[], [&[Buy(order("ana", &[(1, -1)]))], &[Buy(BEN)]], &["paid refused"]),
    story("a double click", 2, &[], [&[Buy(ANA)], &[Buy(ANA)]], &["paid"]).without_additions(),
    story("a double click for the last seat", 1, &[], [&[Buy(ANA)], &[Buy(ANA)]], &["paid"]),
    story("a double click for a seat that comes back", 1, &[Buy(BEN)], [&[Buy(ANA)], &[Cancel(BEN), Reserve(ANA)]], &["paid refunded", "refunded refused"]).without_additions(),
    story("one key for two carts", 1, &[], [&[Buy(ANA)], &[Buy(order("ana", &[(2, 1)]))]], &["paid"]),
    story("a declined card", 1, &[], [&[Buy(DECLINED)], &[Buy(BEN)]], &["declined paid", "declined refused", "paid refused"]),
    story("a declined card, twice", 1, &[Reserve(DECLINED)], [&[Buy(DECLINED)], &[Buy(DECLINED)]], &["declined"]).without_additions(),
    story("two cancellations", 2, &[Buy(ANAS_CART)], [&[Cancel(ANAS_CART)], &[Cancel(ANAS_CART)]], &["refunded"]),
    story("two buyers cancel", 2, &[Buy(ANAS_CART), Buy(BENS_CART)], [&[Cancel(ANAS_CART)], &[Cancel(BENS_CART)]], &["refunded refunded"]),
    story("a cancellation beside a purchase", 2, &[Buy(ANAS_CART)], [&[Cancel(ANAS_CART)], &[Buy(BENS_CART)]], &["paid refunded"]),
    story("a cancellation of the last seat", 1, &[Buy(ANA)], [&[Cancel(ANA)], &[Buy(BEN)]], &["paid refunded", "refunded refused"]),
    story("a cancellation during the payment", 1, &[], [&[Buy(ANA)], &[Cancel(ANA)]], &["refunded"]),
    story("a seat in the middle comes back", 3, &[Buy(ANA), Buy(CLEO)], [&[Cancel(ANA)], &[Buy(BEN)]], &["paid paid refunded"]),
    story("a late copy of a cancelled purchase", 1, &[Reserve(ANA)], [&[Buy(ANA)], &[Buy(ANA), Cancel(ANA)]], &["refunded"]).without_additions(),
    story("a careless sale", 1, &[], [&[Careless(CARELESS_SALE)], &[Buy(BEN)]], &["paid", "refused"]),
    story("an old counter is written back", 1, &[], [&[Careless(OLD_COUNTER)], &[Buy(ANA), Buy(BEN)]], &["paid refused"]),
    story("an update without its condition", 1, &[], [&[Careless(NO_CONDITION)], &[Buy(BEN)]], &["paid", "refused"]),
    story("a purchase without a key", 1, &[], [&[Careless(NO_KEY)], &[Careless(NO_KEY)]], &[""]),
    story("an unknown card, twice", 1, &[Reserve(UNKNOWN_CARD)], [&[Buy(UNKNOWN_CARD)], &[Buy(UNKNOWN_CARD)]], &["declined"]).without_additions(),
];

const CONTENT: &str = "select array(select e::text from event e order by 1) as events,
    array(select (buyer, cart, status, tries)::text from purchase order by 1) as purchases,
    array(select (event_id, seat, buyer)::text from ticket join purchase on id = purchase_id order by 1) as tickets,
    array(select f::text from free_seat f order by 1) as free_seats";

impl Story {
    /// For the stories in which two purchases meet at the seats.
    const fn with_each_pair_of_ways(self) -> Self {
        Self { ways: &WAYS, mixes_ways: true, ..self }
    }

    /// For the stories with many orders, which are about the steps before and after the seats.
    const fn without_additions(self) -> Self {
        Self { ways: &[Way::Plain], ..self }
    }

    pub(super) fn named(name: &str) -> &'static Self {
        STORIES.iter().find(|story| story.name == name).expect(name)
    }

    /// Returns the ways of the two sides. A side that only cancels, or is careless, has no choice.
    pub(super) fn pairs_of_ways(&self) -> Vec<[Way; 2]> {
        let buys = self.together.map(|side| side.iter().any(|it| matches!(it, Buy(_) | Reserve(_))));
        let mut pairs = Vec::new();
        for (at, &way) in self.ways.iter().enumerate() {
            match buys {
                [true, true] if self.mixes_ways => {
                    pairs.extend(self.ways[at..].iter().map(|&other| [way, other]))
                }
                _ => pairs.push(buys.map(|buys| if buys { way } else { Way::Plain })),
            }
        }
        pairs.dedup();
        pairs
    }

    /// Returns the number of orders, or what is wrong after the first one that fails.
    pub(super) async fn judge(
        &self,
        stage: &mut Stage,
        recipes: &Recipes,
        ways: [Way; 2],
    ) -> Result<usize, String> {
        // deleted rows slow each read down
        stage.alone().write("vacuum event, seat, free_seat, purchase, ticket").await.unwrap();
        let (mut orders, mut outcomes, mut tried) = (Orders::new(CONTENT), HashSet::new(), 0);
        while orders.advance() {
            let run = Run { story: self, recipes, world: World::default() };
            let result = async {
                run.begin(stage).await?;
                let program = async |who, session: Session<'_>| run.side(who, ways, session).await;
                stage.together(&mut orders, program).await.into_iter().collect::<Result<(), _>>()?;
                run.check(stage).await?;
                // The rest depends only on the content of the tables.
                match outcomes.insert(stage.alone().read(CONTENT).await.unwrap()) {
                    true => run.finish(stage, ways).await,
                    false => Ok(()),
                }
            };
            result.await.map_err(|why| format!("{why}, in the order {:?}", orders.current))?;
            tried += 1;
        }
        Ok(tried)
    }
}

/// Lets a purchase and its cancellation crash before each statement and each call. Returns the number of
/// crashes.
///
/// To the shop, a lost reply of the gateway is the same as a crash just after the call.
pub(super) async fn crash_at_each_step(stage: &mut Stage, recipes: &Recipes) -> Result<usize, String> {
    const CRASHES: [Story; 2] = [
        story("a purchase", 1, &[], [&[Buy(ANAS_CART), Cancel(ANAS_CART)], &[]], &["refunded"]),
        story("a declined card", 1, &[], [&[Buy(DECLINED)], &[]], &["declined"]),
    ];
    let mut crashes = 0;
    for story in &CRASHES {
        for steps in 0.. {
            let run = Run { story, recipes, world: World::default() };
            run.begin(stage).await?;
            let mut program = Program::new(stage.alone(), recipes, &run.world);
            program.steps_until_crash = steps;
            if act(&mut program, story.together[0]).await? {
                break;
            }
            crashes += 1;
            run.finish(stage, [Way::Plain; 2]).await.map_err(|why| format!("{why}, after {steps} steps"))?;
        }
    }
    Ok(crashes)
}

/// Returns whether each request got its answer.
async fn act(program: &mut Program<'_>, actions: &[Action]) -> Result<bool, String> {
    for action in actions {
        let result = match *action {
            Buy(order) => program.buy(order).await,
            Reserve(order) => program.reserve(order).await.map(drop),
            Cancel(order) => program.cancel(order).await,
            Careless(sql) => program.be_careless(sql).await,
        };
        if let Err(stop) = result {
            program.roll_back().await;
            return if let Stop::Fault(why) = stop { Err(why) } else { Ok(false) };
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

/// One order of a story.
struct Run<'a> {
    story: &'a Story,
    recipes: &'a Recipes,
    world: World,
}

impl Run<'_> {
    async fn begin(&self, stage: &mut Stage) -> Result<(), String> {
        open_events(stage, self.recipes, self.story.seats).await;
        self.alone(stage, Way::Plain, self.story.before).await
    }

    async fn side(&self, who: usize, ways: [Way; 2], session: Session<'_>) -> Result<(), String> {
        let (own, other) = (self.story.together[who], self.story.together[1 - who]);
        let mut program = Program::new(session, self.recipes, &self.world);
        program.way = ways[who];
        program.shares_purchase = orders_of(own).any(|a| orders_of(other).any(|b| a.buyer == b.buyer));
        program.meets_careless_writer = self.has_careless_writer();
        let returns_seats =
            other.iter().any(|it| matches!(it, Cancel(_) | Buy(Order { card: "declined", .. })));
        program.trusts_read = match (ways[who], ways[1 - who]) {
            (Way::Version | Way::TokenFirst, _) if self.has_careless_writer() => false,
            (Way::Version, other) => other != Way::WithoutVersion,
            (Way::TokenFirst, other) => matches!(other, Way::Version | Way::TokenFirst) && !returns_seats,
            _ => true,
        };
        act(&mut program, own).await.map(drop)
    }

    async fn alone(&self, stage: &mut Stage, way: Way, actions: &[Action]) -> Result<(), String> {
        let mut program = Program::new(stage.alone(), self.recipes, &self.world);
        program.way = way;
        let is_answered = act(&mut program, actions).await?;
        is_answered.then_some(()).ok_or("a request that runs alone gets no answer".into())
    }

    fn has_careless_writer(&self) -> bool {
        self.story.together.concat().iter().any(|action| matches!(action, Careless(_)))
    }

    /// Lets the job run, the buyers retry and cancel, and then a last buyer take all seats.
    async fn finish(&self, stage: &mut Stage, ways: [Way; 2]) -> Result<(), String> {
        let Story { seats, before, together, ends, .. } = *self.story;
        let orders: Vec<_> = orders_of(&[before, together[0], together[1]].concat()).collect();

        // 1. The job alone ends each purchase that holds seats or money.
        Program::new(stage.alone(), self.recipes, &self.world).run_job().await.unwrap();
        let statuses = self.check(stage).await?;
        if statuses.contains("reserved") || statuses.contains("cancelled") {
            return Err(format!("the job leaves {statuses}"));
        }

        // 2. Each request is sent again.
        for (side, way) in together.into_iter().zip(ways) {
            let retries = side.iter().filter_map(|action| match *action {
                Buy(order) | Reserve(order) => Some(Buy(order)),
                Cancel(order) => Some(Cancel(order)),
                Careless(_) => None,
            });
            self.alone(stage, way, &retries.collect::<Vec<_>>()).await?;
        }
        let statuses = self.check(stage).await?;
        if !ends.contains(&statuses.as_str()) {
            return Err(format!("it ends with {statuses}"));
        }

        // 3. All buyers cancel. A late copy of a purchase must not buy, although there are seats now.
        let cancellations = orders.iter().map(|order| Cancel(*order));
        let late_copies = orders.iter().map(|order| Buy(*order));
        self.alone(stage, ways[0], &cancellations.chain(late_copies).collect::<Vec<_>>()).await?;
        if self.check(stage).await?.contains("paid") {
            return Err("a late copy has bought a seat".into());
        }

        // 4. Each seat can be sold again.
        const ALL: [&[(i64, i64)]; 3] = [&[(1, 1), (2, 1)], &[(1, 2), (2, 2)], &[(1, 3), (2, 3)]];
        self.alone(stage, ways[1], &[Buy(order("zoe", ALL[seats as usize - 1]))]).await?;
        match self.check(stage).await?.contains("paid") || self.has_careless_writer() {
            true => Ok(()),
            false => Err("the seats cannot be sold again".into()),
        }
    }

    /// Checks what must hold whenever no request runs. Returns the statuses of the buyers' purchases, sorted.
    async fn check(&self, stage: &mut Stage) -> Result<String, String> {
        let purchases = check_seats(stage, self.story.seats, !self.has_careless_writer()).await?;
        for purchase in &purchases {
            self.check_purchase(purchase).map_err(|why| format!("{why}: {purchase:?}"))?;
        }
        Ok(purchases.iter().map(|it| it["status"].as_str()).collect::<Vec<_>>().join(" "))
    }

    fn check_purchase(&self, purchase: &Row) -> Result<(), String> {
        let status = purchase["status"].as_str();
        let paid = self.world.gateway.borrow().kept(&purchase["id"]);
        let expected = match status {
            "paid" => 1..=1,
            "reserved" | "cancelled" => 0..=1, // the call to the gateway may be done
            _ => 0..=0,
        };
        if !expected.contains(&paid) {
            return Err(format!("the ledger has {paid} charges"));
        }
        for (order, told) in
            self.world.answers.borrow().iter().filter(|(it, _)| it.buyer == purchase["buyer"])
        {
            let can_change = match told.as_str() {
                "new" | "reserved" => true,
                "paid" | "cancelled" => matches!(status, "cancelled" | "refunded"),
                _ => false,
            };
            if order.cart_as_json() != purchase["cart"] {
                return Err("the buyer got the answer for another cart".into());
            } else if told != status && !can_change {
                return Err(format!("the buyer has received {told}"));
            }
        }
        Ok(())
    }
}
