//! A member's command-line flags, for the `lock-node` program and for programs that embed a member.
//!
//! A member listens at the addresses in its `--member` entry unless other flags say otherwise, so the same
//! list works on every member. Secrets come from a file or the environment: every user of the machine can
//! read arguments.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use anyhow::{Context, anyhow};
use clap::Args;
use kit_text::address::url_host_and_port;
use service_kit::hosts::Hosts;

use crate::config::{Member, NodeConfig, NodeSetup, Secret};
use crate::reachability::{self, Port};
use crate::timing::Timing;

// Environment variables for secrets that are not in a file.
const PEER_SECRET_ENV: &str = "LOCK_NODE_PEER_SECRET";
const ADMIN_TOKEN_ENV: &str = "LOCK_NODE_ADMIN_TOKEN";
const CLIENT_TOKEN_ENV: &str = "LOCK_NODE_CLIENT_TOKEN";

// The listen addresses if neither a flag nor a `--member` entry gives one.
const CLIENT_ADDR_DEFAULT: &str = "127.0.0.1:8501";
const PEER_ADDR_DEFAULT: &str = "127.0.0.1:8601";

/// The flags of the `lock-node` program.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    /// Member id, unique within the cluster
    #[arg(long, env = "LOCK_NODE_ID")]
    pub id: u64,

    /// The names by which clients call this member
    #[command(flatten)]
    hosts: Hosts,

    #[command(flatten)]
    member: MemberArgs,

    /// Enable fault injection (/v1/faults). Do not use in production
    #[arg(long, env = "ENABLE_FAULTS", value_parser = clap::builder::FalseyValueParser::new())]
    pub enable_faults: bool,
}

/// The flags of a program that can host a member.
#[derive(Clone, Debug, Args)]
pub struct EmbeddedNodeArgs {
    /// Run the lock cluster member with this id inside this process [default: none]
    #[arg(long, env = "EMBED_LOCK_NODE", value_name = "ID", requires = "members")]
    pub embed_lock_node: Option<u64>,

    #[command(flatten)]
    member: MemberArgs,
}

/// The flags that both have.
#[derive(Clone, Debug, Args)]
struct MemberArgs {
    /// Listen address for client traffic [default: from this member's --member entry, or 127.0.0.1:8501]
    #[arg(long, env = "LOCK_NODE_CLIENT_ADDR", value_name = "HOST:PORT")]
    client_addr: Option<String>,

    /// Listen address for peer traffic [default: from this member's --member entry, or 127.0.0.1:8601]
    #[arg(long, env = "LOCK_NODE_PEER_ADDR", value_name = "HOST:PORT")]
    peer_addr: Option<String>,

    /// Cluster member, as ID=PEER_HOST:PORT,CLIENT_HOST:PORT. Repeat for each member, and use the same list
    /// on all of them. In the environment variable, separate entries with spaces [default: only this member]
    #[arg(long = "member", env = "LOCK_NODE_MEMBERS", value_name = "MEMBER", value_delimiter = ' ')]
    members: Vec<Member>,

    /// Directory for the Raft log, vote and snapshots. A member that loses it must be removed and added again
    /// [default: data/lock-node-ID]
    #[arg(long, env = "LOCK_NODE_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Create the cluster on first start, once all members are reachable. Set it on every initial member.
    /// To grow a cluster of one, first restart its member without this flag
    #[arg(long, env = "LOCK_NODE_BOOTSTRAP", value_parser = clap::builder::FalseyValueParser::new())]
    bootstrap: bool,

    /// Maximum expected round-trip time between members, and maximum disk write latency (up to 2s). Higher
    /// values slow down failover; values below the default have no effect
    #[arg(long, env = "LOCK_NODE_MAX_ROUND_TRIP", value_name = "TIME", default_value = "300ms")]
    max_round_trip: Timing,

