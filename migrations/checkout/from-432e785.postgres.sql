-- Copies the rows that 432e785 has stored into the tables of migration 0001. `services/db/src/migrate.rs` runs it.

-- Nothing was done for these purchases, and their keys can be used again. Today that means that they have no row.
delete from old_purchase where status = 'rejected' and reason = 'busy';

-- A saga has all its fields in every state, and the reason of a rejection is the name of its problem.
update old_purchase set saga = '{"tickets": [], "maybe_done": true, "authorized": false}' || saga;
update old_purchase set saga = saga || jsonb_build_object('why', (saga -> 'why') || jsonb_build_object(
    'detail', coalesce(saga -> 'why' ->> 'detail', 'the purchase was not completed; nothing was charged'),
    'reason', case saga -> 'why' ->> 'reason'
        when 'cancelled' then 'purchase-cancelled'
        when 'refused' then 'purchase-refused'
        when 'amount-overflow' then 'invalid-request'
        else saga -> 'why' ->> 'reason'
    end))
where saga -> 'why' is not null;

-- Undoing began with the void, and today it begins with the release. These purchases still need both.
update old_purchase set saga = saga || '{"state": "releasing-hold", "authorized": true}'
where saga ->> 'state' = 'voiding-payment';

-- Inventory does not know of these cancellations, and would count their tickets for the buyer's limit. So the recovery
-- worker repeats the last step. Billing recognises the id of the refund, and pays nothing again.
update old_purchase set saga = saga || '{"state": "refunding"}', status = 'pending' where status = 'cancelled';

-- A trigger fills `purchase_of_event`.
insert into purchase
select purchase_id, buyer, idempotency_key, fingerprint, items, card, strategy, payment_key, traceparent, guarded, status,
    reason, amount_minor, currency, saga, timings, cancel_requested, claimed_by, claimed_until, claim_no,
    old_purchase.created_at, updated_at, updated_at as changed_at, old_answer.http_status, old_answer.body
from old_purchase left join old_answer using (purchase_id);
