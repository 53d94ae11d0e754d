//! Tests that only send requests. They share one shop, so each has its own events, and its own keys for each
//! buyer.
//!
//! | file | what it tests |
//! |---|---|
//! | [`bad_input`] | invalid requests |
//! | [`lenient_parsing`] | requests as people write them |
//! | [`ignored_input`] | parameters and fields that the shop does not know |
//! | [`conventions`] | `Location`, and the list that does not exist |
//! | [`keys`] | the `Idempotency-Key` |
//! | [`carts`] | carts with the same events in opposite orders |
//! | [`limit`] | one buyer, many purchases, a limit |
//! | [`advice`] | errors that say what to do next |
//! | [`statements`] | refunds on card statements |
//! | [`openapi_files`], [`openapi_examples`] | the OpenAPI documents and their examples |

mod advice;
mod bad_input;
mod carts;
mod conventions;
mod ignored_input;
mod keys;
mod limit;
mod openapi_examples;
mod openapi_files;
mod statements;
mod lenient_parsing;
