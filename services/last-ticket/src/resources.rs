//! Reserves a shop's data folder and ports before any component starts.
//!
//! Several shops may start on one machine at once. Each binds all its ports first, so its settings never
//! point at another shop. A flag's ports are reassigned as a group, if at all: the shop tries the defaults,
//! then the replacements saved by an earlier run, then any free ports.

use std::fs::{self, File, TryLockError};
use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail};
use service_kit::server::cannot_listen;
use service_kit::{ReservedPort, free_ports};

use crate::ShopConfig;

/// Locked while a shop uses the folder. The OS releases the lock when the process exits.
const LOCK_FILE: &str = "shop.lock";
/// Records reassigned ports, one flag per line. It is only a hint, so loss or corruption is harmless.
const PORTS_FILE: &str = "ports";
/// Attempts to pick free ports. Another program may take one before the shop binds it.
const ATTEMPTS_MAX: usize = 10;

/// The data folder and the ports that a shop owns, with its settings. Dropping it releases them.
#[derive(Debug)]
pub struct Resources {
    /// The settings, updated with the ports actually reserved.
    pub config: ShopConfig,
    moved: Vec<String>,
    // Dropped before the folder lock, because the next shop in this folder needs the ports.
    _ports: Vec<ReservedPort>,
    _folder: FolderLock,
}

impl Resources {
    /// Checks the strategy, locks the data folder, and binds all ports. `may_move` gets a flag, such as
    /// `--gateway-port`, and returns whether its ports may be reassigned. The front door's port never is.
    ///
    /// # Errors
    /// The shop cannot serve its strategy, another shop uses the folder, or a fixed port is in use.
    pub async fn take(mut config: ShopConfig, may_move: impl Fn(&str) -> bool) -> anyhow::Result<Self> {
        crate::ready::check_strategy(&config).await?;
        let folder = FolderLock::take(&config.data_dir)?;
        let ports_file = config.data_dir.join(PORTS_FILE);
        let earlier = fs::read_to_string(&ports_file).unwrap_or_default();

        let front_door_ip = config.boxoffice().listen.ip();
        let mut flags = config.ports.by_flag();
        let may_move = |flag: &str| flag != "--port" && may_move(flag);
        // Reserve fixed ports first, because one of them may be another flag's default.
        flags.sort_by_key(|(flag, _)| may_move(flag));
        let mut reserved = Vec::new();
        let mut moved = Vec::new();
        for (flag, ports) in flags {
            if !may_move(flag) {
                let ip = if flag == "--port" { front_door_ip } else { Ipv4Addr::LOCALHOST.into() };
                for port in ports {
                    let fixed = reserve_fixed(flag, (ip, *port).into(), &reserved)?;
                    *port = fixed.port();
                    reserved.push(fixed);
                }
            } else if let Some(defaults) = reserve_all(ports) {
                reserved.extend(defaults);
            } else {
                let others = reserve_replacements(ports_in(&earlier, flag), ports.len())
                    .with_context(|| format!("cannot find free ports: set them with {flag}"))?;
                for (port, other) in ports.iter_mut().zip(&others) {
                    *port = other.port();
                }
                moved.push(format!(
                    "{flag} {}",
                    ports.iter().map(u16::to_string).collect::<Vec<_>>().join(",")
                ));
                reserved.extend(others);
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

#[derive(Debug)]
struct FolderLock(File);

impl FolderLock {
    fn take(dir: &Path) -> anyhow::Result<Self> {
        let shown = dir.display();
        fs::create_dir_all(dir).with_context(|| format!("cannot create the data folder {shown}"))?;
        let file = File::create(dir.join(LOCK_FILE))
            .with_context(|| format!("cannot write to the data folder {shown}"))?;
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => {
                bail!(
                    "another shop is using the data folder {shown}. Stop it, or choose another folder with \
                     --data-dir"
                )
            }
            Err(TryLockError::Error(error)) => {
                Err(error).context(format!("cannot lock the data folder {shown}"))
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

fn reserve_fixed(
    flag: &str,
    addr: std::net::SocketAddr,
    own: &[ReservedPort],
) -> anyhow::Result<ReservedPort> {
    if own.iter().any(|own| own.port() == addr.port()) {
        bail!("port {} is assigned twice: choose another one with {flag}", addr.port());
    }
    ReservedPort::new(addr).map_err(|error| {
        let error = cannot_listen(addr, flag, error);
        if flag != "--port" {
            return error;
        }
        let other = if addr.port() == 8081 { 8082 } else { 8081 };
        anyhow!("{error:#}\nFor example: `cargo run -- --port {other}`, or `last-ticket --port {other}`")
    })
}

/// Reserves all of these ports, or none.
fn reserve_all(ports: &[u16]) -> Option<Vec<ReservedPort>> {
    ports.iter().map(|&port| ReservedPort::new((Ipv4Addr::LOCALHOST, port).into()).ok()).collect()
}

fn reserve_replacements(earlier: Option<Vec<u16>>, count: usize) -> Option<Vec<ReservedPort>> {
    let free = (0..ATTEMPTS_MAX).map_while(|_| free_ports(count).ok());
    earlier.filter(|ports| ports.len() == count).into_iter().chain(free).find_map(|ports| reserve_all(&ports))
}

/// Parses a flag's ports from the contents of [`PORTS_FILE`].
fn ports_in(text: &str, flag: &str) -> Option<Vec<u16>> {
    let ports = text.lines().find_map(|line| line.strip_prefix(flag)?.strip_prefix(' '))?;
    ports.split(',').map(|port| port.parse().ok()).collect()
}
