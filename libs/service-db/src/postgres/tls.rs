//! [`Tls`]: `sslmode` and its files, with the
//! [rules of psql](https://www.postgresql.org/docs/current/libpq-ssl.html).

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use kit_text::file::{self, MIB};
use sqlx_postgres::{PgConnectOptions, PgSslMode};

/// TLS options. Each certificate or key is either a file path or inline PEM.
pub(super) struct Tls<'a> {
    mode: PgSslMode,
    root_cert: Option<String>,
    /// Whether psql would check the server's certificate against a certificate revocation list (CRL).
    has_revocation_list: bool,
    /// Whether the driver trusts public CAs besides the root certificate. `libs/no-public-cas` replaces their
    /// list, but only in a build of the workspace: `cargo package` drops that patch.
    trusts_public_cas: bool,
    client_cert: Option<&'a str>,
    client_key: Option<&'a str>,
}

impl<'a> Tls<'a> {
    /// Takes the values of `sslmode`, `sslrootcert`, `sslcert` and `sslkey`, and the user's home folder.
    pub(super) fn new(
        mode: Option<&str>,
        root_cert: Option<&str>,
        client_cert: Option<&'a str>,
        client_key: Option<&'a str>,
        home: Option<&Path>,
    ) -> anyhow::Result<Self> {
        ensure!(
            root_cert != Some("system"),
            "sslrootcert=system is not supported; set it to the CA certificate file"
        );
        let default_file = |name| Some(home?.join(".postgresql").join(name)).filter(|file| file.exists());
        let default_root_cert = default_file("root.crt").map(|file| file.display().to_string());
        let root_cert = root_cert.map(str::to_owned).or(default_root_cert);
        let has_revocation_list = default_file("root.crl").is_some();

        let mode = match mode.unwrap_or("prefer").parse() {
            // psql skips the verification if the named file is missing. Here a mistyped path is an error.
            Ok(PgSslMode::Require) if root_cert.is_some() => PgSslMode::VerifyCa,
            Ok(mode) => mode,
            Err(_) => bail!("sslmode must be disable, allow, prefer, require, verify-ca or verify-full"),
        };
        let trusts_public_cas = !webpki_roots::TLS_SERVER_ROOTS.is_empty();
        Ok(Self { mode, root_cert, has_revocation_list, trusts_public_cas, client_cert, client_key })
    }

