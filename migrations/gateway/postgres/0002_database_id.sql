-- The random id of this database, and those of the databases with which it has made sales: see libs/database-ids.
create table database_id (
    service text primary key,
    id      text not null
);

insert into database_id (service, id)
select 'gateway', 'gateway-' || case when exists (select 1 from entry) then 'old-' else '' end
    || lpad(to_hex(floor(random() * 2 ^ 48)::bigint), 12, '0');

-- An earlier release stored no ids. But if it made a sale here, the partner's database has that sale, too.
-- Checkout's ids are UUIDv7. Others come from a client that has used this service alone.
insert into database_id (service, id)
select 'billing', 'billing-old-'
where exists (select 1 from entry where kind = 'authorize' and reference like '________-____-7___-____-____________');
