//! The small shop of docs/sql-shop.md, as a reader would write it. All its SQL comes from the manual's
//! blocks.
//!
//! The code between the statements follows the manual's sentences. The steps that move money are in
//! `payment.rs`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::gateway::Gateway;
use super::interleavings::{Row, Session, error_code, with_values};
use super::pages::{Recipes, statements};

/// The concurrency control that a program adds to step 2.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Technique {
    Plain,
    /// Does not increment the version, like a program that is unaware of the distributed lock.
    WithoutVersion,
    RowLock,
    Serializable,
    /// A distributed lock with a version check. The test provides no mutual exclusion, because any holder can
    /// be paused until its lock expires.
    Version,
    TokenFirst,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Order {
    pub(super) buyer: &'static str,
    /// Events and their quantities, in the buyer's order.
    pub(super) cart: &'static [(i64, i64)],
    /// The gateway declines the card `declined`, and returns 400 for the card `unknown`.
    pub(super) card: &'static str,
    pub(super) amount: i64,
}

impl Order {
    /// Returns the cart as PostgreSQL prints it.
    pub(super) fn cart_as_json(&self) -> String {
        let mut items: Vec<_> =
            self.cart.iter().map(|(event, count)| format!("\"{event}\": {count}")).collect();
        items.sort();
        format!("{{{}}}", items.join(", "))
    }
}

/// Why a request ended without a response.
#[derive(Debug)]
pub(super) enum Stop {
    /// The manual tells the buyer or the program to try again.
    TryAgain,
    Crash,
    Fault(String),
}

/// What all programs of one run share, besides the database.
#[derive(Default)]
pub(super) struct World {
    pub(super) gateway: RefCell<Gateway>,
    /// The ids of the purchases that an operator refunded manually.
    pub(super) returned_by_hand: RefCell<Vec<String>>,
    /// The cart of each purchase, in the order in which its buyer listed it.
    carts: RefCell<BTreeMap<String, &'static [(i64, i64)]>>,
    /// Each status that a buyer has received.
    pub(super) answers: RefCell<Vec<(Order, String)>>,
    last_token: Cell<u64>,
    commits: Cell<u64>,
}

pub(super) struct Program<'a> {
    session: Session<'a>,
    recipes: &'a Recipes,
    pub(super) world: &'a World,
    values: Row,
    pub(super) technique: Technique,
    /// Whether the other program works on the same purchase. If not, it cannot notice the steps that touch
    /// only that row.
    pub(super) shares_purchase: bool,
    /// Whether the manual guarantees that the stock read is still current at the write, given the other
    /// program.
    pub(super) trusts_read: bool,
    pub(super) meets_careless_writer: bool,
    pub(super) declines_after_any_error: bool,
    pub(super) steps_until_crash: usize,
}

impl<'a> Program<'a> {
    pub(super) fn new(session: Session<'a>, recipes: &'a Recipes, world: &'a World) -> Self {
        let (technique, values, steps_until_crash) = (Technique::Plain, Row::new(), usize::MAX);
        Self {
            session,
            recipes,
            world,
            values,
            technique,
            shares_purchase: false,
            trusts_read: true,
            meets_careless_writer: false,
            declines_after_any_error: false,
            steps_until_crash,
        }
    }

    pub(super) async fn open(&mut self, event: i64, capacity: i64) -> Result<(), Stop> {
        self.set("event_id", event);
        self.set("first", 1);
        self.set("last", capacity);
        // The last statement only refreshes the planner's statistics.
        let ([open], [add @ .., _]) = (self.block("open"), self.block::<6>("add"));
        self.run(&format!("{open}; {}", add.join("; "))).await.map(drop)
    }

    pub(super) async fn buy(&mut self, order: Order) -> Result<(), Stop> {
        if self.reserve(order).await? {
            self.move_money("pay").await?;
            self.answer(order).await?;
        }
        Ok(())
    }

    /// Steps 1 and 2. Returns `false` if the key was used for another cart.
    pub(super) async fn reserve(&mut self, order: Order) -> Result<bool, Stop> {
        self.set_text("buyer", order.buyer);
        self.set_text("key", "order-1");
        self.set_text("cart", &order.cart_as_json());
        self.set_text("card", order.card);
        self.set("amount", order.amount);
        let [insert, select] = self.block("save");
        self.run(&insert).await?;
        let purchase = self.read(&select).await?;
        self.set_text("id", &purchase["id"]);
        if purchase["is_same_cart"] != "t" {
            return Ok(false);
        }
        self.world.carts.borrow_mut().entry(self.id()).or_insert(order.cart);
        if !self.take_seats(order).await? {
            let [refuse] = self.block("refuse");
            self.run(&refuse).await?;
        }
        Ok(true)
    }

