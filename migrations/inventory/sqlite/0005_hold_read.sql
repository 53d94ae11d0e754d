-- What the critical section read, and when. A retry of the hold reports these, because the first response may be lost.
-- All three are null in earlier holds.

alter table hold add column available_read integer;
alter table hold add column lock_wait_us integer;
-- Microseconds since 1970.
alter table hold add column read_at_us integer;