    /// Whether the server's certificate must be signed by a CA in the root certificate file.
    pub(super) fn checks_certificate(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull)
    }

    /// Adds these TLS options to `options`. Fails if a file that the mode needs is missing, or cannot be
    /// honoured.
    pub(super) fn apply(&self, mut options: PgConnectOptions) -> anyhow::Result<PgConnectOptions> {
        // Unix sockets do not use TLS.
        if options.get_host().starts_with('/') {
            return Ok(options.ssl_mode(PgSslMode::Disable));
        }

        if self.checks_certificate() {
            ensure!(
                !self.trusts_public_cas,
                "this build cannot verify the server: it would also trust certificates from public CAs. \
                 Build the program from a clone of its repository, or with `cargo install --git`"
            );
            ensure!(
                !self.has_revocation_list,
                "~/.postgresql/root.crl may revoke the server's certificate, and revocation lists are not \
                 supported. Check that psql accepts this server, then move that file away"
            );
            let root_cert = self.root_cert.as_deref().context(
                "this sslmode verifies the server's certificate; set sslrootcert to the CA certificate file",
            )?;
            check_file("sslrootcert (or PGSSLROOTCERT)", root_cert)?;
            options = if is_pem(root_cert) {
                options.ssl_root_cert_from_pem(root_cert.into())
            } else {
                options.ssl_root_cert(root_cert)
            };
        }

        let requires_tls = self.checks_certificate() || matches!(self.mode, PgSslMode::Require);
        if requires_tls {
            self.client_cert.map(|file| check_file("sslcert", file)).transpose()?;
            self.client_key.map(|file| check_file("sslkey", file)).transpose()?;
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

/// Returns options that read the certificate files again, so that renewed ones need no restart. The driver
/// keeps what it has read until a TLS option is set.
pub(super) fn with_current_files(options: &PgConnectOptions) -> PgConnectOptions {
    options.clone().ssl_mode(options.get_ssl_mode())
}

/// Returns advice for a certificate that the driver rejects with this message.
pub(super) fn remedy(error: &str) -> Option<&'static str> {
    /// A substring of the driver's message, and the advice for it.
    const REMEDIES: [(&str, &str); 5] = [
        (
            "UnsupportedCertVersion",
            "the server or client certificate is X.509 version 1, but version 3 is required. Sign it again, \
             adding `-extfile <(echo subjectAltName=DNS:HOST)` to `openssl x509 -req`. Or connect without \
             TLS: add sslmode=disable to the URL",
        ),
        (
            "CaUsedAsEndEntity",
            "the server presents a CA certificate, which cannot be verified. Reissue it with CA:FALSE. Or \
             connect without verification: use sslmode=require, and remove sslrootcert, PGSSLROOTCERT and \
             ~/.postgresql/root.crt",
        ),
        (
            "UnknownIssuer",
            "the CA in sslrootcert, PGSSLROOTCERT or ~/.postgresql/root.crt has not signed the server's \
             certificate. Check the host, and set sslrootcert to this server's CA certificate file",
        ),
        (
            "no root trust anchors",
            "sslrootcert, PGSSLROOTCERT or ~/.postgresql/root.crt must have a certificate in PEM format",
        ),
        (
            "not valid for name",
            "the host must be in the certificate's subjectAltName (the CN is ignored); add it, or use \
             sslmode=verify-ca",
        ),
    ];
    REMEDIES.into_iter().find(|(pattern, _)| error.contains(pattern)).map(|(_, remedy)| remedy)
}

/// Checks that the value is inline PEM, or a readable file. The driver would read it without a limit.
fn check_file(keyword: &str, path_or_pem: &str) -> anyhow::Result<()> {
    if !is_pem(path_or_pem) {
        // The value may be a malformed key, so this error must not show it.
        ensure!(Path::new(path_or_pem).exists(), "the {keyword} file is missing");
        file::read(path_or_pem, MIB).with_context(|| format!("cannot use the {keyword} file"))?;
    }
    Ok(())
}

fn is_pem(path_or_pem: &str) -> bool {
    path_or_pem.trim_start().starts_with("-----BEGIN")
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_root_certificate_makes_require_verify_the_server() {
        let home = tempfile::tempdir().unwrap();
        let tls = |mode, root_cert| Tls::new(Some(mode), root_cert, None, None, Some(home.path())).unwrap();
        assert!(!tls("require", None).checks_certificate());
        assert!(tls("require", Some("ca.crt")).checks_certificate());
        assert_matches!(tls("require", Some("ca.crt")).mode, PgSslMode::VerifyCa);

        std::fs::create_dir(home.path().join(".postgresql")).unwrap();
        std::fs::write(home.path().join(".postgresql/root.crt"), "").unwrap();
        assert!(tls("require", None).checks_certificate());
        assert_eq!(tls("require", Some("ca.crt")).root_cert.as_deref(), Some("ca.crt"));
        for mode in ["disable", "allow", "prefer"] {
            assert!(!tls(mode, None).checks_certificate(), "{mode}");
        }
    }

    #[test]
    fn a_build_that_trusts_public_cas_connects_only_if_it_verifies_nothing() {
        let apply = |mode, root_cert| {
            let tls = Tls::new(Some(mode), root_cert, None, None, None).unwrap();
            assert!(!tls.trusts_public_cas, "this build has the patch");
            let options = PgConnectOptions::new_without_pgpass().host("db");
            Tls { trusts_public_cas: true, ..tls }.apply(options)
        };
        for mode in ["require", "verify-ca", "verify-full"] {
            let error = apply(mode, Some("-----BEGIN CERTIFICATE-----")).unwrap_err();
            assert!(error.to_string().contains("public CAs"), "{mode}: {error}");
        }
        for mode in ["disable", "prefer", "require"] {
            apply(mode, None).expect(mode);
        }
    }

    #[test]
    fn a_revocation_list_is_an_error_only_if_the_server_is_verified() {
        let home = tempfile::tempdir().unwrap();
        let create = |name| std::fs::write(home.path().join(".postgresql").join(name), "").unwrap();
        let apply = |mode, host| {
            let tls = Tls::new(Some(mode), None, None, None, Some(home.path())).unwrap();
            tls.apply(PgConnectOptions::new_without_pgpass().host(host))
        };
        std::fs::create_dir(home.path().join(".postgresql")).unwrap();
        create("root.crl");
        apply("require", "db").expect("without a root certificate, psql ignores the list");

        create("root.crt");
        for mode in ["require", "verify-ca", "verify-full"] {
            assert!(apply(mode, "db").unwrap_err().to_string().contains("root.crl"), "{mode}");
            apply(mode, "/tmp").expect("a Unix socket uses no TLS");
        }
        for mode in ["disable", "allow", "prefer"] {
            apply(mode, "db").expect(mode);
        }

        std::fs::remove_file(home.path().join(".postgresql/root.crl")).unwrap();
        apply("verify-full", "db").expect("the error's advice works");
    }
}