    /// Returns `false` if too few seats are free.
    async fn take_seats(&mut self, order: Order) -> Result<bool, Stop> {
        let [mut begin, reserve, mut update, select, insert, delete, _] = self.block("take");
        let mut cart: Vec<_> =
            self.events("take", order.cart).into_iter().map(|item| (item, Row::new())).collect();
        let has_lock = matches!(self.technique, Technique::Version | Technique::TokenFirst);
        match self.technique {
            Technique::Plain | Technique::RowLock => {}
            Technique::WithoutVersion => update = update.replace(", version = version + 1", ""),
            Technique::Serializable => [begin] = self.block("serializable"),
            Technique::Version => [update] = self.block("version-write"),
            Technique::TokenFirst => [update] = self.block("token-write"),
        }
        if has_lock {
            self.step(true).await?;
            self.world.last_token.update(|token| token + 1);
            self.set("token", self.world.last_token.get());
            self.session.note(self.world.last_token.get());
            for (item, stock) in &mut cart {
                *stock = self.read_under_lock(*item).await?;
                if !(1..=stock["available"].parse().unwrap()).contains(&item.1) {
                    return Ok(false);
                }
            }
        }

        if !self.begin(&begin, &reserve).await? {
            return Ok(true);
        }
        for (item, mut stock) in cart {
            self.choose(item);
            let [for_update] = self.block("row");
            if self.technique == Technique::RowLock {
                stock = self.read(&for_update).await?;
            } else if self.technique == Technique::Serializable {
                stock = self.read(&for_update.replace(" for update", "")).await?;
            }
            if self.update_event(&update, &stock).await? == 0 {
                self.end("rollback").await?;
                return if has_lock { Err(Stop::TryAgain) } else { Ok(false) };
            }
            self.check_read(&stock, item.1).await?;
            let seats = self.read_all(&select).await?;
            if (seats.len() as i64) < item.1 {
                return self.end("rollback").await.map(|()| false);
            }
            let writes = seats.iter().map(|seat| with_values(&format!("{insert}; {delete};"), seat));
            self.move_seats(&writes.collect::<String>()).await?;
        }
        self.end("commit").await.map(|()| true)
    }

    async fn read_under_lock(&mut self, item: (i64, i64)) -> Result<Row, Stop> {
        self.choose(item);
        if self.technique == Technique::Version {
            let [read] = self.block("version-read");
            return self.read(&read).await;
        }
        let [store_token, read] = self.block("token-read");
        match self.run(&store_token).await? {
            0 => Err(Stop::TryAgain),
            _ => self.read(&read).await,
        }
    }

    pub(super) async fn cancel(&mut self, order: Order) -> Result<(), Stop> {
        if self.find(order).await? {
            self.return_seats(str::to_owned).await?;
            self.move_money("refund").await?;
            self.answer(order).await?;
        }
        Ok(())
    }

    pub(super) async fn return_seats(&mut self, adapt: impl FnOnce(&str) -> String) -> Result<(), Stop> {
        let [begin, change_status, update, free, delete, _] = self.block("cancel");
        if !self.begin(&begin, &adapt(&change_status)).await? {
            return Ok(());
        }
        let cart = self.world.carts.borrow().get(&self.id()).copied().unwrap_or_default();
        for item in self.events("cancel", cart) {
            self.choose(item);
            self.update_event(&update, &Row::new()).await?;
        }
        self.move_seats(&format!("{free}; {delete}")).await?;
        self.end("commit").await
    }

    /// These writes happen while the event's row is locked, so only a writer that ignores that row can notice
    /// them.
    async fn move_seats(&mut self, writes: &str) -> Result<(), Stop> {
        self.step(self.meets_careless_writer).await?;
        let sql = with_values(writes, &self.values);
        self.session.write(&sql).await.map(drop).map_err(|error| stop(&sql, &error))
    }

    /// Selects the buyer's purchase for the next steps. Returns `false` if the buyer has none with this cart.
    async fn find(&mut self, order: Order) -> Result<bool, Stop> {
        let (buyer, cart) = (order.buyer, order.cart_as_json());
        let found = self
            .read(&format!("select id from purchase where buyer = '{buyer}' and cart = '{cart}'"))
            .await?;
        Ok(found.get("id").map(|id| self.set_text("id", id)).is_some())
    }

    async fn answer(&mut self, order: Order) -> Result<(), Stop> {
        let status = self.read("select status from purchase where id = $id").await?.remove("status").unwrap();
        self.world.answers.borrow_mut().push((order, status));
        Ok(())
    }

    /// Runs statements that are not from the manual, until one of them fails.
    pub(super) async fn be_careless(&mut self, sql: &str) -> Result<(), Stop> {
        for statement in statements(sql) {
            self.step(true).await?;
            let sql = with_values(&statement, &self.values);
            match self.session.read(&sql).await {
                Ok(rows) => rows
                    .into_iter()
                    .flatten()
                    .for_each(|(name, value)| self.set(&format!("{name}_read"), value)),
                Err(error) if error_code(&error).starts_with("23") => return self.end("rollback").await,
                Err(error) => return Err(Stop::Fault(format!("`{sql}`: {error}"))),
            }
        }
        Ok(())
    }

    /// Rolls back the transaction that an aborted request left open.
    pub(super) async fn roll_back(&mut self) {
        self.session.write("rollback").await.unwrap();
    }

