//! The configuration of a member.
//!
//! `cli.rs` reads it from flags and environment variables; programs that embed a member fill it in
//! themselves. [`NodeConfig::validate`] runs before anything is bound or written.
//!
//! **Without a peer secret, all members must be on this machine.** A process that can use the peer port can
//! vote, truncate a log or install a snapshot.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

pub use kit_text::Secret;
use kit_text::address::{host_and_port, url_host_and_port};
use service_kit::hosts::Hosts;

use crate::timing::Timing;

/// The minimum length of a peer secret, in characters. A random one of this length cannot be guessed.
const PEER_SECRET_MIN: usize = 16;

/// A configured member of the cluster, written `1=127.0.0.1:8601,127.0.0.1:8501`.
///
/// Addresses are text, because host names can resolve to other addresses later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id, unique in the cluster.
    pub id: u64,
    /// `host:port` for the other members.
    pub peer_addr: String,
    /// `host:port` for clients.
    pub client_addr: String,
}

impl Member {
    /// The base URL for clients.
    pub fn client_url(&self) -> String {
        format!("http://{}", self.client_addr)
    }
}

impl std::str::FromStr for Member {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_member(text).map_err(|cause| ConfigError::MalformedMember { text: text.to_owned(), cause })
    }
}

/// Parses a member, or says what is wrong with it. Only for input: a stored address must load as it is.
fn parse_member(text: &str) -> Result<Member, String> {
    let (id, addresses) = text.split_once('=').ok_or("the id is missing")?;
    if addresses.contains('=') {
        // etcd separates its members with commas.
        return Err(
            "this lists several members: repeat --member for each, or separate them with spaces".into()
        );
    }
    if addresses.ends_with(',') {
        return Err(
            "a space separates members, so write no comma before it, and no space inside a member".into()
        );
    }
    let [peer_addr, client_addr] = addresses.split(',').collect::<Vec<_>>()[..] else {
        return Err("a member has two addresses, with one comma between them".into());
    };
    Ok(Member {
        id: id.trim().parse().map_err(|_| format!("the id {id:?} is not a number"))?,
        peer_addr: host_and_port(peer_addr)?,
        client_addr: url_host_and_port(client_addr)?,
    })
}

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The id of this member, which must be one of `members`.
    pub id: u64,
    /// Where the HTTP API listens. Port 0 takes a free one.
    pub client_addr: SocketAddr,
    /// Host names that clients may use for this member, besides the one in its `members` entry.
    pub hosts: Hosts,
    /// Where the other members connect. Port 0 takes a free one.
    pub peer_addr: SocketAddr,
    /// The initial members, identical on each of them. A member that is added later lists itself and the
    /// others.
    pub members: Vec<Member>,
    /// The directory of the log, the vote and the snapshots. Only one process can use it.
    pub data_dir: PathBuf,
    /// Whether this member may bootstrap the cluster. Set it on every initial member, at every start: the
    /// cluster is bootstrapped only once, when all of them have responded. If `members` has only this member,
    /// the cluster cannot grow until this is unset.
    pub bootstrap: bool,
    /// The shared secret that authenticates the members and encrypts their connections.
    pub peer_secret: Option<Secret>,
    /// The bearer token for administrators. Without one, the admin API is disabled.
    pub admin_token: Option<Secret>,
    /// The bearer token for clients. Without one, clients are not authenticated.
    pub client_token: Option<Secret>,
    /// Whether faults can be injected.
    pub enable_faults: bool,
}

impl NodeConfig {
    /// Configures a single member on free loopback ports, for one program's own locks and for tests.
    pub fn alone(data_dir: impl Into<PathBuf>) -> Self {
        let free_port = SocketAddr::from(([127, 0, 0, 1], 0));
        let me = Member { id: 1, peer_addr: free_port.to_string(), client_addr: free_port.to_string() };
        Self {
            id: me.id,
            client_addr: free_port,
            hosts: Hosts::default(),
            peer_addr: free_port,
            members: vec![me],
            data_dir: data_dir.into(),
            bootstrap: true,
            peer_secret: None,
            admin_token: None,
            client_token: None,
            enable_faults: false,
        }
    }

    /// Configures the member `id` to listen on the addresses of its entry in `members`, without secrets.
    ///
    /// # Errors
    /// `id` is not in the list, or an address is not `IP:port`.
    pub fn member(id: u64, members: &[Member], data_dir: impl Into<PathBuf>) -> Result<Self, ConfigError> {
        let config = Self { id, members: members.to_vec(), ..Self::alone(data_dir) };
        let me = config.me()?;
        let parse_addr = |addr: &str| addr.parse().map_err(|_| ConfigError::NoAddress(addr.to_owned()));
        let client_addr = parse_addr(&me.client_addr)?;
        let peer_addr = parse_addr(&me.peer_addr)?;
        Ok(Self { client_addr, peer_addr, ..config })
    }

