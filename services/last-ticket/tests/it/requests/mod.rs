//! Tests that only send requests. They share one shop, so each has its own events, and its own keys for each
//! buyer.
//!
//! | file | what it tests |
//! |---|---|
//! | [`bad_input`] | invalid requests |
//! | [`lenient_parsing`] | hand-typed variations of a request |
//! | [`ignored_input`] | parameters and fields that the shop does not know |
//! | [`conventions`] | the `Location` and `Allow` headers |
//! | [`keys`] | the `Idempotency-Key` |
//! | [`carts`] | carts with the same events in opposite orders |
//! | [`limit`] | the per-buyer limit under concurrent purchases |
//! | [`advice`] | errors that say what to do next |
//! | [`statements`] | refunds on card statements |
//! | [`openapi_files`], [`openapi_examples`] | the OpenAPI documents and their examples |

mod advice;
mod bad_input;
mod carts;
mod conventions;
mod ignored_input;
mod keys;
mod lenient_parsing;
mod limit;
mod openapi_examples;
mod openapi_files;
mod statements;
