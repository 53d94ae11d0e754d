//! The small shop of docs/sql-shop.md, as a reader would write it. Its transactions come from the manual's
//! named code *blocks*, and the code between the statements follows the manual's text. The few inline
//! `select`s are the test's own.
//!
//! A purchase has three steps: (1) save it, (2) take the seats, and (3) pay. The steps that move money are in
//! `payment.rs`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::gateway::Gateway;
use super::interleavings::{Row, Session, error_code, substitute_parameters};
use super::pages::{Recipes, statements};
use super::payment::Transfer;

// PostgreSQL error codes.
const SERIALIZATION_FAILURE: &str = "40001";
const UNIQUE_VIOLATION: &str = "23505";
const CONSTRAINT_VIOLATION_CLASS: &str = "23";

/// An event id and a quantity.
type CartItem = (i64, i64);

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
    /// A distributed lock whose holder stores its fencing token before it reads.
    TokenFirst,
}

impl Technique {
    fn uses_distributed_lock(self) -> bool {
        matches!(self, Self::Version | Self::TokenFirst)
    }
}

/// The SQL of step 2, in the order in which it runs.
struct TakeStatements {
    begin: String,
    mark_reserved: String,
    update_stock: String,
    select_seats: String,
    issue_ticket: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Order {
    pub(super) buyer: &'static str,
    /// Events and their quantities, in the buyer's order.
    pub(super) cart: &'static [CartItem],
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
pub(super) enum Abort {
    /// The manual tells the buyer or the program to try again.
    TryAgain,
    /// The test injected a crash.
    Crash,
    /// The shop misbehaved, as this message describes.
    Fault(String),
}

/// What all programs of one run share, besides the database.
#[derive(Default)]
pub(super) struct World {
    pub(super) gateway: RefCell<Gateway>,
    /// The ids of the purchases that an operator refunded manually.
    pub(super) manual_refunds: RefCell<Vec<String>>,
    /// The cart of each purchase, in the order in which its buyer listed it.
    carts: RefCell<BTreeMap<String, &'static [CartItem]>>,
    /// Each status that a buyer has received.
    pub(super) responses: RefCell<Vec<(Order, String)>>,
    last_fencing_token: Cell<u64>,
    /// How many transactions [`Program::end`] has committed or rolled back.
    ended_transactions: Cell<u64>,
}

/// One process of the shop, with its own database session.
pub(super) struct Program<'a> {
    session: Session<'a>,
    recipes: &'a Recipes,
    pub(super) world: &'a World,
    /// The current SQL parameters, as literals.
    values: Row,
    pub(super) technique: Technique,
    /// Whether the other program works on the same purchase. If not, it cannot notice the steps that touch
    /// only that row.
    pub(super) shares_purchase: bool,
    /// Whether the manual guarantees that the stock read is still current at the write, given the other
    /// program.
    pub(super) trusts_read: bool,
    /// Whether the scenario has SQL that ignores the manual's rules.
    pub(super) meets_careless_writer: bool,
    /// A deliberate bug: treats every failed charge as a declined card.
    pub(super) declines_after_any_error: bool,
    pub(super) steps_until_crash: usize,
}

impl<'a> Program<'a> {
    pub(super) fn new(session: Session<'a>, recipes: &'a Recipes, world: &'a World) -> Self {
        Self {
            session,
            recipes,
            world,
            values: Row::new(),
            technique: Technique::Plain,
            shares_purchase: false,
            trusts_read: true,
            meets_careless_writer: false,
            declines_after_any_error: false,
            steps_until_crash: usize::MAX,
        }
    }

    /// Creates an event with its seats.
    pub(super) async fn open(&mut self, event: i64, capacity: i64) -> Result<(), Abort> {
        self.set("event_id", event);
        self.set("first", 1);
        self.set("last", capacity);
        let [open] = self.block("open");
        // The last statement only refreshes the planner's statistics.
        let [add @ .., _] = self.block::<6>("add");
        self.run(&format!("{open}; {}", add.join("; "))).await.map(drop)
    }

    pub(super) async fn buy(&mut self, order: Order) -> Result<(), Abort> {
        if self.reserve(order).await? {
            self.move_money(Transfer::Pay).await?;
            self.respond(order).await?;
        }
        Ok(())
    }

