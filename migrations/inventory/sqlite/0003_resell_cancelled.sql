-- Whether the seats of cancelled tickets return to `available`. It never changes, so the seats that have returned can be
-- counted: they are the tickets of the holds with `cancelled_at`.

alter table event add column resell_cancelled integer not null default 0 check (resell_cancelled in (0, 1));
