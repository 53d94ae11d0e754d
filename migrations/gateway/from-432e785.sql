-- Copies the rows that 432e785 has stored into the tables of migration 0001. `services/db/src/migrate.rs` runs it.
--
-- The table `reference` is not needed: the entries say whether a reference is closed.

insert into entry
select reference, row_number() over (partition by reference order by at, entry_id) - 1, entry_id, merchant_key, kind, card,
    authorization_id, amount_minor, currency, at
from old_entry;