    /// Steps 1 and 2. Returns `false` if the key was used for another cart.
    pub(super) async fn reserve(&mut self, order: Order) -> Result<bool, Abort> {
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

    /// Step 2: takes the whole cart's seats in one transaction. Returns `false` if too few are free.
    async fn take_seats(&mut self, order: Order) -> Result<bool, Abort> {
        let sql = self.take_statements();
        let cart = self.ordered_cart("take", order.cart);

        // A holder of the distributed lock reads the stock before its transaction.
        let mut stocks = vec![Row::new(); cart.len()];
        if self.technique.uses_distributed_lock() {
            self.acquire_token().await?;
            for (&(event, quantity), stock) in cart.iter().zip(&mut stocks) {
                *stock = self.read_under_lock((event, quantity)).await?;
                let available: i64 = stock["available"].parse().unwrap();
                if !(1..=available).contains(&quantity) {
                    return Ok(false);
                }
            }
        }

        // If the purchase is no longer new, another request has already handled it.
        if !self.begin(&sql.begin, &sql.mark_reserved).await? {
            return Ok(true);
        }
        for (item, stock) in cart.into_iter().zip(stocks) {
            if !self.take_item(&sql, item, stock).await? {
                return Ok(false);
            }
        }
        self.end("commit").await?;
        Ok(true)
    }

    /// Returns the block `take`, adapted to this program's technique.
    fn take_statements(&self) -> TakeStatements {
        let [mut begin, mark_reserved, mut update_stock, select_seats, insert, delete, _commit] =
            self.block("take");
        match self.technique {
            Technique::Plain | Technique::RowLock => {}
            // The manual has no block for this variant.
            Technique::WithoutVersion => update_stock = update_stock.replace(", version = version + 1", ""),
            Technique::Serializable => [begin] = self.block("serializable"),
            Technique::Version => [update_stock] = self.block("version-write"),
            Technique::TokenFirst => [update_stock] = self.block("token-write"),
        }
        let issue_ticket = format!("{insert}; {delete};");
        TakeStatements { begin, mark_reserved, update_stock, select_seats, issue_ticket }
    }

    /// Takes one event's seats in the open transaction. Rolls back and returns `false` if too few are free.
    /// `earlier_read` is the stock as read under the distributed lock, and empty without that lock.
    async fn take_item(
        &mut self,
        sql: &TakeStatements,
        item: CartItem,
        earlier_read: Row,
    ) -> Result<bool, Abort> {
        let (_, quantity) = item;
        self.set_item(item);
        let [locking_read] = self.block("row");
        let stock = match self.technique {
            Technique::RowLock => self.read(&locking_read).await?,
            // The same read, but the isolation level takes the place of the row lock.
            Technique::Serializable => self.read(&locking_read.replace(" for update", "")).await?,
            _ => earlier_read,
        };
        if self.update_event(&sql.update_stock, &stock).await? == 0 {
            self.end("rollback").await?;
            // A lock holder saw enough seats, so its read or its token is stale.
            return if self.technique.uses_distributed_lock() { Err(Abort::TryAgain) } else { Ok(false) };
        }
        self.check_read(&stock, quantity).await?;

        let seats = self.read_all(&sql.select_seats).await?;
        if (seats.len() as i64) < quantity {
            self.end("rollback").await?;
            return Ok(false);
        }
        let writes: String =
            seats.iter().map(|seat| substitute_parameters(&sql.issue_ticket, seat)).collect();
        self.move_seats(&writes).await?;
        Ok(true)
    }

    /// Simulates a grant of the distributed lock: takes the next fencing token, but blocks no request.
    async fn acquire_token(&mut self) -> Result<(), Abort> {
        self.observable_step().await?;
        let token = self.world.last_fencing_token.get() + 1;
        self.world.last_fencing_token.set(token);
        self.set("token", token);
        self.session.record(token);
        Ok(())
    }

    /// Reads an event's stock as a holder of the distributed lock.
    async fn read_under_lock(&mut self, item: CartItem) -> Result<Row, Abort> {
        self.set_item(item);
        if self.technique == Technique::Version {
            let [read] = self.block("version-read");
            return self.read(&read).await;
        }
        let [store_token, read] = self.block("token-read");
        match self.run(&store_token).await? {
            0 => Err(Abort::TryAgain),
            _ => self.read(&read).await,
        }
    }

    pub(super) async fn cancel(&mut self, order: Order) -> Result<(), Abort> {
        if self.find_purchase(order).await? {
            self.return_seats(str::to_owned).await?;
            self.move_money(Transfer::Refund).await?;
            self.respond(order).await?;
        }
        Ok(())
    }

    /// Runs the block `cancel`. `adapt` may rewrite its status change, for a declined purchase.
    pub(super) async fn return_seats(&mut self, adapt: impl FnOnce(&str) -> String) -> Result<(), Abort> {
        let [begin, change_status, update, free, delete, _commit] = self.block("cancel");
        if !self.begin(&begin, &adapt(&change_status)).await? {
            return Ok(());
        }
        let cart = self.world.carts.borrow().get(&self.id()).copied().unwrap_or_default();
        for item in self.ordered_cart("cancel", cart) {
            self.set_item(item);
            self.update_event(&update, &Row::new()).await?;
        }
        self.move_seats(&format!("{free}; {delete}")).await?;
        self.end("commit").await
    }

    /// Moves seats between the tables `free_seat` and `ticket`. The event's row is locked meanwhile, so only
    /// a careless writer, which ignores that row, can observe this step.
    async fn move_seats(&mut self, writes: &str) -> Result<(), Abort> {
        self.step(self.meets_careless_writer).await?;
        let sql = substitute_parameters(writes, &self.values);
        self.session.write(&sql).await.map(drop).map_err(|error| classify_error(&sql, &error))
    }

    /// Selects the buyer's purchase for the next steps. Returns `false` if the buyer has none with this cart.
    async fn find_purchase(&mut self, order: Order) -> Result<bool, Abort> {
        let buyer = order.buyer;
        let cart = order.cart_as_json();
        let sql = format!("select id from purchase where buyer = '{buyer}' and cart = '{cart}'");
        let purchase = self.read(&sql).await?;
        let Some(id) = purchase.get("id") else { return Ok(false) };
        self.set_text("id", id);
        Ok(true)
    }

    /// Records the status that the buyer receives.
    async fn respond(&mut self, order: Order) -> Result<(), Abort> {
        let status = self.read("select status from purchase where id = $id").await?.remove("status").unwrap();
        self.world.responses.borrow_mut().push((order, status));
        Ok(())
    }

    /// Runs statements that are not from the manual, until one of them fails.
    pub(super) async fn run_careless_sql(&mut self, sql: &str) -> Result<(), Abort> {
        for statement in statements(sql) {
            self.observable_step().await?;
            let sql = substitute_parameters(&statement, &self.values);
            match self.session.read(&sql).await {
                Ok(rows) => {
                    for row in rows {
                        self.set_read_values(row);
                    }
                }
                Err(error) if error_code(&error).starts_with(CONSTRAINT_VIOLATION_CLASS) => {
                    return self.end("rollback").await;
                }
                Err(error) => return Err(Abort::Fault(format!("`{sql}`: {error}"))),
            }
        }
        Ok(())
    }

    /// Rolls back the transaction that an aborted request left open.
    pub(super) async fn roll_back(&mut self) {
        self.session.write("rollback").await.unwrap();
    }

    /// Begins a transaction with a status change. Rolls back and returns `false` if no row changed.
    async fn begin(&mut self, begin: &str, change_status: &str) -> Result<bool, Abort> {
        // A serializable transaction reads the data as of this moment, so its next steps depend on the
        // transactions that have ended so far.
        let is_serializable = self.technique == Technique::Serializable;
        if is_serializable && !self.shares_purchase {
            self.observable_step().await?;
        }
        let rows = self.run(&format!("{begin}; {change_status}")).await?;
        self.session.record(is_serializable.then(|| self.world.ended_transactions.get()));
        if rows == 0 {
            self.roll_back().await;
        }
        Ok(rows > 0)
    }

    async fn end(&mut self, commit_or_rollback: &str) -> Result<(), Abort> {
        self.run(commit_or_rollback).await?;
        self.world.ended_transactions.update(|count| count + 1);
        Ok(())
    }

    /// Runs `update` with `stock` as its `$…_read` parameters. Returns the number of changed rows.
    async fn update_event(&mut self, update: &str, stock: &Row) -> Result<u64, Abort> {
        let mut stock = stock.clone();
        // A mutation test can put `$available_read` into an update that normally needs no read.
        if stock.is_empty() && update.contains("_read") {
            stock = self.read("select available from event where event_id = $event_id").await?;
        }
        self.set_read_values(stock);
        self.run(update).await
    }

    /// Fails if the manual guarantees a current read, but another write has changed the stock since.
    async fn check_read(&mut self, stock: &Row, quantity: i64) -> Result<(), Abort> {
        let Some(read) = stock.get("available").filter(|_| self.trusts_read) else { return Ok(()) };
        let sql = format!("select from event where event_id = $event_id and available + {quantity} = {read}");
        let result = self.session.write(&substitute_parameters(&sql, &self.values)).await;
        let matching_rows = result.map_err(|error| classify_error(&sql, &error))?;
        if matching_rows == 0 {
            return Err(Abort::Fault("a sale was decided by an outdated read".into()));
        }
        Ok(())
    }

    /// Runs a statement as one step. Returns the number of changed rows.
    pub(super) async fn run(&mut self, statement: &str) -> Result<u64, Abort> {
        let sql = self.schedule_statement(statement).await?;
        self.session.write(&sql).await.map_err(|error| classify_error(&sql, &error))
    }

    /// Returns the first row, which is empty if there is none.
    pub(super) async fn read(&mut self, statement: &str) -> Result<Row, Abort> {
        Ok(self.read_all(statement).await?.into_iter().next().unwrap_or_default())
    }

    /// Reads columns that never change, so this is not a scheduling point.
    pub(super) async fn read_constants(&mut self, statement: &str) -> Result<Row, Abort> {
        self.count_step()?;
        let sql = substitute_parameters(statement, &self.values);
        let mut rows = self.session.read(&sql).await.map_err(|error| classify_error(&sql, &error))?;
        Ok(rows.remove(0))
    }

    pub(super) async fn read_all(&mut self, statement: &str) -> Result<Vec<Row>, Abort> {
        let sql = self.schedule_statement(statement).await?;
        self.session.read(&sql).await.map_err(|error| classify_error(&sql, &error))
    }

    /// Waits until the statement is scheduled, and returns it with its parameters substituted.
    async fn schedule_statement(&mut self, statement: &str) -> Result<String, Abort> {
        let touches_seats = statement.contains("$event_id") || matches!(statement, "commit" | "rollback");
        self.step(touches_seats || self.shares_purchase).await?;
        Ok(substitute_parameters(statement, &self.values))
    }

    /// Begins a step that the other program may or may not be able to observe.
    pub(super) async fn step(&mut self, is_observable: bool) -> Result<(), Abort> {
        if is_observable { self.observable_step().await } else { self.count_step() }
    }

    async fn observable_step(&mut self) -> Result<(), Abort> {
        self.count_step()?;
        self.session.wait_until_scheduled().await;
        Ok(())
    }

    /// Counts down to the injected crash, and fails if it is due.
    fn count_step(&mut self) -> Result<(), Abort> {
        self.steps_until_crash = self.steps_until_crash.checked_sub(1).ok_or(Abort::Crash)?;
        Ok(())
    }

    /// Sorts the cart if a SQL comment in the block tells the reader to. A mutation test removes that phrase
    /// to provoke a deadlock.
    fn ordered_cart(&self, block: &str, cart: &[CartItem]) -> Vec<CartItem> {
        let mut cart = cart.to_vec();
        if self.recipes[block].contains("by ascending event_id") {
            cart.sort_unstable();
        }
        cart
    }

    /// Returns the statements of one of the manual's blocks. Panics if their number has changed.
    pub(super) fn block<const STATEMENTS: usize>(&self, name: &str) -> [String; STATEMENTS] {
        statements(&self.recipes[name])
            .try_into()
            .unwrap_or_else(|actual| panic!("{name} has changed: {actual:?}"))
    }

    pub(super) fn last_statement(&self, block: &str) -> String {
        statements(&self.recipes[block]).pop().expect(block)
    }

    /// Sets the parameter `x_read` for each column `x`.
    fn set_read_values(&mut self, row: Row) {
        for (name, value) in row {
            self.set(&format!("{name}_read"), value);
        }
    }

    fn set_item(&mut self, (event, quantity): CartItem) {
        self.set("event_id", event);
        self.set("quantity", format!("({quantity})"));
    }

    /// Returns the id of the current purchase.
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
fn classify_error(sql: &str, error: &sqlx::Error) -> Abort {
    match error_code(error).as_str() {
        SERIALIZATION_FAILURE | UNIQUE_VIOLATION => Abort::TryAgain,
        _ => Abort::Fault(format!("`{sql}`: {error}")),
    }
}
