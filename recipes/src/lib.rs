//! Has only tests, for the SQL recipes of the manual. Both suites read the code blocks from `docs`.
//!
//! | folder | runs the recipes |
//! |---|---|
//! | `tests` | on PostgreSQL, in every interleaving of two clients |
//! | `python` | with other libraries and databases, and under `loadtest race` (`.ci/run recipes`) |
