//! Runs the all-in-one `last-ticket` binary as a child process.

use std::path::Path;

use last_ticket::Ports;
use testkit::{DEADLINE, Program};
use tokio::process::Command;

/// Builds the command line of a shop in this folder, on these ports.
pub(crate) fn command(data_dir: &Path, ports: &Ports) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.arg("--data-dir").arg(data_dir).args(["--port", &ports.box_office.to_string()]);
    for (flag, ports) in [
        ("--checkout-ports", &ports.checkout[..]),
        ("--inventory-ports", &ports.inventory),
        ("--billing-ports", &ports.billing),
        ("--gateway-port", &[ports.gateway]),
        ("--lock-client-ports", &ports.lock_clients),
        ("--lock-peer-ports", &ports.lock_peers),
    ] {
        let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
        command.args([flag, &ports.join(",")]);
    }
    command.env("RUST_LOG", super::log_filter());
    command
}

/// Starts a shop, and waits until a purchase would succeed.
pub(crate) async fn start(data_dir: &Path, ports: &Ports) -> Program {
    spawn(command(data_dir, ports), ports).await
}

/// Starts a shop whose files cannot grow beyond 1 MiB. Further writes fail, as on a full disk.
pub(crate) async fn start_with_file_size_limit(data_dir: &Path, ports: &Ports) -> Program {
    let shop_command = command(data_dir, ports);
    let mut limited = testkit::command("sh");

    // `ulimit -f` counts 512-byte blocks. With SIGXFSZ ignored, a write beyond the limit fails instead of
    // killing the process.
    limited.args(["-c", "trap '' XFSZ; ulimit -f 2048; exec \"$0\" \"$@\""]);
    limited
        .arg(shop_command.as_std().get_program())
        .args(shop_command.as_std().get_args())
        .env("RUST_LOG", "off");
    spawn(limited, ports).await
}

/// Like [`start`], with a custom command.
pub(crate) async fn spawn(command: Command, ports: &Ports) -> Program {
    let mut program = Program::spawn("last-ticket", command).unwrap();
    let url = program.ready(DEADLINE).await;
    assert_eq!(url, format!("http://127.0.0.1:{}", ports.box_office));
    program
}
