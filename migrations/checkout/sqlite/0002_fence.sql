-- The table `fence` allows one purchase per buyer and key. `services/guard/src/fence.rs` has its statements.

create table fence (
    -- The buyer and the key, with a line break between them. Neither can contain one.
    name   text primary key,
    -- The highest fencing token that has read this name. A write with another one is refused.
    token  bigint not null,
    -- The purchase; null while there is none.
    owner  text
) without rowid;

insert into fence (name, token, owner)
select buyer || char(10) || idempotency_key, 0, min(purchase_id) from purchase group by buyer, idempotency_key;

-- A purchase is deleted if nothing was done, and its key can be used again. The token stays, so that earlier holders
-- of the lock are still refused.
create trigger purchase_frees_its_key after delete on purchase begin
    update fence
    set owner = (select min(purchase_id) from purchase where buyer = old.buyer and idempotency_key = old.idempotency_key)
    where name = old.buyer || char(10) || old.idempotency_key;
end;

-- Stored purchases were protected by the unique index, or by what their strategy names.
alter table purchase add column charge_strategy text not null default 'unique';
update purchase set charge_strategy = strategy where strategy in ('none', 'process');

-- With a unique index here, no experiment could show what the lock does.
drop index purchase_by_key;
alter table purchase drop column guarded;
create index purchase_by_key on purchase (buyer, idempotency_key);