    /// File containing the shared secret that encrypts peer traffic (or set LOCK_NODE_PEER_SECRET to the
    /// secret). Required unless all peer addresses are loopback. At least 16 characters; generate one with
    /// `openssl rand -hex 32`
    #[arg(long, env = "LOCK_NODE_PEER_SECRET_FILE", value_name = "FILE")]
    peer_secret_file: Option<PathBuf>,

    /// File containing the admin token (or set LOCK_NODE_ADMIN_TOKEN to the token). Without one, the admin
    /// API is disabled
    #[arg(long, env = "LOCK_NODE_ADMIN_TOKEN_FILE", value_name = "FILE")]
    admin_token_file: Option<PathBuf>,

    /// File containing the token that clients must send (or set LOCK_NODE_CLIENT_TOKEN to the token). Without
    /// one, clients are not authenticated
    #[arg(long, env = "LOCK_NODE_CLIENT_TOKEN_FILE", value_name = "FILE")]
    client_token_file: Option<PathBuf>,
}

impl NodeArgs {
    /// Reads the secrets, resolves the addresses, and validates the result.
    ///
    /// # Errors
    /// A secret cannot be read, an address cannot be resolved, or the configuration is not valid.
    pub fn into_setup(self) -> anyhow::Result<NodeSetup> {
        let mut setup = self.member.into_setup(self.id, self.enable_faults)?;
        setup.config.hosts = self.hosts;
        Ok(setup)
    }
}

impl EmbeddedNodeArgs {
    /// Like [`NodeArgs::into_setup`], but returns `None` if the program hosts no member.
    ///
    /// # Errors
    /// See [`NodeArgs::into_setup`].
    pub fn into_setup(self, enable_faults: bool) -> anyhow::Result<Option<NodeSetup>> {
        self.embed_lock_node.map(|id| self.member.into_setup(id, enable_faults)).transpose()
    }

    /// Returns the URLs at which clients reach the configured members.
    pub fn client_urls(&self) -> Vec<String> {
        self.member.members.iter().map(Member::client_url).collect()
    }

    /// Reads the token that the members require from their clients, if there is one.
    ///
    /// # Errors
    /// Its file cannot be read, or the token cannot be sent.
    pub fn client_token(&self) -> anyhow::Result<Option<Secret>> {
        Secret::read_token(self.member.client_token_file.as_deref(), CLIENT_TOKEN_ENV)
    }
}

impl MemberArgs {
    fn into_setup(self, id: u64, enable_faults: bool) -> anyhow::Result<NodeSetup> {
        let own_entry = self.members.iter().find(|member| member.id == id);
        if let Some(own_entry) = own_entry {
            let listen_flags =
                [(Port::Peer, self.peer_addr.as_deref()), (Port::Client, self.client_addr.as_deref())];
            let warning =
                reachability::check(own_entry, &self.members, listen_flags, |addr| resolve(addr).ok())?;
            if let Some(warning) = warning {
                tracing::warn!("{warning}");
            }
        }

        // A listen flag takes precedence over this member's `--member` entry.
        let client_fallback = own_entry.map_or(CLIENT_ADDR_DEFAULT, |entry| entry.client_addr.as_str());
        let client_addr = self.client_addr.unwrap_or_else(|| client_fallback.to_owned());
        let peer_fallback = own_entry.map_or(PEER_ADDR_DEFAULT, |entry| entry.peer_addr.as_str());
        let peer_addr = self.peer_addr.unwrap_or_else(|| peer_fallback.to_owned());

        // Without `--member`, this member is the whole cluster.
        let mut members = self.members;
        if members.is_empty() {
            let client_addr =
                url_host_and_port(&client_addr).map_err(|cause| anyhow!("invalid --client-addr: {cause}"))?;
            members.push(Member { id, peer_addr: peer_addr.clone(), client_addr });
        }

        let config = NodeConfig {
            id,
            client_addr: resolve(&client_addr)?,
            hosts: Hosts::default(),
            peer_addr: resolve(&peer_addr)?,
            members,
            data_dir: self.data_dir.unwrap_or_else(|| PathBuf::from(format!("data/lock-node-{id}"))),
            bootstrap: self.bootstrap,
            peer_secret: Secret::read(self.peer_secret_file.as_deref(), PEER_SECRET_ENV)?,
            admin_token: Secret::read_token(self.admin_token_file.as_deref(), ADMIN_TOKEN_ENV)?,
            client_token: Secret::read_token(self.client_token_file.as_deref(), CLIENT_TOKEN_ENV)?,
            enable_faults,
        };
        config.validate()?;
        Ok(NodeSetup { timing: self.max_round_trip, ..NodeSetup::new(config) })
    }
}

