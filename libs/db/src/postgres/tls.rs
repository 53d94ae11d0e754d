//! [`Tls`]: `sslmode` and its files, with the
//! [rules of psql](https://www.postgresql.org/docs/current/libpq-ssl.html).

use std::{env, path::Path};

use anyhow::{Context as _, bail, ensure};
use sqlx_postgres::{PgConnectOptions, PgSslMode};

/// TLS options. Each certificate or key is either a file path or inline PEM.
pub(super) struct Tls<'a> {
    mode: PgSslMode,
    root: Option<&'a str>,
    certificate: Option<&'a str>,
    key: Option<&'a str>,
}

impl<'a> Tls<'a> {
    pub(super) fn new(
        mode: Option<&str>,
        root: Option<&'a str>,
        certificate: Option<&'a str>,
        key: Option<&'a str>,
    ) -> anyhow::Result<Self> {
        ensure!(
            root != Some("system"),
            "sslrootcert=system is not supported; set it to the CA certificate file"
        );
        // Unlike in psql, a root certificate does not make `require` verify the server. Many servers use a
        // certificate that is its own CA, which the driver would reject.
        let Ok(mode) = mode.unwrap_or("prefer").parse() else {
            bail!("sslmode must be disable, allow, prefer, require, verify-ca or verify-full");
        };
        Ok(Self { mode, root, certificate, key })
    }

    pub(super) fn checks_certificate(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull)
    }

    pub(super) fn checks_name(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyFull)
    }

    pub(super) fn apply(&self, mut options: PgConnectOptions) -> anyhow::Result<PgConnectOptions> {
        // Unix sockets do not use TLS.
        if options.get_host().starts_with('/') {
            return Ok(options.ssl_mode(PgSslMode::Disable));
        }
        if self.checks_certificate() {
            let default = env::home_dir().unwrap_or_default().join(".postgresql/root.crt");
            let root = self.root.or(default.to_str()).filter(|root| exists(root));
            options = match root.context(
                "this sslmode verifies the server's certificate; set sslrootcert to the CA certificate file",
            )? {
                pem if is_pem(pem) => options.ssl_root_cert_from_pem(pem.into()),
                file => options.ssl_root_cert(file),
            };
        }
        if self.checks_certificate() || matches!(self.mode, PgSslMode::Require) {
            ensure!(self.certificate.is_none_or(exists), "the sslcert file is missing");
            ensure!(self.key.is_none_or(exists), "the sslkey file is missing");
        }
        options = match self.certificate {
            Some(pem) if is_pem(pem) => options.ssl_client_cert_from_pem(pem),
            Some(file) => options.ssl_client_cert(file),
            None => options,
        };
        options = match self.key {
            Some(pem) if is_pem(pem) => options.ssl_client_key_from_pem(pem),
            Some(file) => options.ssl_client_key(file),
            None => options,
        };
        Ok(options.ssl_mode(self.mode))
    }
}

/// Returns advice for a certificate that psql accepts but the driver rejects with this message.
pub(super) fn remedy(error: &str) -> Option<&'static str> {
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
    REMEDIES.into_iter().find(|(cause, _)| error.contains(cause)).map(|(_, remedy)| remedy)
}

fn exists(text: &str) -> bool {
    is_pem(text) || Path::new(text).exists()
}

fn is_pem(text: &str) -> bool {
    text.trim_start().starts_with("-----BEGIN")
}
