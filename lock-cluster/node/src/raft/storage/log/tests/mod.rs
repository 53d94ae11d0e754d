//! Tests of the write-ahead log on a real disk.

mod corruption;
mod suite;