/// Resolves a listen address. In Docker Compose, this is the member's own host name.
fn resolve(addr: &str) -> anyhow::Result<SocketAddr> {
    let mut addrs = addr
        .to_socket_addrs()
        .with_context(|| format!("invalid listen address {addr:?}: expected HOST:PORT"))?;
    addrs.next().with_context(|| format!("{addr:?} does not resolve to an address"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Program {
        #[command(flatten)]
        node: NodeArgs,
    }

    const MEMBER_FLAGS: [&str; 4] =
        ["--member", "1=127.0.0.1:8601,127.0.0.1:8501", "--member", "2=127.0.0.1:8602,127.0.0.1:8502"];

    #[test]
    fn a_member_listens_where_the_list_says_unless_told_otherwise() {
        let args = ["lock-node", "--id", "2"].into_iter().chain(MEMBER_FLAGS);
        let config = testkit::parse_flags::<Program>(args).node.into_setup().unwrap().config;
        assert_eq!(config.client_addr.to_string(), "127.0.0.1:8502");
        assert_eq!(config.peer_addr.to_string(), "127.0.0.1:8602");
        assert_eq!(config.data_dir, PathBuf::from("data/lock-node-2"));

        let args = ["lock-node", "--id", "2", "--client-addr", "127.0.0.1:9"].into_iter().chain(MEMBER_FLAGS);
        let config = testkit::parse_flags::<Program>(args).node.into_setup().unwrap().config;
        assert_eq!(config.client_addr.to_string(), "127.0.0.1:9");
        assert_eq!(config.members.len(), 2);
    }

    #[test]
    fn the_longest_round_trip_is_passed_on() {
        let args = testkit::parse_flags::<Program>(["lock-node", "--id", "1", "--max-round-trip", "1s"]).node;
        assert_eq!(args.into_setup().unwrap().timing.max_round_trip().as_millis(), 1_000);
    }

    #[test]
    fn a_name_that_resolves_to_loopback_needs_listen_flags_if_a_peer_is_remote() {
        // `127.1` is not a valid `IpAddr`, so it counts as a host name, which the system resolves to
        // loopback.
        let args = [
            "lock-node",
            "--id",
            "1",
            "--member",
            "1=127.1:1,127.1:2",
            "--member",
            "2=198.51.100.2:1,198.51.100.2:2",
        ];
        let error = testkit::parse_flags::<Program>(args).node.into_setup().unwrap_err().to_string();
        assert!(error.ends_with("with --peer-addr 0.0.0.0:1 --client-addr 0.0.0.0:2"), "{error}");
    }

    #[test]
    fn a_lone_node_rejects_a_listen_address_that_its_clients_cannot_use() {
        let args = ["lock-node", "--id", "1", "--client-addr", "[::1%1]:8501"];
        let error = testkit::parse_flags::<Program>(args).node.into_setup().unwrap_err().to_string();
        assert!(error.contains("--client-addr: clients cannot use"), "{error}");
    }

    #[test]
    fn a_lone_node_needs_only_its_id() {
        let config =
            testkit::parse_flags::<Program>(["lock-node", "--id", "7"]).node.into_setup().unwrap().config;
        assert_eq!(config.members.len(), 1);
        assert_eq!(config.me().unwrap().client_url(), "http://127.0.0.1:8501");
    }
}
