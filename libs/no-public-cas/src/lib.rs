//! Replaces the crate `webpki-roots`, the list of public certificate authorities (CAs), with an empty list.
//!
//! sqlx trusts that list besides `sslrootcert`, and has no setting to turn it off. With `sslmode=verify-ca`,
//! anyone with a certificate for their own website could then pose as the database server.
//!
//! No other dependency uses this crate: the HTTP and Redis clients read the system's CAs.

use rustls_pki_types::TrustAnchor;

/// The CAs that sqlx trusts besides `sslrootcert`.
pub const TLS_SERVER_ROOTS: &[TrustAnchor<'static>] = &[];
