//! The small shop of docs/strategies.md, as a reader would write it. All its SQL comes from the manual's blocks.
//!
//! The code between the statements follows the manual's sentences. The card gateway is a ledger in memory.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::orders::{Row, Session, error_code, with_values};
use super::pages::{Recipes, statements};

/// What a program adds to step 2.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Way {
    Plain,
    /// Leaves the version out, as a program does that knows of no distributed lock.
    WithoutVersion,
    RowLock,
    Serializable,
    /// A distributed lock. Nothing keeps its holders apart here, because each of them can be paused until it loses the lock.
    Version,
    TokenFirst,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Order {
    pub(super) buyer: &'static str,
    /// Events and their quantities, as the buyer has listed them.
    pub(super) cart: &'static [(i64, i64)],
    pub(super) is_declined: bool,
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

/// Why a request has ended without an answer.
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
    /// The charges (1) and refunds (-1) by their keys, with the id of the purchase.
    pub(super) ledger: RefCell<BTreeMap<String, (String, i64)>>,
    /// Each status that a buyer has received.
    pub(super) answers: RefCell<Vec<(Order, String)>>,
    last_token: Cell<u64>,
    commits: Cell<u64>,
}

pub(super) struct Program<'a> {
    session: Session<'a>,
    recipes: &'a Recipes,
    world: &'a World,
    values: Row,
    pub(super) way: Way,
    /// Whether the other program works on the same purchase. If not, it cannot notice the steps that touch only that row.
    pub(super) shares_purchase: bool,
    /// Whether the manual promises that the stock is still as it was read, beside that other program.
    pub(super) trusts_read: bool,
    pub(super) steps_until_crash: usize,
}

impl<'a> Program<'a> {
    pub(super) fn new(session: Session<'a>, recipes: &'a Recipes, world: &'a World) -> Self {
        let (way, values, steps_until_crash) = (Way::Plain, Row::new(), usize::MAX);
        Self {
            session,
            recipes,
            world,
            values,
            way,
            shares_purchase: false,
            trusts_read: true,
            steps_until_crash,
        }
    }

    pub(super) async fn open(&mut self, event: i64, capacity: i64) -> Result<(), Stop> {
        self.set("event_id", event);
        self.set("capacity", capacity);
        self.run(&self.block::<4>("open").join("; ")).await.map(drop)
    }

    pub(super) async fn buy(&mut self, order: Order) -> Result<(), Stop> {
        if self.reserve(order).await? {
            self.pay(order).await?;
            self.answer(order).await?;
        }
        Ok(())
    }

    /// Steps 1 and 2. Returns `false` if the key was used for another cart.
    pub(super) async fn reserve(&mut self, order: Order) -> Result<bool, Stop> {
        self.set("buyer", format!("'{}'", order.buyer));
        self.set("key", "'order-1'");
        self.set("cart", format!("'{}'", order.cart_as_json()));
        let [insert, select] = self.block("save");
        self.run(&insert).await?;
        let purchase = self.read(&select).await?;
        self.set("id", format!("'{}'", purchase["id"]));
        if purchase["is_same_cart"] != "t" {
            return Ok(false);
        }
        if !self.take_seats(order).await? {
            let [refuse] = self.block("refuse");
            self.run(&refuse).await?;
        }
        Ok(true)
    }

    /// Returns `false` if too few seats are free.
    async fn take_seats(&mut self, order: Order) -> Result<bool, Stop> {
        let [mut begin, reserve, mut update, insert, _] = self.block("take");
        let mut cart: Vec<_> =
            self.events("take", order).into_iter().map(|item| (item, Row::new())).collect();
        let has_lock = matches!(self.way, Way::Version | Way::TokenFirst);
        match self.way {
            Way::Plain | Way::RowLock => {}
            Way::WithoutVersion => update = update.replace(", version = version + 1", ""),
            Way::Serializable => [begin] = self.block("serializable"),
            Way::Version => [update] = self.block("version-write"),
            Way::TokenFirst => [update] = self.block("token-write"),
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
            if self.way == Way::RowLock {
                stock = self.read(&for_update).await?;
            } else if self.way == Way::Serializable {
                stock = self.read(&for_update.replace(" for update", "")).await?;
            }
            if self.update_event(&update, &stock).await? == 0 {
                self.end("rollback").await?;
                return if has_lock { Err(Stop::TryAgain) } else { Ok(false) };
            }
            self.check_read(&stock, item.1).await?;
            if (self.run(&insert).await? as i64) < item.1 {
                return self.end("rollback").await.map(|()| false);
            }
        }
        self.end("commit").await.map(|()| true)
    }

    async fn read_under_lock(&mut self, item: (i64, i64)) -> Result<Row, Stop> {
        self.choose(item);
        if self.way == Way::Version {
            let [read] = self.block("version-read");
            return self.read(&read).await;
        }
        let [store_token, read] = self.block("token-read");
        match self.run(&store_token).await? {
            0 => Err(Stop::TryAgain),
            _ => self.read(&read).await,
        }
    }

    /// Step 3, which the job repeats.
    pub(super) async fn pay(&mut self, order: Order) -> Result<(), Stop> {
        let [status, paid] = self.block("pay");
        if self.read(&status).await?["status"] != "reserved" {
            return Ok(());
        }
        if order.is_declined {
            let from_reserved =
                |sql: &str| sql.replace("'paid'", "'reserved'").replace("'cancelled'", "'declined'");
            return self.return_seats(order, from_reserved).await;
        }
        self.call_gateway("", 1).await?;
        self.run(&paid).await.map(drop)
    }

