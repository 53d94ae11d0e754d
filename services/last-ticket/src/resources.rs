//! Reserves a shop's data folder and ports before any component starts.
//!
//! Several shops may start on one machine at once. Each binds all its ports first, so its settings never
//! point at another shop. If a default internal port is taken, all ports of its flag move together: to the
//! replacements saved by an earlier run, or else to any free ports.

use std::fs::{self, File, TryLockError};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, anyhow, bail};
use kit_host::free_ports;
use kit_host::reserved_port::ReservedPort;
use service_kit::server::cannot_listen;

use crate::ShopConfig;

/// Locked while a shop uses the folder. The OS releases the lock when the process exits.
const LOCK_FILE: &str = "shop.lock";
/// Records reassigned ports, one flag per line. It is only a hint, so loss or corruption is harmless.
const PORTS_FILE: &str = "ports";
/// Attempts to pick free ports. Another program may take one before the shop binds it.
const ATTEMPTS_MAX: usize = 10;
/// The flag for the port of the box office, which serves the page and the public API.
const BOX_OFFICE_FLAG: &str = "--port";

/// The data folder and the ports that a shop owns, with its settings. Dropping it releases them.
#[derive(Debug)]
pub struct Resources {
    /// The settings, updated with the ports actually reserved.
    pub config: ShopConfig,
    /// The reassigned ports, as lines of [`PORTS_FILE`].
    moved: Vec<String>,
    // Dropped before the folder lock, because the next shop in this folder needs the ports.
    _ports: Vec<ReservedPort>,
    _folder: FolderLock,
}

impl Resources {
    /// Checks the strategy, locks the data folder, and binds all ports. `may_move` gets a flag, such as
    /// `--gateway-port`, and returns whether its ports may be reassigned. The box office's port never is.
    ///
    /// # Errors
    /// The shop cannot serve its strategy, another shop uses the folder, or a fixed port is in use.
    pub async fn take(mut config: ShopConfig, may_move: impl Fn(&str) -> bool) -> anyhow::Result<Self> {
        crate::ready::check_strategy(&config).await?;
        let folder = FolderLock::take(&config.data_dir)?;
        let ports_file = config.data_dir.join(PORTS_FILE);
        let saved_text = fs::read_to_string(&ports_file).unwrap_or_default();

        let box_office_ip = config.boxoffice().listen.ip();
        let mut flags = config.ports.by_flag();
        let may_move = |flag: &str| flag != BOX_OFFICE_FLAG && may_move(flag);
        // Reserve fixed ports first, because one of them may be another flag's default.
        flags.sort_by_key(|(flag, _)| may_move(flag));

        let mut reserved = Vec::new();
        let mut moved = Vec::new();
        for (flag, ports) in flags {
            if !may_move(flag) {
                let ip = if flag == BOX_OFFICE_FLAG { box_office_ip } else { Ipv4Addr::LOCALHOST.into() };
                for port in ports {
                    let fixed = reserve_fixed(flag, (ip, *port).into(), &reserved)?;
                    // If the flag says 0, the OS has chosen the port.
                    *port = fixed.port();
                    reserved.push(fixed);
                }
            } else if let Some(defaults) = reserve_all(ports) {
                reserved.extend(defaults);
            } else {
                let saved_ports = parse_saved_ports(&saved_text, flag);
                let replacements = reserve_replacements(saved_ports, ports.len())
                    .with_context(|| format!("cannot find free ports: set them with {flag}"))?;
                for (port, replacement) in ports.iter_mut().zip(&replacements) {
                    *port = replacement.port();
                }
                reserved.extend(replacements);

                let numbers: Vec<_> = ports.iter().map(u16::to_string).collect();
                moved.push(format!("{flag} {}", numbers.join(",")));
            }
        }

        if !moved.is_empty() {
            fs::write(&ports_file, moved.join("\n") + "\n")
                .with_context(|| format!("cannot write {}", ports_file.display()))?;
        }
        Ok(Self { config, moved, _ports: reserved, _folder: folder })
    }

    /// Returns each flag whose ports were reassigned, with its value: `--billing-ports 10001,10002`.
    pub fn moved(&self) -> &[String] {
        &self.moved
    }
}

/// An exclusive lock on the data folder's [`LOCK_FILE`].
#[derive(Debug)]
struct FolderLock(File);

impl FolderLock {
    fn take(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.display();
        kit_text::file::create_private_dir(dir)
            .with_context(|| format!("cannot create the data folder {path}"))?;
        let file = File::create(dir.join(LOCK_FILE))
            .with_context(|| format!("cannot write to the data folder {path}"))?;

        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => {
                bail!(
                    "another shop is using the data folder {path}. Stop it, or choose another folder with \
                     --data-dir"
                )
            }
            Err(TryLockError::Error(error)) => {
                Err(error).context(format!("cannot lock the data folder {path}"))
            }
        }
    }
}

impl Drop for FolderLock {
    fn drop(&mut self) {
        // Closing is not enough: a child process between fork and exec has a copy of the descriptor.
        let _ = self.0.unlock();
    }
}

/// Reserves a port that must not be reassigned. An error tells the user to change `flag`.
fn reserve_fixed(
    flag: &str,
    addr: SocketAddr,
    already_reserved: &[ReservedPort],
) -> anyhow::Result<ReservedPort> {
    if already_reserved.iter().any(|reserved| reserved.port() == addr.port()) {
        bail!("port {} is assigned twice: choose another one with {flag}", addr.port());
    }

    ReservedPort::new(addr).map_err(|error| {
        let error = cannot_listen(addr, flag, error);
        if flag != BOX_OFFICE_FLAG {
            return error;
        }
        let example = if addr.port() == 8081 { 8082 } else { 8081 };
        anyhow!("{error:#}\nFor example: `cargo run -- --port {example}`, or `last-ticket --port {example}`")
    })
}

/// Reserves all of these ports, or none.
fn reserve_all(ports: &[u16]) -> Option<Vec<ReservedPort>> {
    ports.iter().map(|&port| ReservedPort::new((Ipv4Addr::LOCALHOST, port).into()).ok()).collect()
}

/// Reserves `count` ports: those saved by an earlier run if possible, or else any free ones.
fn reserve_replacements(saved_ports: Option<Vec<u16>>, count: usize) -> Option<Vec<ReservedPort>> {
    if let Some(ports) = saved_ports
        && ports.len() == count
        && let Some(reserved) = reserve_all(&ports)
    {
        return Some(reserved);
    }

    for _ in 0..ATTEMPTS_MAX {
        let ports = free_ports(count).ok()?;
        if let Some(reserved) = reserve_all(&ports) {
            return Some(reserved);
        }
    }
    None
}

/// Parses a flag's ports from the contents of [`PORTS_FILE`].
fn parse_saved_ports(text: &str, flag: &str) -> Option<Vec<u16>> {
    let ports = text.lines().find_map(|line| line.strip_prefix(flag)?.strip_prefix(' '))?;
    ports.split(',').map(|port| port.parse().ok()).collect()
}
