//! Finds free ports for servers that a program starts.
//!
//! Many tests and load tests run at the same time, and a port that is free now may be chosen by another one
//! before its server starts. So the ports are divided into blocks. A process reserves a block by listening on
//! its first port, and uses the others.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use socket2::{Domain, Socket, Type};

/// The first port to use. The range stays below the ephemeral ports (32,768 and up), where a restarting
/// server could find its port taken.
const FIRST_PORT: u16 = 10_000;
const BLOCK_COUNT: u16 = 220;
const BLOCK_LEN: u16 = 100;
/// The most blocks that one process reserves. Beyond that, it releases the oldest.
const RESERVED_BLOCKS_MAX: usize = 20;
/// A local connection is accepted or refused at once, unless a firewall drops it.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// The blocks of ports that this process has reserved.
struct Blocks {
    /// The listener on each block's first port, the newest first.
    reserved: VecDeque<TcpListener>,
    /// The ports of the newest block that have not been tried yet.
    unused: Range<u16>,
}

/// Returns `count` distinct ports on 127.0.0.1 that are free now. A port is not returned again for a long
/// time, so a server that restarts finds it still free.
///
/// # Errors
/// Too few ports are free, or `count` is above 99.
pub fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    static BLOCKS_OF_PROCESS: Mutex<Blocks> = Mutex::new(Blocks { reserved: VecDeque::new(), unused: 0..0 });
    ensure!(count < BLOCK_LEN.into(), "{count} ports are too many at once");
    let mut blocks = BLOCKS_OF_PROCESS.lock().expect("no thread panics while it holds the lock");
    (0..count)
        .map(|_| blocks.next_port().with_context(|| format!("all ports from {FIRST_PORT} on are in use")))
        .collect()
}

impl Blocks {
    /// Returns the next free port, and reserves further blocks as needed.
    fn next_port(&mut self) -> Option<u16> {
        for _ in 0..BLOCK_COUNT {
            if let Some(port) = self.unused.find(|&port| is_free(port)) {
                return Some(port);
            }
            self.reserve_block()?;
        }
        None
    }

    /// Reserves a free block, searching from a random one. Returns `None` if all are taken.
    fn reserve_block(&mut self) -> Option<()> {
        let start = rand::random_range(0..BLOCK_COUNT);
        for offset in 0..BLOCK_COUNT {
            let block = (start + offset) % BLOCK_COUNT;
            let first_port = FIRST_PORT + block * BLOCK_LEN;
            let Ok(listener) = TcpListener::bind(loopback(first_port)) else { continue };

            self.reserved.push_front(listener);
            self.reserved.truncate(RESERVED_BLOCKS_MAX);
            self.unused = first_port + 1..first_port + BLOCK_LEN;
            return Some(());
        }
        None
    }
}

/// Tests a port by binding without listening. A child process that another thread is spawning briefly
/// inherits the socket, and a listening copy would stop the server from binding.
fn is_free(port: u16) -> bool {
    let addr = loopback(port);
    if would_share(addr) {
        return false;
    }
    let Ok(socket) = Socket::new(Domain::IPV4, Type::STREAM, None) else { return false };
    socket.set_reuse_address(true).is_ok() && socket.bind(&addr.into()).is_ok()
}

/// Whether a bind could succeed although another program listens on this port. With `SO_REUSEADDR`, macOS
/// lets one program listen on 127.0.0.1:8080 and another one on 0.0.0.0:8080. Clients then reach the wrong
/// one. Linux refuses the second bind.
pub(crate) fn would_share(addr: SocketAddr) -> bool {
    cfg!(not(target_os = "linux")) && has_listener(addr)
}

/// Whether a connection to `addr` succeeds. A wildcard address is tried on the loopback interface.
fn has_listener(mut addr: SocketAddr) -> bool {
    if addr.ip().is_unspecified() {
        addr.set_ip(if addr.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    addr.port() != 0 && TcpStream::connect_timeout(&addr, PROBE_TIMEOUT).is_ok()
}

fn loopback(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_port_is_returned_twice_and_others_cannot_reserve_its_block() {
        let ports: BTreeSet<u16> = (0..5).flat_map(|_| free_ports(60).unwrap()).collect();
        assert_eq!(ports.len(), 300);
        for port in ports {
            let block_start = port / BLOCK_LEN * BLOCK_LEN;
            assert!(!is_free(block_start), "{port}");
        }

        free_ports(100).expect_err("a block has only 99 usable ports");
    }

    #[test]
    fn a_trial_connection_finds_a_listener_on_an_overlapping_address() {
        let port = free_ports(1).unwrap()[0];
        let addresses = [loopback(port), (Ipv4Addr::UNSPECIFIED, port).into()];
        assert_eq!(addresses.map(has_listener), [false; 2]);

        let _other_program = TcpListener::bind(loopback(port)).unwrap();
        assert_eq!(addresses.map(has_listener), [true; 2]);
    }
}
