//! Tests that only send requests. Most share one shop, so they must not reuse another test's event id, or its
//! combination of buyer and idempotency key.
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