    /// This member's own entry in `members`.
    ///
    /// # Errors
    /// `members` has no entry with this member's id.
    pub fn me(&self) -> Result<&Member, ConfigError> {
        self.members.iter().find(|member| member.id == self.id).ok_or_else(|| ConfigError::NotAMember {
            id: self.id,
            members: self.members.iter().map(|member| member.id).collect(),
        })
    }

    /// Checks that the member list is consistent, and that the peer port has a long enough secret or is
    /// loopback-only.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let mut seen_ids = BTreeSet::new();
        for member in &self.members {
            if !seen_ids.insert(member.id) {
                return Err(ConfigError::MemberTwice(member.id));
            }
        }
        // This member must be in the list.
        self.me()?;

        match &self.peer_secret {
            Some(secret) if secret.expose().chars().count() < PEER_SECRET_MIN => {
                Err(ConfigError::ShortPeerSecret)
            }
            Some(_) => Ok(()),
            None => self.require_loopback_peers(),
        }
    }

    /// Fails unless the peer port's listen address and all members' peer addresses are loopback.
    fn require_loopback_peers(&self) -> Result<(), ConfigError> {
        let listen_addr = self.peer_addr.to_string();
        let member_addrs = self.members.iter().map(|member| &member.peer_addr);
        for addr in std::iter::once(&listen_addr).chain(member_addrs) {
            if !is_loopback(addr) {
                return Err(ConfigError::OpenPeerPort(addr.clone()));
            }
        }
        Ok(())
    }
}

/// A [`NodeConfig`] plus optional settings.
///
/// ```
/// use lock_node::{NodeConfig, NodeSetup};
///
/// let mut setup = NodeSetup::new(NodeConfig::alone("data"));
/// setup.timing = "600ms".parse()?;
/// // `Node::start_from(setup)` starts the member.
/// # Ok::<(), anyhow::Error>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeSetup {
    /// The id, the addresses, the data directory and the secrets.
    pub config: NodeConfig,
    /// The network and disk latency to tolerate.
    pub timing: Timing,
    /// The program that hosts the member, such as `inventory-1`. `GET /v1/cluster` shows it.
    pub host: Option<String>,
    /// Whether that program hosts all members, and may give them other ports at each start. The
    /// member and its clients then use the addresses in `config`, never earlier ones in the log.
    pub hosts_all_members: bool,
    /// Log entries between two snapshots, if a test needs more snapshots than usual.
    pub(crate) snapshot_every: Option<u64>,
}

impl NodeSetup {
    /// Adds the defaults to a configuration.
    pub fn new(config: NodeConfig) -> Self {
        Self { config, timing: Timing::default(), host: None, hosts_all_members: false, snapshot_every: None }
    }
}

/// Where a member finds the addresses of the other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addresses {
    /// In the log, because an administrator may have changed the members since this member was configured.
    Logged,
    /// In its configuration. The addresses in the log may belong to another cluster by now.
    Configured,
}