    pub(super) async fn cancel(&mut self, order: Order) -> Result<(), Stop> {
        if self.find(order).await? {
            self.return_seats(order, str::to_owned).await?;
            self.refund().await?;
            self.answer(order).await?;
        }
        Ok(())
    }

    async fn return_seats(&mut self, order: Order, adapt: fn(&str) -> String) -> Result<(), Stop> {
        let [begin, change_status, update, delete, _] = self.block("cancel");
        if !self.begin(&begin, &adapt(&change_status)).await? {
            return Ok(());
        }
        for item in self.events("cancel", order) {
            self.choose(item);
            self.update_event(&update, &Row::new()).await?;
            self.run(&delete).await?;
        }
        self.end("commit").await
    }

    /// The job repeats this, too.
    pub(super) async fn refund(&mut self) -> Result<(), Stop> {
        let [status, refunded] = self.block("refund");
        if self.read(&status).await?["status"] == "cancelled" {
            self.call_gateway("refund-", -1).await?;
            self.run(&refunded).await?;
        }
        Ok(())
    }

    /// Makes this the purchase of the next steps. Returns `false` if the buyer has none with this cart.
    pub(super) async fn find(&mut self, order: Order) -> Result<bool, Stop> {
        let (buyer, cart) = (order.buyer, order.cart_as_json());
        let found = self
            .read(&format!("select id from purchase where buyer = '{buyer}' and cart = '{cart}'"))
            .await?;
        Ok(found.get("id").map(|id| self.set("id", format!("'{id}'"))).is_some())
    }

    async fn answer(&mut self, order: Order) -> Result<(), Stop> {
        let status = self.read(&self.block::<2>("pay")[0]).await?.remove("status").unwrap();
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

    /// Ends the transaction that a request without an answer has left open.
    pub(super) async fn roll_back(&mut self) {
        self.session.write("rollback").await.unwrap();
    }

    /// Begins a transaction with a change of the status. Rolls back and returns `false` if no row has changed.
    async fn begin(&mut self, begin: &str, change_status: &str) -> Result<bool, Stop> {
        // A serializable transaction reads the data as of this moment, so its next steps depend on the commits so far.
        if self.way == Way::Serializable && !self.shares_purchase {
            self.step(true).await?;
        }
        let rows = self.run(&format!("{begin}; {change_status}")).await?;
        self.session.note((self.way == Way::Serializable).then(|| self.world.commits.get()));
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

    /// The program has decided by this stock, so no other write may have come between the read and its own.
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

    /// The gateway ignores a key that it knows.
    async fn call_gateway(&mut self, prefix_of_key: &str, amount: i64) -> Result<(), Stop> {
        self.step(self.shares_purchase).await?;
        let id = self.values["id"].trim_matches('\'');
        self.world.ledger.borrow_mut().entry(format!("{prefix_of_key}{id}")).or_insert((id.into(), amount));
        Ok(())
    }

    async fn run(&mut self, statement: &str) -> Result<u64, Stop> {
        let sql = self.before(statement).await?;
        self.session.write(&sql).await.map_err(|error| stop(&sql, &error))
    }

    /// Returns the first row, which is empty if there is none.
    async fn read(&mut self, statement: &str) -> Result<Row, Stop> {
        let sql = self.before(statement).await?;
        let rows = self.session.read(&sql).await.map_err(|error| stop(&sql, &error))?;
        Ok(rows.into_iter().next().unwrap_or_default())
    }

    /// Waits for the turn of a statement, and returns it with its values.
    async fn before(&mut self, statement: &str) -> Result<String, Stop> {
        let touches_seats = statement.contains("$event_id") || matches!(statement, "commit" | "rollback");
        self.step(touches_seats || self.shares_purchase).await?;
        Ok(with_values(statement, &self.values))
    }

    async fn step(&mut self, can_be_noticed: bool) -> Result<(), Stop> {
        self.steps_until_crash = self.steps_until_crash.checked_sub(1).ok_or(Stop::Crash)?;
        if can_be_noticed {
            self.session.turn().await;
        }
        Ok(())
    }

    /// Returns the cart in the order that the comments of this block demand.
    fn events(&self, block: &str, order: Order) -> Vec<(i64, i64)> {
        let mut cart = order.cart.to_vec();
        if self.recipes[block].contains("by rising event_id") {
            cart.sort_unstable();
        }
        cart
    }

    fn block<const STATEMENTS: usize>(&self, name: &str) -> [String; STATEMENTS] {
        statements(&self.recipes[name])
            .try_into()
            .unwrap_or_else(|found| panic!("{name} has changed: {found:?}"))
    }

    fn choose(&mut self, (event, quantity): (i64, i64)) {
        self.set("event_id", event);
        self.set("quantity", format!("({quantity})"));
    }

    fn set(&mut self, name: &str, value: impl ToString) {
        self.values.insert(name.into(), value.to_string());
    }
}

/// The isolation level can refuse a sale, and so can the key of the tickets if a careless writer has taken the seat.
fn stop(sql: &str, error: &sqlx::Error) -> Stop {
    match error_code(error).as_str() {
        "40001" | "23505" => Stop::TryAgain,
        _ => Stop::Fault(format!("`{sql}`: {error}")),
    }
}
