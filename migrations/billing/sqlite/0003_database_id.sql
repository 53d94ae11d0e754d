-- The random id of this database, and those of the databases with which it has made sales: see libs/database-ids.
create table database_id (
    service text primary key,
    id      text not null
);

insert into database_id (service, id)
select 'billing', 'billing-' || case when exists (select 1 from payment) then 'old-' else '' end
    || lower(hex(randomblob(6)));

-- An earlier release stored no ids. But if it made a sale here, the partner's database has that sale, too.
-- Checkout's ids are UUIDv7. Others come from a client that has used this service alone.
insert into database_id (service, id)
select 'checkout', 'checkout-old-'
where exists (select 1 from payment where authorization_id is not null and payment_id like '________-____-7___-____-____________');

insert into database_id (service, id)
select 'gateway', 'gateway-old-'
where exists (select 1 from payment where authorization_id is not null);
