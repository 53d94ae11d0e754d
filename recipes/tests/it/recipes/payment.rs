//! The steps of the manual's shop (docs/sql-shop.md) that move money: the payment, the refund, the retry job,
//! the webhook and the manual review.
//!
//! A *block* is a named piece of SQL in the manual. The other steps are in `shop.rs`.

use super::gateway::{Call, Reply, Webhook};
use super::interleavings::Row;
use super::shop::{Abort, Program};

/// The direction in which money moves.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Transfer {
    Pay,
    Refund,
}

/// A gateway call, prepared from the purchase's row. The request can be paused before it sends the call, and
/// after it.
pub(super) struct Payment {
    /// The purchase id.
    id: String,
    call: Call,
    /// `None` until the call is sent.
    reply: Option<Reply>,
}

impl Program<'_> {
    /// Runs step 3 (the payment) or the refund for the current purchase.
    pub(super) async fn move_money(&mut self, transfer: Transfer) -> Result<(), Abort> {
        match self.prepare(transfer).await? {
            Some(payment) => self.complete(payment).await,
            None => Ok(()),
        }
    }

    /// Runs the block `pay` or `refund`, up to its call. Returns `None` if no call is due.
    pub(super) async fn prepare(&mut self, transfer: Transfer) -> Result<Option<Payment>, Abort> {
        let row = if transfer == Transfer::Pay {
            let [count_try, select, _save_success] = self.block("pay");
            if self.run(&count_try).await? == 0 {
                return Ok(None);
            }
            self.read_constants(&select).await?
        } else {
            let [select, _save_success] = self.block("refund");
            self.read(&select).await?
        };
        if row.is_empty() {
            return Ok(None);
        }
        let call = match transfer {
            Transfer::Pay => Call::Charge { card: row["card"].clone(), amount: row["amount"].clone() },
            Transfer::Refund => Call::Refund { charge_id: row["charge_id"].clone() },
        };
        Ok(Some(Payment { id: self.id(), call, reply: None }))
    }

    /// Calls the gateway, unless this payment already has a reply.
    pub(super) async fn send(&mut self, payment: &mut Payment) -> Result<Reply, Abort> {
        let Payment { id, call, reply } = payment;
        if let Some(reply) = reply {
            return Ok(reply.clone());
        }
        self.step(self.shares_purchase).await?;
        let key = if matches!(call, Call::Refund { .. }) { format!("refund-{id}") } else { id.clone() };
        let new_reply = self.world.gateway.borrow_mut().call(&key, id, call.clone());
        *reply = Some(new_reply.clone());
        Ok(new_reply)
    }

    /// Sends the call if necessary, and updates the purchase according to the reply.
    pub(super) async fn complete(&mut self, mut payment: Payment) -> Result<(), Abort> {
        self.set_text("id", &payment.id);
        match (self.send(&mut payment).await?, payment.call) {
            (Reply::Done(charge_id), Call::Charge { .. }) => self.save_success("pay", &charge_id).await,
            (Reply::Done(charge_id), Call::Refund { .. }) => self.save_success("refund", &charge_id).await,
            (Reply::CardDeclined, _) => self.decline().await,
            (_, Call::Charge { .. }) if self.declines_after_any_error => self.decline().await,
            (reply @ (Reply::Rejected | Reply::Invalid | Reply::OtherParameters), Call::Charge { .. }) => {
                // This attempt certainly charged nothing, so it no longer counts.
                let [uncount_try] = self.block("rejected");
                self.run(&uncount_try).await?;
                if reply == Reply::Rejected {
                    return Ok(());
                }
                // A retry would fail too, so decline, unless another attempt may have charged the card.
                let [decline] = self.block("invalid");
                self.return_seats(|_| decline).await
            }

            // The manual's rule: after any other error, change nothing.
            _ => Ok(()),
        }
    }

    async fn save_success(&mut self, block: &str, charge_id: &str) -> Result<(), Abort> {
        let update = self.last_statement(block);
        self.set_text("charge_id", charge_id);
        self.run(&update).await.map(drop)
    }

    /// Declines the purchase and returns its seats, by running the cancellation's SQL with other statuses.
    async fn decline(&mut self) -> Result<(), Abort> {
        self.return_seats(|sql| sql.replace("'paid'", "'reserved'").replace("'cancelled'", "'declined'"))
            .await
    }

    /// Runs the background job, which retries unfinished payments and refunds.
    pub(super) async fn run_job(&mut self) -> Result<(), Abort> {
        for purchase in self.rows_of("job").await? {
            self.set_text("id", &purchase["id"]);
            let transfer = if purchase["status"] == "reserved" { Transfer::Pay } else { Transfer::Refund };
            self.move_money(transfer).await?;
        }
        Ok(())
    }

    pub(super) async fn receive(&mut self, webhook: &Webhook) -> Result<(), Abort> {
        let [paid, charged_too_late, refund_failed] = self.block("webhook");
        match webhook {
            Webhook::Charged { purchase, charge_id } => {
                self.set_text("id", purchase);
                self.set_text("charge_id", charge_id);
                self.run(&paid).await?;
                self.run(&charged_too_late).await.map(drop)
            }
            Webhook::RefundFailed { purchase } => {
                self.set_text("id", purchase);
                self.run(&refund_failed).await.map(drop)
            }
        }
    }

    /// Resolves each purchase that is listed for review, as the manual tells an operator to.
    pub(super) async fn resolve_review_list(&mut self) -> Result<(), Abort> {
        for purchase in self.rows_of("list").await? {
            let id = &purchase["id"];
            self.set_text("id", id);
            let charge = self.world.gateway.borrow().charges_of(id).first().copied().cloned();
            match (purchase["status"].as_str(), charge) {
                ("reserved", Some(charge)) => self.save_success("pay", &charge.id).await?,
                ("reserved", None) => self.decline().await?,
                ("cancelled", Some(charge)) if charge.is_refunded => {
                    self.save_success("refund", &charge.id).await?
                }
                (_, Some(charge)) if !charge.is_refunded => {
                    self.run("update purchase set status = 'closed' where id = $id").await?;
                    self.world.manual_refunds.borrow_mut().push(id.clone());
                }
                _ => {
                    return Err(Abort::Fault(format!(
                        "the list asks for money that is not due: {purchase:?}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Runs the block `job` or `list`. The rows are sorted by buyer, so that random ids cannot change a run.
    pub(super) async fn rows_of(&mut self, block: &str) -> Result<Vec<Row>, Abort> {
        let [select] = self.block(block);
        self.read_all(&format!("{select} order by buyer")).await
    }
}
