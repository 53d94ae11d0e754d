-- The random id of this database, and those of the databases with which it has made sales: see libs/database-ids.
create table database_id (
    service text primary key,
    id      text not null
);

insert into database_id (service, id)
select 'checkout', 'checkout-' || case when exists (select 1 from purchase) then 'old-' else '' end
    || lpad(to_hex(floor(random() * 2 ^ 48)::bigint), 12, '0');

-- An earlier release stored no ids. But if it made a sale here, the partner's database has that sale, too.
insert into database_id (service, id)
select 'inventory', 'inventory-old-'
where exists (select 1 from purchase where status = 'completed' or status = 'cancelled');

insert into database_id (service, id)
select 'billing', 'billing-old-'
where exists (select 1 from purchase where status = 'completed' or status = 'cancelled');
