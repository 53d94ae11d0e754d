//! [`ReservedPort`]: a port that belongs to this process before its server starts.
//!
//! A port that was only found free may be taken by another program a moment later. A reservation listens at
//! once, and `service-kit`'s `bind` passes that socket to the server.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use parking_lot::{Mutex, MutexGuard};
use tokio::net::{TcpListener, TcpSocket};

/// The listen backlog. The system may cap it, and then delays or resets further connections. macOS allows
/// 128.
const BACKLOG: u32 = 16_384;

/// The reservations of this process. A socket is `None` once its server has taken it.
type Sockets = BTreeMap<SocketAddr, Option<std::net::TcpListener>>;

/// A reservation, which should outlive all callers of its address.
///
/// Once the server has stopped, another program may get the port. While the reservation exists,
/// `service-kit`'s `Outgoing` sends no request to that program.
#[derive(Debug)]
pub struct ReservedPort(SocketAddr);

impl ReservedPort {
    /// Listens on an address. Port 0 takes a free one. Call it inside a runtime.
    ///
    /// # Errors
    /// The port is taken, or this user may not listen on it.
    pub fn new(addr: SocketAddr) -> io::Result<Self> {
        let socket = listen(addr)?.into_std()?;
        let addr = socket.local_addr()?;
        sockets().insert(addr, Some(socket));
        Ok(Self(addr))
    }

    /// Returns the actual port, even if port 0 was requested.
    pub fn port(&self) -> u16 {
        self.0.port()
    }
}

impl Drop for ReservedPort {
    fn drop(&mut self) {
        sockets().remove(&self.0);
    }
}

/// Opens a listening socket, for a reservation or for a server that has none.
pub fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    if crate::free_ports::would_share(addr) {
        return Err(io::ErrorKind::AddrInUse.into());
    }

    let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?; // connections of the previous run may still exist
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// Returns the socket that is reserved for this address, once.
pub fn take(addr: SocketAddr) -> Option<std::net::TcpListener> {
    sockets().get_mut(&addr)?.take()
}

/// Whether this URL's port is reserved, so that only an in-process server may receive its requests.
pub fn is_reserved(base_url: &str) -> bool {
    let Ok(addr) = base_url.trim_start_matches("http://").parse::<SocketAddr>() else { return false };
    sockets().contains_key(&addr)
}

fn sockets() -> MutexGuard<'static, Sockets> {
    static SOCKETS: Mutex<Sockets> = Mutex::new(BTreeMap::new());
    SOCKETS.lock()
}
