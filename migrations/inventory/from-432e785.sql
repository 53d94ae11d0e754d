-- Copies the rows that 432e785 has stored into the tables of migration 0001. `services/db/src/migrate.rs` runs it.

-- The seats of a hold in the former status `releasing` are not free yet. As an expired hold, the worker frees them.
update old_hold set status = 'placed', expires_at = created_at where status = 'releasing';

insert into event select * from old_event;
insert into hold (hold_id, status, buyer, ttl_ms, amount_minor, currency, strategy, fencing_token, created_at, expires_at, ended_at)
select * from old_hold;
insert into hold_item select * from old_hold_item;
insert into ticket select * from old_ticket;
insert into accepted_token select * from old_accepted_token;
insert into refused_token select * from old_refused_token;
