//! Finds free ports for servers that a program starts.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use socket2::{Domain, Socket, Type};

/// The first port to use. The range stays below the ephemeral ports (32,768 and up), where a restarting
/// server could find its port taken.
const FIRST: u16 = 10_000;
const BLOCKS: u16 = 220;
const BLOCK_LEN: u16 = 100;
/// The most blocks that one process reserves. Beyond that, it releases the oldest.
const RESERVED_MAX: usize = 20;
/// A local connection is accepted or refused at once, unless a firewall drops it.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// The blocks of ports that this process has reserved. Many tests and load tests run at the same time, and a
/// port that is free now may be chosen by another one before its server starts. So each process listens on
/// the first port of a block, and uses the others.
struct Blocks {
    reserved: VecDeque<TcpListener>,
    unused: Range<u16>,
}

/// Returns this many different ports of 127.0.0.1 that are free now. A port is not returned again for a long
/// time, so a server that restarts finds it still free.
///
/// # Errors
/// There are too few, or `count` is above 99.
pub fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    static BLOCKS_OF_PROCESS: Mutex<Blocks> = Mutex::new(Blocks { reserved: VecDeque::new(), unused: 0..0 });
    ensure!(count < BLOCK_LEN.into(), "{count} ports are too many at once");
    let mut blocks = BLOCKS_OF_PROCESS.lock().expect("no one panics while holding it");
    (0..count)
        .map(|_| blocks.next_port().with_context(|| format!("all ports from {FIRST} on are in use")))
        .collect()
}

impl Blocks {
    fn next_port(&mut self) -> Option<u16> {
        for _ in 0..BLOCKS {
            if let Some(port) = self.unused.find(|&port| is_free(port)) {
                return Some(port);
            }
            self.reserve()?;
        }
        None
    }

    fn reserve(&mut self) -> Option<()> {
        let start = rand::random_range(0..BLOCKS);
        let mut firsts = (0..BLOCKS).map(|turn| FIRST + (start + turn) % BLOCKS * BLOCK_LEN);
        let (first, listener) =
            firsts.find_map(|port| Some((port, TcpListener::bind(address(port)).ok()?)))?;
        self.reserved.push_front(listener);
        self.reserved.truncate(RESERVED_MAX);
        self.unused = first + 1..first + BLOCK_LEN;
        Some(())
    }
}

/// Tests a port by binding without listening. A child process that another thread is spawning briefly
/// inherits the socket, and a listening copy would stop the server from binding.
fn is_free(port: u16) -> bool {
    !would_share(address(port))
        && Socket::new(Domain::IPV4, Type::STREAM, None).is_ok_and(|socket| {
            socket.set_reuse_address(true).is_ok() && socket.bind(&address(port).into()).is_ok()
        })
}

/// Whether a bind could succeed although another program listens on this port. With `SO_REUSEADDR`, macOS
/// lets one program listen on 127.0.0.1:8080 and another one on 0.0.0.0:8080. Clients then reach the wrong
/// one. Linux refuses the second bind.
pub(crate) fn would_share(addr: SocketAddr) -> bool {
    cfg!(not(target_os = "linux")) && has_listener(addr)
}

fn has_listener(mut addr: SocketAddr) -> bool {
    if addr.ip().is_unspecified() {
        addr.set_ip(if addr.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    addr.port() != 0 && TcpStream::connect_timeout(&addr, PROBE_TIMEOUT).is_ok()
}

fn address(port: u16) -> SocketAddr {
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
        assert!(ports.iter().all(|port| !is_free(port / BLOCK_LEN * BLOCK_LEN)));
        free_ports(100).unwrap_err();
    }

    #[test]
    fn a_trial_connection_finds_a_listener_on_an_overlapping_address() {
        let port = free_ports(1).unwrap()[0];
        let addresses = [address(port), (Ipv4Addr::UNSPECIFIED, port).into()];
        assert_eq!(addresses.map(has_listener), [false; 2]);
        let _other_program = TcpListener::bind(address(port)).unwrap();
        assert_eq!(addresses.map(has_listener), [true; 2]);
    }
}