/// Whether the host in `host:port` or a URL is `localhost` or a loopback IP address. Resolves no names.
pub(crate) fn is_loopback(addr: &str) -> bool {
    host(addr) == "localhost" || host(addr).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Whether the host is `0.0.0.0` or `[::]`. A member can listen there, but that names no machine.
pub(crate) fn is_unspecified(addr: &str) -> bool {
    host(addr).parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Returns the host of `host:port` or of a URL, without the brackets around an IPv6 address.
fn host(addr: &str) -> &str {
    let addr = addr.trim_start_matches("http://");
    let host = addr.rsplit_once(':').map_or(addr, |(host, _port)| host);
    host.trim_matches(['[', ']'])
}

/// Why a configuration is invalid.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum ConfigError {
    /// The text is not `ID=PEER_HOST:PORT,CLIENT_HOST:PORT`.
    #[error("expected ID=PEER_HOST:PORT,CLIENT_HOST:PORT, not {text:?} ({cause})")]
    MalformedMember {
        /// The text as it was given.
        text: String,
        /// What is wrong with it.
        cause: String,
    },
    /// The same id is listed twice.
    #[error("member {0} is listed twice")]
    MemberTwice(u64),
    /// The member's own id is not in the list.
    #[error("this member's id {id} is not among the members {members:?}")]
    NotAMember {
        /// The member's id.
        id: u64,
        /// The listed ids.
        members: Vec<u64>,
    },
    /// A peer address can be reached from other machines, and there is no secret.
    #[error(
        "peer address {0} is reachable from other machines, but no peer secret is configured: set one on \
         every member, or use loopback addresses"
    )]
    OpenPeerPort(String),
    /// The peer secret is too short.
    #[error(
        "the peer secret has fewer than {PEER_SECRET_MIN} characters: generate one with openssl rand -hex 32"
    )]
    ShortPeerSecret,
    /// A listen address is not an IP address with a port.
    #[error("invalid listen address {0:?}: expected an IP address and a port")]
    NoAddress(String),
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn loopback_config() -> NodeConfig {
        NodeConfig {
            members: vec![
                "1=127.0.0.1:8601,127.0.0.1:8501".parse().unwrap(),
                "2=localhost:8602,127.0.0.1:8502".parse().unwrap(),
            ],
            ..NodeConfig::alone("unused")
        }
    }

    #[test]
    fn loopback_peers_need_no_secret() {
        assert_eq!(loopback_config().validate(), Ok(()));
    }

    #[test]
    fn a_peer_beyond_this_machine_needs_a_secret() {
        let mut remote = loopback_config();
        remote.members[1].peer_addr = "lock-2:8602".to_owned();
        assert_eq!(remote.validate(), Err(ConfigError::OpenPeerPort("lock-2:8602".to_owned())));

        // 15 characters are one too few.
        remote.peer_secret = Secret::new("0123456789abcde");
        assert_eq!(remote.validate(), Err(ConfigError::ShortPeerSecret));
        remote.peer_secret = Secret::new("0123456789abcdef");
        assert_eq!(remote.validate(), Ok(()));

        let mut listening_everywhere = loopback_config();
        listening_everywhere.peer_addr = "0.0.0.0:8601".parse().unwrap();
        assert_matches!(listening_everywhere.validate(), Err(ConfigError::OpenPeerPort(_)));
    }

    #[test]
    fn a_node_must_be_one_of_its_members_and_each_member_once() {
        let mut unlisted = loopback_config();
        unlisted.id = 9;
        assert_matches!(unlisted.validate(), Err(ConfigError::NotAMember { id: 9, .. }));

        let mut duplicate = loopback_config();
        duplicate.members.push(duplicate.members[0].clone());
        assert_eq!(duplicate.validate(), Err(ConfigError::MemberTwice(1)));
    }

    #[test]
    fn a_member_is_an_id_and_two_addresses() {
        let member: Member = "3=lock-3:8603,lock-3:8503".parse().unwrap();
        assert_eq!(member.client_url(), "http://lock-3:8503");
        assert_eq!("3=lock-3:8603, http://lock-3:8503/".parse(), Ok(member));

        for text in ["", "3", "3=a:1", "x=a:1,b:2", "3=a,b:2", "3=a:1,b:notaport", "3=:1,b:2"] {
            assert!(text.parse::<Member>().is_err(), "{text:?} was accepted");
        }
    }

    #[test]
    fn a_mistyped_list_is_not_one_member() {
        let cases = [
            ("1=a:8601,a:8501,2=b:8602,b:8502", "repeat --member for each"),
            ("1=a:8601,a:8501;2=b:8602,b:8502", "repeat --member for each"),
            ("1=a:8601,a:8501,", "a space separates members"),
            ("1=a:8601,b:8601,c:8601", "two addresses"),
            ("1=a:8601,a:8501;b:8502", r#""a:8501;b" is not a host name"#),
            ("1=a:8601;b:8602,a:8501", r#""a:8601;b" is not a host name"#),
            ("1=shop_lock.1:8601,shop_lock.1:8501", r#"cannot use "shop_lock.1:8501" in a URL"#),
            ("one=a:8601,a:8501", "is not a number"),
        ];
        for (text, cause) in cases {
            let error = text.parse::<Member>().unwrap_err();
            assert_matches!(&error, ConfigError::MalformedMember { text: given, .. } if given == text);
            let message = error.to_string();
            assert!(message.starts_with("expected ID=PEER_HOST:PORT,CLIENT_HOST:PORT"), "{message}");
            assert!(message.contains(cause), "{message}");
        }
    }

    #[test]
    fn a_member_listens_where_its_entry_says() {
        let members = ["1=127.0.0.1:8601,127.0.0.1:8501", "2=10.0.0.2:8602,0.0.0.0:8502"]
            .map(|text| text.parse().unwrap());
        let config = NodeConfig::member(2, &members, "unused").unwrap();
        assert_eq!(config.peer_addr, SocketAddr::from(([10, 0, 0, 2], 8602)));
        assert_eq!(config.client_addr, SocketAddr::from(([0, 0, 0, 0], 8502)));
        assert!(config.validate().is_err(), "an open peer port needs its secret");
    }

    #[test]
    fn an_unlisted_id_and_a_host_name_are_rejected() {
        let members = ["1=localhost:8601,127.0.0.1:8501".parse().unwrap()];
        assert!(NodeConfig::member(2, &members, "unused").is_err());
        let error = NodeConfig::member(1, &members, "unused").unwrap_err();
        assert_eq!(error, ConfigError::NoAddress("localhost:8601".to_owned()));
    }
}
