//! An HTTPS server with a self-signed certificate.

use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

/// OpenSSL's test server, which responds to GET with a page about itself. Dropping it stops it.
pub(crate) struct TlsServer {
    pub(crate) url: String,
    _process: (Child, Lines<BufReader<ChildStdout>>),
}

impl TlsServer {
    /// Writes its certificate to `cert` in `folder`. Returns `None` if OpenSSL is missing.
    pub(crate) async fn start(folder: &Path) -> Option<Self> {
        let program = testkit::Tool::OPENSSL.find()?;
        let openssl = |args: &str| {
            let mut command = testkit::command(&program);
            command.args(args.split(' ')).current_dir(folder).kill_on_drop(true);
            command
        };
        let certificate_args = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
            -subj /CN=shop -keyout key -out cert -addext subjectAltName=IP:127.0.0.1 \
            -addext basicConstraints=CA:FALSE";
        let generated = openssl(certificate_args).output().await.unwrap();
        assert!(generated.status.success(), "{generated:?}");

        let mut server = openssl("s_server -www -accept 127.0.0.1:0 -key key -cert cert");
        let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
        loop {
            if let Some(address) = lines.next_line().await.unwrap().unwrap().strip_prefix("ACCEPT ") {
                return Some(Self { url: format!("https://{address}"), _process: (server, lines) });
            }
        }
    }
}
