-- The table `fence` allows one row per payment. `services/guard/src/fence.rs` has its statements.

create table fence (
    -- The id of the payment.
    name   text primary key,
    -- The highest fencing token that has read this name. A write with another one is refused.
    token  bigint not null,
    -- The `attempt_id` of its row; null while there is none.
    owner  text
);

insert into fence (name, token, owner) select payment_id, 0, min(attempt_id) from payment group by payment_id;

-- With a unique index here, no experiment could show what the lock does.
drop index payment_by_id;
alter table payment drop column guarded;
create index payment_by_id on payment (payment_id);
