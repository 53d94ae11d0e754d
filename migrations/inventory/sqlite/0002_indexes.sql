-- The audit and the limit per buyer look for the rows of one hold and one event. With an index on the event alone,
-- the database read all rows of the event for each hold.

drop index ticket_by_event;
create index ticket_by_event on ticket (event_id, hold_id);

drop index hold_item_by_event;
create index hold_item_by_event on hold_item (event_id, hold_id);
