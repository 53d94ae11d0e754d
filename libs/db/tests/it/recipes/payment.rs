//! The steps of the manual's shop that move money: the payment, the refund, the job, the webhook and the
//! manual review.

use super::gateway::{Call, Reply, Webhook};
use super::interleavings::Row;
use super::shop::{Program, Stop};

/// A gateway call, prepared from the purchase's row. The request can be paused before it sends the call, and
/// after it.
pub(super) struct Payment {
    id: String,
    call: Call,
    reply: Option<Reply>,
}

impl Program<'_> {
    /// Runs step 3 (the payment) or the refund for the current purchase.
    pub(super) async fn move_money(&mut self, block: &str) -> Result<(), Stop> {
        match self.prepare(block).await? {
            Some(payment) => self.complete(payment).await,
            None => Ok(()),
        }
    }

    /// Runs the block `pay` or `refund`, up to its call.
    pub(super) async fn prepare(&mut self, block: &str) -> Result<Option<Payment>, Stop> {
        let row = if block == "pay" {
            let [count_try, select, _] = self.block(block);
            if self.run(&count_try).await? == 0 {
                return Ok(None);
            }
            self.read_constants(&select).await?
        } else {
            let [select, _] = self.block(block);
            self.read(&select).await?
        };
        if row.is_empty() {
            return Ok(None);
        }
        let call = match block {
            "pay" => Call::Charge { card: row["card"].clone(), amount: row["amount"].clone() },
            _ => Call::Refund { charge_id: row["charge_id"].clone() },
        };
        Ok(Some(Payment { id: self.id(), call, reply: None }))
    }

    /// Calls the gateway, unless this payment already has a reply.
    pub(super) async fn send(&mut self, payment: &mut Payment) -> Result<Reply, Stop> {
        let Payment { id, call, reply } = payment;
        if reply.is_none() {
            self.step(self.shares_purchase).await?;
            let key = if matches!(call, Call::Refund { .. }) { format!("refund-{id}") } else { id.clone() };
            *reply = Some(self.world.gateway.borrow_mut().call(&key, id, call.clone()));
        }
        Ok(reply.clone().unwrap())
    }

    pub(super) async fn complete(&mut self, mut payment: Payment) -> Result<(), Stop> {
        self.set_text("id", &payment.id);
        match (self.send(&mut payment).await?, payment.call) {
            (Reply::Done(charge_id), Call::Charge { .. }) => self.save_success("pay", &charge_id).await,
            (Reply::Done(charge_id), Call::Refund { .. }) => self.save_success("refund", &charge_id).await,
            (Reply::CardDeclined, _) => self.decline().await,
            (_, Call::Charge { .. }) if self.declines_after_any_error => self.decline().await,
            (reply @ (Reply::Rejected | Reply::Invalid | Reply::OtherParameters), Call::Charge { .. }) => {
                let [close_try] = self.block("rejected");
                self.run(&close_try).await?;
                if reply == Reply::Rejected {
                    return Ok(());
                }
                let [decline] = self.block("invalid");
                self.return_seats(|_| decline).await
            }
            _ => Ok(()),
        }
    }

    async fn save_success(&mut self, block: &str, charge_id: &str) -> Result<(), Stop> {
        let update = self.last_statement(block);
        self.set_text("charge_id", charge_id);
        self.run(&update).await.map(drop)
    }

    async fn decline(&mut self) -> Result<(), Stop> {
        self.return_seats(|sql| sql.replace("'paid'", "'reserved'").replace("'cancelled'", "'declined'"))
            .await
    }

    pub(super) async fn run_job(&mut self) -> Result<(), Stop> {
        for purchase in self.rows_of("job").await? {
            self.set_text("id", &purchase["id"]);
            self.move_money(if purchase["status"] == "reserved" { "pay" } else { "refund" }).await?;
        }
        Ok(())
    }

    pub(super) async fn receive(&mut self, webhook: &Webhook) -> Result<(), Stop> {
        let [paid, charged_too_late, refund_failed] = self.block("webhook");
        match webhook {
            Webhook::Charged(id, charge_id) => {
                self.set_text("id", id);
                self.set_text("charge_id", charge_id);
                self.run(&paid).await?;
                self.run(&charged_too_late).await.map(drop)
            }
            Webhook::RefundFailed(id) => {
                self.set_text("id", id);
                self.run(&refund_failed).await.map(drop)
            }
        }
    }

    /// Resolves each purchase that is listed for review, as the manual tells an operator to.
    pub(super) async fn work_through_list(&mut self) -> Result<(), Stop> {
        for purchase in self.rows_of("list").await? {
            let id = &purchase["id"];
            self.set_text("id", id);
            let charge =
                self.world.gateway.borrow().charges_of(id).first().map(|it| (it.id.clone(), it.is_refunded));
            match (purchase["status"].as_str(), charge) {
                ("reserved", Some((charge_id, _))) => self.save_success("pay", &charge_id).await?,
                ("reserved", None) => self.decline().await?,
                ("cancelled", Some((charge_id, true))) => self.save_success("refund", &charge_id).await?,
                (_, Some((_, false))) => {
                    self.run("update purchase set status = 'closed' where id = $id").await?;
                    self.world.returned_by_hand.borrow_mut().push(id.clone());
                }
                _ => {
                    return Err(Stop::Fault(format!(
                        "the list asks for money that is not due: {purchase:?}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Runs the block `job` or `list`. The rows are sorted by buyer, so that random ids cannot change a run.
    pub(super) async fn rows_of(&mut self, block: &str) -> Result<Vec<Row>, Stop> {
        let [select] = self.block(block);
        self.read_all(&format!("{select} order by buyer")).await
    }
}
