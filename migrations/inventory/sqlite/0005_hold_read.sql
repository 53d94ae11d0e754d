-- What the critical section read, and when. A retry of the hold reports these, because the first response may be lost.
-- Times are microseconds, since 1970 for a point in time. All four are null in earlier holds.

alter table hold add column available_read integer;
alter table hold add column lock_wait_us integer;
alter table hold add column read_at_us integer;
-- When the write began: a row cannot contain the time of its own commit.
alter table hold add column written_at_us integer;
