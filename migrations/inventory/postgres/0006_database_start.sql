-- The recent starts of this database, and the latest one of each partner's: see libs/database-ids.
create table database_start (
    id          text primary key,
    database_id text not null,
    number      bigint not null
);
