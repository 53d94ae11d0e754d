-- Copies the rows that 432e785 has stored into the tables of migration 0001. `services/db/src/migrate.rs` runs it.

insert into payment
select attempt_id, payment_id, guarded, buyer, card, amount_minor, currency, status, authorization_id, captured_minor,
    refunded_minor, version, claimed_until, created_at, updated_at
from old_payment;

insert into refund select * from old_refund;
