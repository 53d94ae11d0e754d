//! Tests that only send requests. Most share one shop, so they must not reuse another test's event id, or its
//! combination of buyer and idempotency key.
//!
//! | file | what it tests |
//! |---|---|
//! | [`first_purchase`] | the curl command in the startup message, and the examples in errors |
//! | [`api_document`] | the box office's OpenAPI document and its examples |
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
mod api_document;
mod bad_input;
mod carts;
mod conventions;
mod first_purchase;
mod ignored_input;
mod keys;
mod lenient_parsing;
mod limit;
mod openapi_examples;
mod openapi_files;
mod statements;