    /// Begins a transaction with a status change. Rolls back and returns `false` if no row changed.
    async fn begin(&mut self, begin: &str, change_status: &str) -> Result<bool, Stop> {
        // A serializable transaction reads the data as of this moment, so its next steps depend on the
        // commits so far.
        if self.technique == Technique::Serializable && !self.shares_purchase {
            self.step(true).await?;
        }
        let rows = self.run(&format!("{begin}; {change_status}")).await?;
        self.session.note((self.technique == Technique::Serializable).then(|| self.world.commits.get()));
        if rows == 0 {
            self.roll_back().await;
        }
        Ok(rows > 0)
    }

    async fn end(&mut self, commit_or_rollback: &str) -> Result<(), Stop> {
        self.run(commit_or_rollback).await?;
        self.world.commits.update(|commits| commits + 1);
        Ok(())
    }

    /// If a test has made the update absolute, this reads the value that it needs.
    async fn update_event(&mut self, update: &str, stock: &Row) -> Result<u64, Stop> {
        let mut stock = stock.clone();
        if stock.is_empty() && update.contains("_read") {
            stock = self.read("select available from event where event_id = $event_id").await?;
        }
        stock.into_iter().for_each(|(name, value)| self.set(&format!("{name}_read"), value));
        self.run(update).await
    }

    /// Fails if another write changed the stock between this program's read and its write.
    async fn check_read(&mut self, stock: &Row, quantity: i64) -> Result<(), Stop> {
        let Some(read) = stock.get("available").filter(|_| self.trusts_read) else { return Ok(()) };
        let sql = format!("select from event where event_id = $event_id and available + {quantity} = {read}");
        match self
            .session
            .write(&with_values(&sql, &self.values))
            .await
            .map_err(|error| stop(&sql, &error))?
        {
            0 => Err(Stop::Fault("a sale was decided by an outdated read".into())),
            _ => Ok(()),
        }
    }

    pub(super) async fn run(&mut self, statement: &str) -> Result<u64, Stop> {
        let sql = self.before(statement).await?;
        self.session.write(&sql).await.map_err(|error| stop(&sql, &error))
    }

    /// Returns the first row, which is empty if there is none.
    pub(super) async fn read(&mut self, statement: &str) -> Result<Row, Stop> {
        Ok(self.read_all(statement).await?.into_iter().next().unwrap_or_default())
    }

    /// Reads columns that never change, so this is not a scheduling point.
    pub(super) async fn read_constants(&mut self, statement: &str) -> Result<Row, Stop> {
        self.step(false).await?;
        let sql = with_values(statement, &self.values);
        let mut rows = self.session.read(&sql).await.map_err(|error| stop(&sql, &error))?;
        Ok(rows.remove(0))
    }

    pub(super) async fn read_all(&mut self, statement: &str) -> Result<Vec<Row>, Stop> {
        let sql = self.before(statement).await?;
        self.session.read(&sql).await.map_err(|error| stop(&sql, &error))
    }

    /// Waits until the statement is scheduled, and returns it with its parameters substituted.
    async fn before(&mut self, statement: &str) -> Result<String, Stop> {
        let touches_seats = statement.contains("$event_id") || matches!(statement, "commit" | "rollback");
        self.step(touches_seats || self.shares_purchase).await?;
        Ok(with_values(statement, &self.values))
    }

    pub(super) async fn step(&mut self, can_be_noticed: bool) -> Result<(), Stop> {
        self.steps_until_crash = self.steps_until_crash.checked_sub(1).ok_or(Stop::Crash)?;
        if can_be_noticed {
            self.session.turn().await;
        }
        Ok(())
    }

    /// Returns the cart in the order that the comments of this block demand.
    fn events(&self, block: &str, cart: &[(i64, i64)]) -> Vec<(i64, i64)> {
        let mut cart = cart.to_vec();
        if self.recipes[block].contains("by ascending event_id") {
            cart.sort_unstable();
        }
        cart
    }

    pub(super) fn block<const STATEMENTS: usize>(&self, name: &str) -> [String; STATEMENTS] {
        statements(&self.recipes[name])
            .try_into()
            .unwrap_or_else(|found| panic!("{name} has changed: {found:?}"))
    }

    pub(super) fn last_statement(&self, block: &str) -> String {
        statements(&self.recipes[block]).pop().expect(block)
    }

    fn choose(&mut self, (event, quantity): (i64, i64)) {
        self.set("event_id", event);
        self.set("quantity", format!("({quantity})"));
    }

    pub(super) fn id(&self) -> String {
        self.values["id"].trim_matches('\'').to_owned()
    }

    pub(super) fn set_text(&mut self, name: &str, text: &str) {
        self.set(name, format!("'{text}'"));
    }

    fn set(&mut self, name: &str, value: impl ToString) {
        self.values.insert(name.into(), value.to_string());
    }
}

/// Classifies an error. A serialization failure is retryable, and so is a unique violation, which occurs if a
/// careless writer took the seat.
fn stop(sql: &str, error: &sqlx::Error) -> Stop {
    match error_code(error).as_str() {
        "40001" | "23505" => Stop::TryAgain,
        _ => Stop::Fault(format!("`{sql}`: {error}")),
    }
}
