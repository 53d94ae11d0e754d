-- Whether a buyer has got the id of the purchase before its end. Such a purchase is never deleted.
alter table purchase add column is_announced boolean not null default false;

-- A cancelled purchase could lack its answer. The recovery worker finds it again, and saves its end with an answer.
update purchase set status = 'pending' where status = 'cancelled' and answer_status is null;
