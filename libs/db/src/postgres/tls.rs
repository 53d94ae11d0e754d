//! [`Tls`]: `sslmode` and its files, with the
//! [rules of psql](https://www.postgresql.org/docs/current/libpq-ssl.html).

use std::{env, path::Path};

use anyhow::{Context as _, bail, ensure};
use sqlx_postgres::{PgConnectOptions, PgSslMode};

/// TLS options. Each certificate or key is either a file path or inline PEM.
pub(super) struct Tls<'a> {
    mode: PgSslMode,
    root_cert: Option<&'a str>,
    client_cert: Option<&'a str>,
    client_key: Option<&'a str>,
}

impl<'a> Tls<'a> {
    /// Takes the values of `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.
    pub(super) fn new(
        mode: Option<&str>,
        root_cert: Option<&'a str>,
        client_cert: Option<&'a str>,
        client_key: Option<&'a str>,
    ) -> anyhow::Result<Self> {
        ensure!(
            root_cert != Some("system"),
            "sslrootcert=system is not supported; set it to the CA certificate file"
        );
        // Unlike in psql, a root certificate does not make `require` verify the server. Many servers use a
        // certificate that is its own CA, which the driver would reject.
        let Ok(mode) = mode.unwrap_or("prefer").parse() else {
            bail!("sslmode must be disable, allow, prefer, require, verify-ca or verify-full");
        };
        Ok(Self { mode, root_cert, client_cert, client_key })
    }

    /// Whether the server's certificate must be signed by a trusted CA.
    pub(super) fn checks_certificate(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull)
    }

    /// Whether the server's certificate must also match the host name.
    pub(super) fn checks_name(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyFull)
    }

    /// Adds these TLS options to `options`. Fails if a file that the mode needs is missing.
    pub(super) fn apply(&self, mut options: PgConnectOptions) -> anyhow::Result<PgConnectOptions> {
        // Unix sockets do not use TLS.
        if options.get_host().starts_with('/') {
            return Ok(options.ssl_mode(PgSslMode::Disable));
        }

        if self.checks_certificate() {
            let default_file = env::home_dir().unwrap_or_default().join(".postgresql/root.crt");
            let root_cert =
                self.root_cert.or(default_file.to_str()).filter(|root_cert| is_available(root_cert));
            let root_cert = root_cert.context(
                "this sslmode verifies the server's certificate; set sslrootcert to the CA certificate file",
            )?;
            options = if is_pem(root_cert) {
                options.ssl_root_cert_from_pem(root_cert.into())
            } else {
                options.ssl_root_cert(root_cert)
            };
        }

        let requires_tls = self.checks_certificate() || matches!(self.mode, PgSslMode::Require);
        if requires_tls {
            ensure!(self.client_cert.is_none_or(is_available), "the sslcert file is missing");
            ensure!(self.client_key.is_none_or(is_available), "the sslkey file is missing");
        }
        options = match self.client_cert {
            Some(pem) if is_pem(pem) => options.ssl_client_cert_from_pem(pem),
            Some(file) => options.ssl_client_cert(file),
            None => options,
        };
        options = match self.client_key {
            Some(pem) if is_pem(pem) => options.ssl_client_key_from_pem(pem),
            Some(file) => options.ssl_client_key(file),
            None => options,
        };
        Ok(options.ssl_mode(self.mode))
    }
}

/// Returns advice for a certificate that psql accepts but the driver rejects with this message.
pub(super) fn remedy(error: &str) -> Option<&'static str> {
    /// A substring of the driver's message, and the advice for it.
    const REMEDIES: [(&str, &str); 3] = [
        (
            "UnsupportedCertVersion",
            "the server or client certificate is X.509 version 1, but version 3 is required. Sign it again, \
             adding `-extfile <(echo subjectAltName=DNS:HOST)` to `openssl x509 -req`. Or connect without \
             TLS: add sslmode=disable to the URL",
        ),
        (
            "CaUsedAsEndEntity",
            "the server presents a CA certificate, which cannot be verified; give it one with CA:FALSE",
        ),
        (
            "not valid for name",
            "the host must be in the certificate's subjectAltName (the CN is ignored); add it, or use \
             sslmode=verify-ca",
        ),
    ];
    REMEDIES.into_iter().find(|(pattern, _)| error.contains(pattern)).map(|(_, remedy)| remedy)
}

/// Whether the value is inline PEM, or the path of an existing file.
fn is_available(path_or_pem: &str) -> bool {
    is_pem(path_or_pem) || Path::new(path_or_pem).exists()
}

fn is_pem(path_or_pem: &str) -> bool {
    path_or_pem.trim_start().starts_with("-----BEGIN")
}
